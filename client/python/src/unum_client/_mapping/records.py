"""Classes with named fields: dataclasses, named tuples, typed dicts, attrs classes and pydantic models."""

import dataclasses
import inspect
import typing
from collections.abc import Callable
from typing import Any, NamedTuple

from ..errors import ProgrammingError
from . import models


class Constructor(NamedTuple):
    """`create` takes a dict by field name."""

    annotations: dict[str, Any]
    required: set[str]
    create: Callable[[dict[str, Any]], Any]


def is_record(cls: object) -> bool:
    if not isinstance(cls, type):
        return False
    is_named_tuple = issubclass(cls, tuple) and hasattr(cls, "_fields")
    return is_named_tuple or _is_typed_dict(cls) or is_object_with_fields(cls)


def is_object_with_fields(cls: type) -> bool:
    return dataclasses.is_dataclass(cls) or _is_attrs(cls) or models.is_model(cls)


def _is_typed_dict(cls: type) -> bool:
    # `typing.is_typeddict` misses the class of typing_extensions, which pydantic requires on Python 3.11.
    return issubclass(cls, dict) and hasattr(cls, "__required_keys__")


def _is_attrs(cls: type) -> bool:
    return hasattr(cls, "__attrs_attrs__")


def values_of(record: Any) -> Any:
    """The fields of an object by name. A model with its own shape can return anything else."""
    if models.is_model(type(record)):
        return models.dump(record)
    fields = dataclasses.fields(record) if dataclasses.is_dataclass(record) else record.__attrs_attrs__
    return {field.name: getattr(record, field.name) for field in fields}


def published_annotations(cls: type) -> dict[str, Any] | None:
    """The annotation of each column, or None if only the rows can show the columns."""
    check_record(cls)
    if models.is_model(cls):
        return None if models.has_own_shape(cls) else models.output_annotations(cls)
    return _annotations(cls)


def constructor_of(cls: Any) -> Constructor:
    if models.is_model(cls):
        return Constructor(models.input_annotations(cls), models.required_fields(cls), models.validator(cls))
    annotations = _annotations(cls)
    if _is_typed_dict(cls):
        return Constructor(annotations, set(cls.__required_keys__), dict)
    # attrs names the parameter of a private field without its underscore.
    aliases = {field.name: getattr(field, "alias", field.name) for field in getattr(cls, "__attrs_attrs__", ())}
    names = {alias: name for name, alias in aliases.items()}
    parameters = {names.get(alias, alias): one for alias, one in inspect.signature(cls).parameters.items()}

    def create(values: dict[str, Any]) -> Any:
        return cls(**{aliases[name]: value for name, value in values.items()} if aliases else values)

    return Constructor(
        {name: annotation for name, annotation in annotations.items() if name in parameters},
        {name for name, parameter in parameters.items() if parameter.default is parameter.empty},
        create,
    )


def check_record(cls: object) -> None:
    if not is_record(cls):
        remedy = "pass a dataclass, NamedTuple, TypedDict, attrs class or pydantic model"
        raise ProgrammingError(f"{cls!r} does not describe a row; {remedy}")


def _annotations(cls: Any) -> dict[str, Any]:
    try:
        hints = typing.get_type_hints(cls)
    except (NameError, TypeError) as error:
        raise ProgrammingError(f"cannot evaluate the annotations of {cls.__name__}: {error}") from error
    if dataclasses.is_dataclass(cls):
        return {field.name: hints.get(field.name, Any) for field in dataclasses.fields(cls)}
    if _is_attrs(cls):
        return {field.name: hints.get(field.name, field.type or Any) for field in cls.__attrs_attrs__}
    return {name: hints.get(name, Any) for name in getattr(cls, "_fields", hints)}

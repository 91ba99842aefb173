"""Reads and creates pydantic models."""

import functools
import inspect
import typing
from collections import deque
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import is_dataclass
from datetime import date, datetime
from enum import Enum
from types import NoneType, UnionType
from typing import Any

# Programs can create classes without end, so the caches of facts about them are bounded.
CACHED_CLASSES_MAX = 1024
MASK = "******"

# These classes only annotate. Their values are of a standard class.
_MARKERS: dict[str, type] = {
    **dict.fromkeys(("AwareDatetime", "NaiveDatetime", "PastDatetime", "FutureDatetime"), datetime),
    **dict.fromkeys(("PastDate", "FutureDate"), date),
}
_TEXT_CLASSES = {"_BaseUrl", "_BaseMultiHostUrl", "Url", "MultiHostUrl", "EmailStr", "NameEmail"}
_TEXT_CLASSES |= {"IPvAnyAddress", "IPvAnyInterface", "IPvAnyNetwork"}
# The values of a serializer's `when_used` with which `model_dump` calls it.
_USED_IN_DUMPS = ("always", "unless-none")


def is_model(cls: type) -> bool:
    return hasattr(cls, "__pydantic_fields_set__") and hasattr(cls, "model_dump")


@functools.lru_cache(CACHED_CLASSES_MAX)
def is_secret(cls: type) -> bool:
    return _is_pydantic(cls, {"_SecretBase", "_SecretField"})


def is_text(cls: type) -> bool:
    return _is_pydantic(cls, _TEXT_CLASSES)


def _is_pydantic(cls: type, names: set[str]) -> bool:
    return any(base.__name__ in names and base.__module__.startswith("pydantic") for base in cls.__mro__)


def standard_class(cls: type) -> type:
    return _MARKERS.get(cls.__name__, cls) if cls.__module__ == "pydantic.types" else cls


def is_root(cls: Any) -> bool:
    return bool(getattr(cls, "__pydantic_root_model__", False))


def has_own_shape(cls: Any) -> bool:
    """Whether the keys of a model's dump can differ from its fields."""
    serializers = cls.__pydantic_decorators__.model_serializers.values()
    return is_root(cls) or any(_is_used(serializer.info) for serializer in serializers)


def input_annotations(cls: Any) -> dict[str, Any]:
    # A model that refers to a class defined after it is completed on demand.
    cls.model_rebuild(raise_errors=False)
    return {name: field.annotation for name, field in cls.model_fields.items()}


def output_annotations(cls: Any) -> dict[str, Any]:
    """The annotations of the values in a dump. That of a field with its own serializer is `Any`."""
    annotations = {}
    for name, annotation in input_annotations(cls).items():
        field = cls.model_fields[name]
        if not field.exclude:
            annotations[name] = Any if any(map(_has_serializer, field.metadata)) else annotation
    for name, computed in cls.model_computed_fields.items():
        annotations[name] = _return_annotation(computed.wrapped_property)
    for serializer in cls.__pydantic_decorators__.field_serializers.values():
        if _is_used(serializer.info):
            annotations |= {name: Any for name in annotations if {name, "*"} & set(serializer.info.fields)}
    if cls.model_config.get("use_enum_values"):
        annotations = {name: _with_enum_values(annotation) for name, annotation in annotations.items()}
    return {name: Any if _has_serializer(annotation) else annotation for name, annotation in annotations.items()}


def _is_used(serializer: object) -> bool:
    return getattr(serializer, "when_used", None) in _USED_IN_DUMPS


def _has_serializer(annotation: object) -> bool:
    return _is_used(annotation) or any(map(_has_serializer, typing.get_args(annotation)))


def _return_annotation(attribute: Any) -> Any:
    try:
        return typing.get_type_hints(getattr(attribute, "fget", None) or attribute.func).get("return", Any)
    except NameError:
        return Any


def _with_enum_values(annotation: Any) -> Any:
    """Replaces `Level` and `Level | None` with the type of the members' values."""
    choices = [choice for choice in typing.get_args(annotation) or [annotation] if choice is not NoneType]
    if len(choices) != 1 or not isinstance(choices[0], type) or not issubclass(choices[0], Enum):
        return annotation
    classes = {type(member.value) for member in choices[0]}
    is_scalar = annotation in (choices[0], choices[0] | None)
    return classes.pop() if is_scalar and len(classes) == 1 else Any


def dump(model: Any) -> Any:
    """The model's fields by name, with its secrets masked."""
    try:
        return _masked(model, model.model_dump(by_alias=False, warnings=False))
    except Exception as error:
        # Serializers and computed fields are the program's code, and can raise anything.
        place = type(model).__name__ + "".join(f".{name}" for name in _failing_fields(model)[:1])
        raise ValueError(f"cannot dump {place}: {type(error).__name__}: {error}") from error


def _failing_fields(model: Any) -> list[str]:
    """pydantic's errors do not name the field."""
    cls = type(model)
    if has_own_shape(cls):
        return []
    failing = [*cls.model_fields, *cls.model_computed_fields]
    for name in failing.copy():
        with suppress(Exception):
            model.model_dump(include={name}, warnings=False)
            failing.remove(name)
    return failing


def _masked(original: Any, dumped: Any) -> Any:
    """Masks the secrets that a serializer revealed, and the strings that an unvalidated secret field holds."""
    if dumped is None or dumped is original:
        return dumped
    cls: type = type(original)
    if is_secret(cls):
        return MASK
    if is_root(cls):
        return _masked(original.root, dumped)
    if isinstance(dumped, dict) and isinstance(original, Mapping):
        return {key: _masked(original.get(key), value) for key, value in dumped.items()}
    if isinstance(dumped, dict) and (is_model(cls) or is_dataclass(cls)):
        secrets = _secret_fields(cls)
        fields = getattr(original, "__dict__", {})
        return {
            name: MASK if name in secrets and value is not None else _masked(fields.get(name), value)
            for name, value in dumped.items()
        }
    if isinstance(original, list | tuple | set | frozenset | deque | Mapping):
        items = original.values() if isinstance(original, Mapping) else original
        if any(map(is_secret, set(map(type, items)))):
            # A serializer can give them any shape. They are masked when they become JSON.
            return original
        if isinstance(dumped, list | tuple | deque) and len(dumped) == len(items):
            return list(map(_masked, items, dumped))
    return dumped


@functools.lru_cache(CACHED_CLASSES_MAX)
def _secret_fields(cls: Any) -> frozenset[str]:
    def is_secret_annotation(annotation: Any) -> bool:
        origin = typing.get_origin(annotation) or annotation
        if origin in (typing.Union, UnionType, typing.Annotated):
            return any(map(is_secret_annotation, typing.get_args(annotation)))
        return isinstance(origin, type) and is_secret(origin)

    fields = cls.model_fields if is_model(cls) else {}
    return frozenset(name for name, field in fields.items() if is_secret_annotation(field.annotation))


def required_fields(cls: Any) -> set[str]:
    return {name for name, field in cls.model_fields.items() if field.is_required()}


def extra_fields(cls: Any, values: Mapping[str, object]) -> dict[str, object]:
    """Those of the dumped `values` that a model with `extra="allow"` had beyond its fields."""
    if cls.model_config.get("extra") != "allow":
        return {}
    known = cls.model_fields.keys() | cls.model_computed_fields.keys()
    return {name: value for name, value in values.items() if name not in known}


def validator(cls: Any) -> Callable[[Any], Any]:
    """Returns a function that validates the fields by name. pydantic can ignore aliases since version 2.11."""
    if "by_name" in inspect.signature(cls.model_validate).parameters:
        return functools.partial(cls.model_validate, by_alias=False, by_name=True)
    return lambda values: cls.model_validate(values)

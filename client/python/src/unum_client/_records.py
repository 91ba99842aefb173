"""Classes that describe a row: their fields, and the conversion of query results to them."""

import dataclasses
import inspect
import typing
from collections.abc import Callable, Sequence
from datetime import date, datetime, timedelta
from decimal import Decimal
from enum import Enum
from ipaddress import IPv4Address, IPv6Address
from pathlib import PurePath
from types import NoneType, UnionType
from typing import Any, Literal, NamedTuple, TypeVar
from uuid import UUID

from ._values import Row
from .errors import DataError, ProgrammingError

_T = TypeVar("_T")

# These are stored as text, from which their constructors restore them.
TEXT_TYPES = (Decimal, UUID, PurePath, IPv4Address, IPv6Address)


class Field(NamedTuple):
    """The annotation of a field. Its `type` is `object` if it does not name a single class."""

    type: type
    is_optional: bool


def is_record(cls: object) -> bool:
    """Whether `cls` is a dataclass, a named tuple or a typed dict."""
    if not isinstance(cls, type):
        return False
    is_named_tuple = issubclass(cls, tuple) and hasattr(cls, "_fields")
    return dataclasses.is_dataclass(cls) or is_named_tuple or typing.is_typeddict(cls)


def fields_of(cls: type) -> dict[str, Field]:
    if not is_record(cls):
        raise ProgrammingError(f"{cls!r} does not describe a row; pass a dataclass, NamedTuple or TypedDict class")
    try:
        hints = typing.get_type_hints(cls)
    except (NameError, TypeError) as error:
        raise ProgrammingError(f"cannot evaluate the annotations of {cls.__name__}: {error}") from error
    names = getattr(cls, "_fields", hints)
    if dataclasses.is_dataclass(cls):
        names = [field.name for field in dataclasses.fields(cls)]
    return {name: _field(hints.get(name, Any)) for name in names}


def _field(hint: Any) -> Field:
    types = _types(hint)
    is_optional = not types.isdisjoint({NoneType, object})
    types.discard(NoneType)
    if types == {int, float}:
        return Field(float, is_optional)
    return Field(types.pop() if len(types) == 1 else object, is_optional)


def _types(hint: Any) -> set[type]:
    origin = typing.get_origin(hint)
    if origin in (typing.Union, UnionType):
        return set().union(*map(_types, typing.get_args(hint)))
    if origin is Literal:
        return set(map(type, typing.get_args(hint)))
    if isinstance(hint, typing.NewType):
        return _types(hint.__supertype__)
    cls = origin or hint
    return {cls if isinstance(cls, type) and cls is not Any else object}


def enum_text(member: Enum) -> str:
    return member.value if isinstance(member.value, str) else member.name


def decode_records(cls: type[_T], columns: Sequence[str], rows: Sequence[Row]) -> list[_T]:
    fields = fields_of(cls)
    if typing.is_typeddict(cls):
        required = set(vars(cls)["__required_keys__"])
    else:
        parameters = inspect.signature(cls).parameters
        fields = {name: field for name, field in fields.items() if name in parameters}
        required = {name for name, parameter in parameters.items() if parameter.default is parameter.empty}
    if missing := sorted(required.difference(columns)):
        raise DataError(f"the result has no column {', '.join(missing)} for {cls.__name__}; name one with AS")
    selected = {name: field for name, field in fields.items() if name in columns}
    create: Callable[..., _T] = cls
    return [create(**{name: _decode(name, field, row[name]) for name, field in selected.items()}) for row in rows]


def _decode(column: str, field: Field, value: object) -> object:
    if value is None:
        if field.is_optional:
            return None
        raise DataError(f"column {column} is NULL; declare its field as {field.type.__name__} | None")
    if type(value) is field.type or field.type is object:
        return value
    try:
        return _convert(field.type, value)
    except (ValueError, ArithmeticError) as error:
        raise DataError(f"cannot convert {value!r:.100} in column {column} to {field.type.__name__}") from error


def _convert(cls: type, value: object) -> object:
    create: Callable[[object], object] = cls
    if issubclass(cls, Enum):
        return next((member for member in cls if enum_text(member) == value), None) or create(value)
    if isinstance(value, int | float | Decimal):
        # SUM returns DECIMAL, and a comparison can return an integer.
        if cls is float or (cls in (int, bool, Decimal) and create(value) == value):
            return create(value)
        if cls is timedelta:
            return timedelta(seconds=float(value))
    if isinstance(value, str) and cls is date:
        return date.fromisoformat(value)
    if isinstance(value, str) and issubclass(cls, TEXT_TYPES):
        return create(value)
    if isinstance(value, datetime) and cls is date:
        return value.date()
    raise ValueError(f"{type(value).__name__} is not {cls.__name__}")

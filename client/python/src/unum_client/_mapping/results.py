"""Converts the rows of a result to records."""

import base64
import functools
import inspect
import json
import math
import operator
import sys
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from collections.abc import Set as AbstractSet
from contextlib import suppress
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum, Flag
from typing import Any, NamedTuple, TypeVar

from ..errors import DataError
from . import hints, kinds, models, records
from .hints import ANY, Choice, Hint

_T = TypeVar("_T")


class _Place(NamedTuple):
    """Where a value is."""

    is_in_json: bool = False
    is_in_model: bool = False


class _Record(NamedTuple):
    fields: dict[str, Hint]
    required: set[str]
    create: Callable[[Any], Any]


@functools.lru_cache(models.CACHED_CLASSES_MAX)
def _record(cls: type) -> _Record:
    annotations, required, create = records.constructor_of(cls)
    return _Record({name: hints.parse(annotation) for name, annotation in annotations.items()}, required, create)


def decode_records(cls: type[_T], columns: Sequence[str], rows: Sequence[Mapping[str, object]]) -> list[_T]:
    records.check_record(cls)
    record_class: type = cls
    fields, required, create = _record(record_class)
    if missing := sorted(required.difference(columns)):
        raise DataError(f"the result has no column {', '.join(missing)} for {cls.__name__}; name one with AS")
    selected = {name: hint for name, hint in fields.items() if name in columns}
    place = _Place(is_in_model=models.is_model(cls))
    decoded = []
    for number, row in enumerate(rows, 1):
        values = {name: _decode_column(name, hint, row[name], place) for name, hint in selected.items()}
        try:
            decoded.append(create(values))
        except ValueError as error:
            if not place.is_in_model:
                raise
            raise DataError(f"cannot convert row {number}: {error}") from error
    return decoded


def _decode_column(column: str, hint: Hint, value: object, place: _Place) -> object:
    if type(value) is hint.type and not place.is_in_model:
        return value
    try:
        return _decode_field(hint, value, place)
    except kinds.VALUE_ERRORS as error:
        name = hint.type.__name__
        if value is None:
            raise DataError(f"column {column} is NULL; declare its field as {name} | None") from None
        cause = f": {error}" if kinds.is_nested(hint.type) else ""
        raise DataError(f"cannot convert {value!r:.100} in column {column} to {name}{cause}") from error


def _decode_field(hint: Hint, value: Any, place: _Place) -> object:
    parsed = value
    if isinstance(value, str) and not place.is_in_json and _expects_json(hint, value):
        # A model's validator may accept other text.
        with suppress(ValueError):
            parsed = json.loads(value)
            place = place._replace(is_in_json=True)
    try:
        return _decode(hint, parsed, place)
    except kinds.VALUE_ERRORS:
        if place.is_in_model:
            # pydantic converts more, and its error has the value's path.
            return parsed
        if hint.type is object:
            return value
        raise


def _expects_json(hint: Hint, text: str) -> bool:
    if hint.type is not object:
        return kinds.is_nested(hint.type)
    # A union that admits a string keeps the text, because a string can look like JSON.
    classes = {choice.type for choice in hint.choices}
    return classes.isdisjoint({str, object}) and any(map(kinds.is_nested, classes)) and text.startswith(("[", "{"))


def _decode(hint: Hint, value: object, place: _Place) -> object:
    if value is None:
        return _missing(hint, place)
    if hint.type is not object and (len(hint.choices) == 1 or not kinds.is_nested(hint.type)):
        return _convert(hint.choices[0], value, place)
    # A column keeps its value if the annotation does not name a single class.
    if place.is_in_json or place.is_in_model:
        for choice in sorted(hint.choices, key=lambda choice: _distance(choice, value)):
            with suppress(*kinds.VALUE_ERRORS):
                return _convert(choice, value, place)
        raise ValueError(f"{value!r:.100} fits no member of its union")
    return value


def _missing(hint: Hint, place: _Place) -> object:
    if hint.is_optional:
        return None
    if hint.type is float and place.is_in_json:
        return math.nan
    if issubclass(hint.type, Flag):
        # An empty set of flags has no name, so a node publishes it as NULL.
        return hint.type(0)
    raise ValueError(f"null is not {hint.type.__name__}")


def _distance(choice: Choice, value: object) -> float:
    """Orders the members of a union: first the value's own type, or the records that lack the fewest of its keys."""
    if choice.type is object or (choice.type is type(value) and choice.literal in ((), (value,))):
        return 0
    if not isinstance(value, dict) or not records.is_record(choice.type):
        return math.inf
    fields = _record(choice.type).fields
    if any(_is_other_literal(hint, value[name]) for name, hint in fields.items() if name in value):
        return math.inf
    return len(value.keys() ^ fields.keys())


def _is_other_literal(hint: Hint, value: object) -> bool:
    if value is None or not all(choice.literal for choice in hint.choices):
        return False
    return all(kinds.to_plain(choice.literal[0]) != value for choice in hint.choices)


def _convert(choice: Choice, value: Any, place: _Place) -> object:
    cls = choice.type
    if cls is object:
        return value
    if kinds.is_nested(cls):
        return _to_nested(choice, value, place)
    if issubclass(cls, Enum):
        return _to_member(cls, value)
    if models.standard_class(cls) is datetime and isinstance(value, datetime | str):
        moment = kinds.naive_utc(datetime.fromisoformat(value) if isinstance(value, str) else value)
        return moment.replace(tzinfo=UTC) if place.is_in_model and cls.__name__ != "NaiveDatetime" else moment
    if type(value) is cls:
        return value
    if isinstance(value, int | float | Decimal):
        return _from_number(cls, value)
    if isinstance(value, str):
        return _from_text(models.standard_class(cls), value, place)
    return _from_other(models.standard_class(cls), value)


def _to_member(cls: type[Enum], value: object) -> Enum:
    """A column has a member's name or string value. JSON, and a column of numbers, have its value."""
    members = cls.__members__
    for member in members.values():
        if kinds.enum_text(member) == value:
            return member
    if issubclass(cls, Flag) and isinstance(value, str):
        # Unknown flags are written as a number.
        flags = (members[name] if name in members else cls(int(name, 0)) for name in value.split("|"))
        return functools.reduce(operator.or_, flags)
    try:
        return cls(value)
    except ValueError:
        with suppress(TypeError, StopIteration):
            return next(member for member in members.values() if kinds.to_plain(member) == value)
        raise


def _from_number(cls: Any, value: float | Decimal) -> object:
    if cls is timedelta:
        return timedelta(seconds=float(value))
    if kinds.is_numpy(cls, "timedelta64"):
        return cls(timedelta(seconds=float(value)))
    kind = kinds.find_kind(cls)
    if kind is kinds.DECIMAL:
        # The shortest digits of a double are those of the `Decimal` that it was stored from.
        return cls(repr(value) if isinstance(value, float) else value)
    data_type = kind and kind.data_type
    if data_type == kinds.FLOAT64:
        return cls(float(value))
    # SUM returns DECIMAL, and a comparison can return an integer.
    if data_type in (kinds.INT64, kinds.BOOL) and cls(value) == value:
        return cls(value)
    raise _mismatch(cls, value)


def _from_text(cls: Any, value: str, place: _Place) -> object:
    if cls in (date, time):
        return cls.fromisoformat(value)
    if issubclass(cls, (str, *kinds.TEXT_TYPES)) or cls.__name__ == "SecretStr":
        return cls(value)
    if models.is_text(cls):
        # Some of these only annotate a string, and have no constructor.
        with suppress(TypeError):
            return cls(value)
        return value
    if issubclass(cls, bytes | bytearray) and place.is_in_json:
        return cls(base64.b64decode(value, validate=True))
    raise _mismatch(cls, value)


def _from_other(cls: Any, value: object) -> object:
    if isinstance(value, datetime):
        if cls is date and value.time() == time():
            return value.date()
        if cls is str:
            return value.replace(tzinfo=UTC).isoformat()
        if kinds.is_numpy(cls, "datetime64"):
            return cls(value)
    if isinstance(value, bytes):
        if cls is str:
            return value.decode()
        if issubclass(cls, bytes | bytearray | memoryview):
            return cls(value)
    raise _mismatch(cls, value)


def _mismatch(cls: type, value: object) -> ValueError:
    return ValueError(f"{type(value).__name__} is not {cls.__name__}")


def _to_nested(choice: Choice, value: Any, place: _Place) -> object:
    cls: Any = choice.type
    if records.is_record(cls):
        return _to_record(cls, value, place)
    if not isinstance(value, dict if issubclass(cls, Mapping) else list):
        raise _mismatch(cls, value)
    first, second = (*choice.items, ANY, ANY)[:2]
    if isinstance(value, dict):
        pairs = {_to_key(first, key, place): _decode(second, item, place) for key, item in value.items()}
        if issubclass(cls, defaultdict):
            return cls(None, pairs)
        return pairs if inspect.isabstract(cls) else cls(pairs)
    if kinds.is_numpy(cls, "ndarray"):
        return sys.modules["numpy"].array(value)
    if choice.is_fixed_tuple:
        return tuple(_decode(hint, item, place) for hint, item in zip(choice.items, value, strict=True))
    items = [_decode(first, item, place) for item in value]
    if issubclass(cls, AbstractSet):
        return set(map(_hashable, items)) if inspect.isabstract(cls) else cls(map(_hashable, items))
    return items if inspect.isabstract(cls) else cls(items)


def _hashable(item: object) -> object:
    """Without an annotation, a tuple in a set is read as a list."""
    if type(item) is dict:
        raise ValueError("a set cannot hold a dict; annotate the type of its items")
    return tuple(map(_hashable, item)) if isinstance(item, list) else item


def _to_key(hint: Hint, key: str, place: _Place) -> object:
    try:
        return _decode(hint, key, place)
    except kinds.VALUE_ERRORS:
        # JSON has only strings as keys, so any other key is written as its JSON text.
        return _hashable(_decode(hint, json.loads(key), place))


def _to_record(cls: type, value: Any, place: _Place) -> object:
    fields, required, create = _record(cls)
    if models.is_model(cls):
        place = place._replace(is_in_model=True)
    if models.is_root(cls):
        return create(_decode_field(fields["root"], value, place))
    if issubclass(cls, tuple) and isinstance(value, list):
        value = dict(zip(fields, value, strict=True))
    if not isinstance(value, dict):
        raise _mismatch(cls, value)
    if missing := sorted(required.difference(value)):
        raise ValueError(f"the object has no key {', '.join(missing)} for {cls.__name__}")
    # Only a model validates the fields that `_decode_field` leaves as they are.
    decode = _decode_field if models.is_model(cls) else _decode
    values = {name: decode(hint, value[name], place) for name, hint in fields.items() if name in value}
    return create(values | models.extra_fields(cls, value) if models.is_model(cls) else values)

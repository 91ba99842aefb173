"""The column type and the JSON form of each Python type."""

import base64
import functools
import json
import math
import numbers
import sys
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence, ValuesView
from collections.abc import Set as AbstractSet
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network
from pathlib import PurePath
from types import NoneType
from typing import Any, NamedTuple
from uuid import UUID

from . import models, records, zones

# The protocol's names of the column types.
BOOL, INT64, UINT64, FLOAT64 = "BOOL", "INT64", "UINT64", "FLOAT64"
TEXT, BYTES, TIMESTAMP = "TEXT", "BYTES", "TIMESTAMP"

# Their constructors restore these from their text.
TEXT_TYPES = (Decimal, UUID, PurePath, IPv4Address, IPv6Address, IPv4Network, IPv6Network)
# The limit of the HTTP API. It also ends a cycle.
DEPTH_MAX = 128
# JSON takes these as they are. It does not take every float.
JSON_SCALARS = frozenset({NoneType, bool, int, str})

NOT_FINITE = "the number is not finite; pass None instead of NaN or infinity"

# What the conversion of a value can raise.
VALUE_ERRORS = (TypeError, ValueError, ArithmeticError, RecursionError)

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
# The server writes the nested values of `Client.push` in this form too.
_ENCODER = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"), sort_keys=True, check_circular=False)

Convert = Callable[[Any], Any]


class Kind(NamedTuple):
    # None for a missing value, which fits every column.
    data_type: str | None
    # To the value of a column in a node's push. None if JSON takes the value as it is.
    to_column: Convert | None
    # One step toward a pushed value, a parameter or part of a nested value. `to_plain` takes the other steps.
    to_json: Convert


def enum_text(member: Enum) -> str:
    if isinstance(member.value, str):
        return member.value
    # Flags that are all unknown have no name.
    return str(member.value) if member.value and member.name is None else member.name


def naive_utc(moment: datetime) -> datetime:
    return moment.astimezone(UTC).replace(tzinfo=None) if moment.tzinfo else moment


def microseconds(moment: datetime) -> int:
    zones.check_row_time(moment)
    return ((moment if moment.tzinfo else moment.replace(tzinfo=UTC)) - _EPOCH) // timedelta(microseconds=1)


def to_base64(value: bytes) -> str:
    return base64.b64encode(value).decode()


def to_text(value: object) -> str:
    """The JSON text of a row's value, or of a result of `to_plain`."""
    return _ENCODER.encode(to_plain(value, is_in_row=True))


def to_plain(value: Any, depth: int = 0, *, is_in_row: bool = False) -> Any:
    """Converts a value to the lists, dicts and scalars of JSON. NaN becomes None."""
    # JSON also takes subclasses of its scalars, such as an IntEnum.
    if value is None or isinstance(value, str | int):
        return value
    if isinstance(value, float):
        if math.isinf(value):
            raise ValueError(NOT_FINITE)
        return None if math.isnan(value) else value
    kind = kind_of(type(value))
    if is_in_row and kind.data_type == TIMESTAMP and isinstance(value, datetime):
        zones.check_row_time(value)
    if kind is not _COLLECTION:
        return to_plain(kind.to_json(value), depth, is_in_row=is_in_row)
    if depth > DEPTH_MAX:
        raise ValueError(f"the value contains itself, or is nested more than {DEPTH_MAX} levels deep")
    if isinstance(value, Mapping):
        members = {
            key if type(key) is str else _to_key(key, is_in_row): to_plain(item, depth + 1, is_in_row=is_in_row)
            for key, item in value.items()
        }
        if len(members) < len(value):
            raise ValueError("two keys of a dict have the same text; use keys of one type")
        return members
    items = [item if type(item) in JSON_SCALARS else to_plain(item, depth + 1, is_in_row=is_in_row) for item in value]
    return _sorted(items) if isinstance(value, AbstractSet) else items


def _to_key(key: object, is_in_row: bool) -> str:
    plain = to_plain(key, is_in_row=is_in_row)
    return plain if isinstance(plain, str) else _ENCODER.encode(plain)


def _sorted(items: list[Any]) -> list[Any]:
    """Equal sets must have equal text, in every process."""
    try:
        return sorted(items)
    except TypeError:
        return sorted(items, key=_ENCODER.encode)


def _is_in_range(value: Decimal) -> bool:
    return abs(value.adjusted()) <= sys.float_info.max_10_exp


def decimal_text(value: Decimal) -> str:
    """Avoids an exponent, because a cast to an integer reads 1E+3 as 1, and no parameter would match 1E-7."""
    return f"{value:f}" if _is_in_range(value) else str(value)


def _decimal_json(value: Decimal) -> str | None:
    if value.is_infinite():
        raise ValueError(NOT_FINITE)
    if value.is_nan():
        return None
    if not _is_in_range(value):
        raise ValueError(f"{value!r} is out of range; pass None for a missing value")
    return decimal_text(value)


def exact_double(number: float | Decimal, argument: str = "types=") -> float | None:
    """Refuses a number that `decode` could not restore from its double. `argument` declares a column's type."""
    if math.isnan(number):
        return None
    double = float(number)
    if (Decimal(repr(double)) if isinstance(number, Decimal) else double) != number:
        remedy = f"declare the column with {argument}, as TEXT to keep its digits or as DOUBLE to round it"
        raise ValueError(f"the number would be rounded as a DOUBLE; {remedy}")
    return double


def _from_datetime64(value: Any) -> datetime | None:
    moment = value.astype("datetime64[us]").item()
    if not isinstance(moment, datetime | None):
        raise OverflowError("the year is out of range")
    return moment


def _datetime64_microseconds(value: Any) -> int | None:
    moment = _from_datetime64(value)
    return microseconds(moment) if moment else None


def _timedelta64_seconds(value: Any) -> float | None:
    seconds = float(value / type(value)(1, "s"))
    return None if math.isnan(seconds) else seconds


def _unchanged(value: object) -> object:
    return value


def _of(*classes: type) -> Callable[[type], bool]:
    return lambda cls: issubclass(cls, classes)


def is_numpy(cls: type, *names: str) -> bool:
    return cls.__module__ == "numpy" and cls.__name__ in names


def is_missing(cls: type) -> bool:
    """Whether it is the class of None, or of a missing value of pandas."""
    return cls is NoneType or cls.__name__ in ("NaTType", "NAType")


def _is_collection(cls: type) -> bool:
    return cls in (Collection, Iterable) or issubclass(cls, Mapping | Sequence | AbstractSet | ValuesView)


_COLLECTION = Kind(TEXT, to_text, _unchanged)
DECIMAL = Kind(FLOAT64, exact_double, _decimal_json)

# The first match counts. The abstract number types admit NumPy's.
_KINDS: list[tuple[Callable[[type], bool], Kind]] = [
    (_of(NoneType), Kind(None, None, _unchanged)),
    (is_missing, Kind(None, lambda _: None, lambda _: None)),
    (_of(bool), Kind(BOOL, None, _unchanged)),
    (_of(Enum), Kind(TEXT, enum_text, lambda member: member.value)),
    (_of(int), Kind(INT64, None, _unchanged)),
    (_of(float), Kind(FLOAT64, None, _unchanged)),
    (_of(str), Kind(TEXT, None, _unchanged)),
    (lambda cls: is_numpy(cls, "bool", "bool_"), Kind(BOOL, bool, bool)),
    (lambda cls: is_numpy(cls, "datetime64"), Kind(TIMESTAMP, _datetime64_microseconds, _from_datetime64)),
    # NumPy makes it an integer, whose unit varies.
    (lambda cls: is_numpy(cls, "timedelta64"), Kind(FLOAT64, _timedelta64_seconds, _timedelta64_seconds)),
    (_of(numbers.Integral), Kind(INT64, int, int)),
    (_of(numbers.Real), Kind(FLOAT64, float, float)),
    (_of(bytes, bytearray, memoryview), Kind(BYTES, to_base64, to_base64)),
    (_of(datetime), Kind(TIMESTAMP, microseconds, lambda moment: str(naive_utc(moment)))),
    (_of(timedelta), Kind(FLOAT64, timedelta.total_seconds, timedelta.total_seconds)),
    (_of(Decimal), DECIMAL),
    (_of(date, time, *TEXT_TYPES), Kind(TEXT, str, str)),
    (models.is_secret, Kind(TEXT, lambda _: models.MASK, lambda _: models.MASK)),
    (models.is_text, Kind(TEXT, str, str)),
    (lambda cls: is_numpy(cls, "ndarray"), Kind(TEXT, to_text, lambda array: list(array) if array.ndim else array[()])),
    (records.is_object_with_fields, Kind(TEXT, to_text, records.values_of)),
    (_is_collection, _COLLECTION),
]


@functools.lru_cache(models.CACHED_CLASSES_MAX)
def find_kind(cls: type) -> Kind | None:
    cls = models.standard_class(cls)
    return next((kind for matches, kind in _KINDS if matches(cls)), None)


def kind_of(cls: type) -> Kind:
    if kind := find_kind(cls):
        return kind
    remedy = "use a bool, number, str, datetime, enum, list, dict or dataclass"
    raise TypeError(f"{cls.__name__} is not supported; {remedy}")


def is_nested(cls: type) -> bool:
    """Whether its values are stored as JSON text."""
    kind = find_kind(cls)
    return kind is not None and kind.to_column is to_text

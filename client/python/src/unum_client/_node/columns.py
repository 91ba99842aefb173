"""The column type and the JSON value of each Python type."""

import base64
import math
import numbers
from collections.abc import Callable
from datetime import UTC, date, datetime, timedelta
from enum import Enum
from types import NoneType
from typing import Any, NamedTuple

from .._records import TEXT_TYPES, enum_text
from ..errors import DataError

BOOL, INT64, UINT64, FLOAT64 = "BOOL", "INT64", "UINT64", "FLOAT64"
TEXT, BYTES, TIMESTAMP = "TEXT", "BYTES", "TIMESTAMP"

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_NOT_FINITE = {math.inf: "Infinity", -math.inf: "-Infinity"}


class Kind(NamedTuple):
    data_type: str
    # None if JSON takes the value as it is.
    convert: Callable[[Any], object] | None


def _microseconds(time: datetime) -> int:
    return ((time if time.tzinfo else time.replace(tzinfo=UTC)) - _EPOCH) // timedelta(microseconds=1)


# The first match counts. The abstract number types admit NumPy's.
_KINDS: list[tuple[Any, Kind]] = [
    (bool, Kind(BOOL, None)),
    (Enum, Kind(TEXT, enum_text)),
    (int, Kind(INT64, None)),
    (float, Kind(FLOAT64, None)),
    (str, Kind(TEXT, None)),
    (numbers.Integral, Kind(INT64, int)),
    (numbers.Real, Kind(FLOAT64, float)),
    (bytes | bytearray | memoryview, Kind(BYTES, lambda value: base64.b64encode(value).decode())),
    (datetime, Kind(TIMESTAMP, _microseconds)),
    (timedelta, Kind(FLOAT64, timedelta.total_seconds)),
    ((date, *TEXT_TYPES), Kind(TEXT, str)),
]


def kind_of(column: str, cls: type) -> Kind:
    for known, kind in _KINDS:
        if issubclass(cls, known):
            return kind
    remedy = "use bool, int, float, str, bytes, datetime, timedelta or an enum"
    raise DataError(f"column {column} has the unsupported type {cls.__name__}; {remedy}")


def encode_column(column: str, declared: str | None, values: list[Any]) -> tuple[str | None, list[Any]]:
    """Returns a column's type and its JSON values. The type is None if it is undeclared and all values are."""
    kinds = {cls: kind_of(column, cls) for cls in set(map(type, values)) if cls is not NoneType}
    found = {kind.data_type for kind in kinds.values()}
    data_type = declared or (FLOAT64 if FLOAT64 in found else min(found, default=None))
    if not found <= {data_type, INT64 if data_type in (FLOAT64, UINT64) else data_type}:
        types = " and ".join(sorted(cls.__name__ for cls in kinds))
        remedy = f"its type is {declared}" if declared else "use one type"
        raise DataError(f"column {column} has values of type {types}; {remedy}")
    if converters := {cls: kind.convert for cls, kind in kinds.items() if kind.convert}:
        values = [converters[type(value)](value) if type(value) in converters else value for value in values]
    if data_type == INT64:
        data_type = _integer_type(column, values)
    elif data_type == FLOAT64 and not all(map(math.isfinite, filter(None, values))):
        values = [v if v is None or math.isfinite(v) else _NOT_FINITE.get(v, "NaN") for v in values]
    return data_type, values


def _integer_type(column: str, values: list[int | None]) -> str:
    least, most = min(filter(None, values), default=0), max(filter(None, values), default=0)
    if least >= -(2**63) and most < 2**63:
        return INT64
    if least >= 0 and most < 2**64:
        return UINT64
    raise DataError(f"column {column} has integers that do not fit in 64 bits; use float or str")

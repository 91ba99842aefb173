"""Encodes a column of a node's table."""

import math
import re
from collections.abc import Sequence
from datetime import UTC, date, datetime, time
from decimal import Decimal
from enum import Enum
from types import NoneType
from typing import Any, NamedTuple

from ..errors import DataError, ProgrammingError
from . import hints, kinds, models
from .kinds import BOOL, BYTES, FLOAT64, INT64, TEXT, TIMESTAMP, UINT64, Convert, kind_of

SQL_NAMES = {
    BOOL: "BOOLEAN",
    INT64: "BIGINT",
    UINT64: "BIGINT UNSIGNED",
    FLOAT64: "DOUBLE",
    TEXT: "TEXT",
    BYTES: "BLOB",
    TIMESTAMP: "TIMESTAMP",
}
_RANGES = {INT64: range(-(2**63), 2**63), UINT64: range(2**64)}
_NOT_FINITE = {math.inf: "Infinity", -math.inf: "-Infinity"}
_SURROGATE = re.compile(r"[\ud800-\udfff]")


class ColumnType(NamedTuple):
    """Without a `data_type`, the values give the type."""

    data_type: str | None = None
    # Named in `types=`, rather than taken from an annotation.
    is_declared: bool = False
    is_secret: bool = False
    # The type while there is neither a `data_type` nor a value, as for a union of models.
    without_values: str | None = None


def declared_type(column: str, sql_name: object) -> ColumnType:
    for data_type, known in SQL_NAMES.items():
        if isinstance(sql_name, str) and sql_name.upper() == known:
            return ColumnType(data_type, is_declared=True)
    remedy = f"use one of the strings {', '.join(SQL_NAMES.values())}"
    raise ProgrammingError(f"invalid type {sql_name!r:.100} for column {column}; {remedy}")


def field_type(column: str, annotation: object, declared: ColumnType | None, *, is_in_model: bool) -> ColumnType:
    hint = hints.parse(annotation)
    cls = models.standard_class(hint.type)
    kind = kinds.find_kind(cls)
    # A model can serialize a class of its own to a supported one, and the values of a declared column can be of a
    # supported subclass.
    if cls is object or (kind is None and (is_in_model or declared)):
        is_nested = {kinds.is_nested(choice.type) for choice in hint.choices} == {True}
        return declared or ColumnType(without_values=TEXT if is_nested else None)
    try:
        column_type = declared or ColumnType(kind_of(cls).data_type)
        _converter(cls, column_type)
    except TypeError as error:
        raise ProgrammingError(f"column {column}: {error}") from None
    return column_type._replace(is_secret=models.is_secret(cls))


def encode_column(column: str, column_type: ColumnType, values: list[Any]) -> tuple[str | None, list[Any]]:
    """Returns a column's type and its JSON values. The type is None if it is unknown and all values are missing."""
    if column_type.is_secret:
        return TEXT, [None if value is None else models.MASK for value in values]
    classes = set(map(type, values))
    if column_type.data_type is None:
        column_type = ColumnType(_inferred_type(column, classes, values) or column_type.without_values)
    converters = {}
    for cls in classes:
        try:
            if convert := _converter(cls, column_type):
                converters[cls] = convert
        except TypeError as error:
            raise _error(column, _first_of(cls, values), error) from None
    if converters:
        values = _converted(column, converters, values)
    if column_type.data_type in _RANGES:
        return _integer_type(column, column_type, values), values
    if column_type.data_type == FLOAT64:
        return FLOAT64, _doubles(column, values)
    return column_type.data_type, values


def check_unicode(column: str, texts: Sequence[str | None]) -> None:
    """Refuses an unpaired surrogate, as in an undecodable file name, because UTF-8 cannot represent it."""
    if all(map(str.isascii, filter(None, texts))):
        return
    for index, text in enumerate(texts):
        if text and _SURROGATE.search(text):
            remedy = "pass bytes, as from os.fsencode, or declare the column as BLOB with types="
            raise _error(column, index, f"the string is not valid Unicode; {remedy}")


def _error(column: str, index: int, cause: object) -> DataError:
    # Other users can read the message in cluster_agents, so it has the value's place instead of the value.
    return DataError(f"row {index + 1}, column {column}: {cause}")


def _first_of(cls: type, values: Sequence[object]) -> int:
    return list(map(type, values)).index(cls)


def _inferred_type(column: str, classes: set[type], values: Sequence[object]) -> str | None:
    found = {cls: kind.data_type for cls in classes if (kind := kinds.find_kind(cls)) and kind.data_type}
    data_types = set(found.values())
    if data_types == {INT64, FLOAT64}:
        return FLOAT64
    if len(data_types) <= 1:
        return min(data_types, default=None)
    first, *others = sorted(found, key=lambda cls: _first_of(cls, values))
    odd = next(cls for cls in others if {found[cls], found[first]} not in ({found[first]}, {INT64, FLOAT64}))
    cause = f"the value is of type {odd.__name__}, but an earlier one of type {first.__name__}"
    raise _error(column, _first_of(odd, values), f"{cause}; use one type, or declare it with types=")


def _converted(column: str, converters: dict[type, Convert], values: Sequence[object]) -> list[Any]:
    converted: list[object] = []
    try:
        # After an error, the list has the values before it.
        converted += (converters[type(value)](value) if type(value) in converters else value for value in values)
    except kinds.VALUE_ERRORS as error:
        raise _error(column, len(converted), error) from None
    return converted


def _converter(cls: type, column_type: ColumnType) -> Convert | None:
    """Returns None if the values need no conversion, and raises `TypeError` if there is none."""
    kind = kind_of(cls)
    target = column_type.data_type
    if kind is kinds.DECIMAL and target == TEXT:
        return kinds.decimal_text
    may_round = target == FLOAT64 and column_type.is_declared
    if kind is kinds.DECIMAL and may_round:
        return _to_rounded_double
    if kind.data_type in (None, target) or (kind.data_type == INT64 and target == UINT64):
        return kind.to_column
    if target in _FROM_NUMBER and (to_number := _number_converter(cls)):
        from_number = _to_rounded_double if may_round else _FROM_NUMBER[target]
        return lambda value: None if (number := to_number(value)) is None else from_number(number)
    # An annotation is not a request to parse or format a value of another type.
    if column_type.is_declared:
        if target == TEXT and kind.data_type != BYTES:
            return _formatted
        if target == BYTES and issubclass(cls, str):
            return lambda text: kinds.to_base64(text.encode(errors="surrogateescape"))
        if target == TIMESTAMP and issubclass(cls, str):
            return _parsed_time
        if target == TIMESTAMP and issubclass(cls, date):
            return _midnight
    raise TypeError(f"cannot store {cls.__name__} as {SQL_NAMES[str(target)]}")


def _number_converter(cls: type) -> Convert | None:
    kind = kind_of(cls)
    if issubclass(cls, Enum):
        is_numeric = all(isinstance(member.value, int | float | Decimal) for member in cls)
        return kind.to_json if is_numeric else None
    if issubclass(cls, Decimal):
        return Decimal
    return kind.to_json if kind.data_type in (BOOL, INT64, FLOAT64) else None


def _to_boolean(number: float | Decimal) -> bool | None:
    if math.isnan(number):
        return None
    if number not in (0, 1):
        raise ValueError("the number is neither 0 nor 1; declare another type than BOOLEAN with types=")
    return bool(number)


def _to_integer(number: float | Decimal) -> int | None:
    # pandas marks missing values with NaN, and makes floats of the column's other integers.
    if math.isnan(number):
        return None
    if math.isinf(number) or int(number) != number:
        raise ValueError("the number is not an integer; declare the column as DOUBLE with types=")
    return int(number)


def _to_rounded_double(number: float | Decimal) -> float | None:
    double = float(number)
    if math.isinf(double) and double != number:
        raise ValueError("the number is too large for a DOUBLE; declare the column as TEXT with types=")
    return None if math.isnan(double) else double


_FROM_NUMBER: dict[str | None, Convert] = {
    BOOL: _to_boolean,
    INT64: _to_integer,
    UINT64: _to_integer,
    FLOAT64: kinds.exact_double,
}


def _formatted(value: object) -> object:
    plain = kinds.to_plain(value, is_in_row=True)
    return plain if isinstance(plain, str | None) else kinds.to_text(plain)


def _midnight(day: date) -> int:
    return kinds.microseconds(datetime.combine(day, time(), UTC))


def _parsed_time(text: str) -> int:
    try:
        moment = datetime.fromisoformat(text)
    except ValueError:
        raise ValueError("the string is not an ISO 8601 time, such as 2026-01-31T12:00:00Z") from None
    is_date = len(text) <= len("2026-01-31")
    return _midnight(moment) if is_date else kinds.microseconds(moment)


def _doubles(column: str, values: list[Any]) -> list[Any]:
    try:
        if all(map(math.isfinite, filter(None, values))):
            return values
    except OverflowError:
        # The conversion names the row.
        pass
    classes = set(map(type, values)) - {NoneType}
    return _converted(column, dict.fromkeys(classes, _double), values)


def _double(number: float) -> float | str:
    return number if math.isfinite(number) else _NOT_FINITE.get(number, "NaN")


def _integer_type(column: str, column_type: ColumnType, values: list[int | None]) -> str | None:
    least = int(min(filter(None, values), default=0))
    most = int(max(filter(None, values), default=0))
    data_type = column_type.data_type
    if not column_type.is_declared and least >= 0 and most not in _RANGES[INT64]:
        data_type = UINT64
    for number in least, most:
        if number not in _RANGES[str(data_type)]:
            cause = f"the integer does not fit in {SQL_NAMES[str(data_type)]}; declare another type with types="
            raise _error(column, values.index(number), cause)
    return data_type

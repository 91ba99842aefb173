"""Encodes the rows of `Client.push` and the parameters of statements. The server infers their types from the JSON."""

import inspect
import io
import json
import math
import re
from collections.abc import Iterable, Mapping
from dataclasses import is_dataclass
from datetime import datetime, timedelta
from decimal import Decimal
from enum import Enum
from typing import Any

from ..errors import DataError
from . import kinds, models, records, zones

_ENCODER = json.JSONEncoder(allow_nan=False, ensure_ascii=False)

_SQL_STRING = re.compile(r"'(?:[^'\\]|\\.)*+'", re.DOTALL)
# The start of a column's definition in `schema=`, if its type is a number or a boolean.
_NUMBER_COLUMN = re.compile(
    r"""(?:^|,)\s*+[`"]?(\w++)[`"]?\s*+(?:(?:TINY|SMALL|MEDIUM|BIG)?INT|BOOL|DOUBLE|FLOAT|REAL|DEC|NUMERIC)""",
    re.IGNORECASE,
)


def encode(value: object) -> bytes:
    """Encodes the lists, dicts and scalars of JSON."""
    try:
        return _ENCODER.encode(value).encode()
    except (TypeError, ValueError) as error:
        raise DataError(f"cannot send a value: {error}") from None


def to_parameters(values: Iterable[object]) -> list[object]:
    try:
        return list(map(_to_parameter, values))
    except kinds.VALUE_ERRORS as error:
        raise DataError(f"cannot send a value: {error}") from None


def _to_parameter(value: object) -> object:
    cls: type = type(value)
    if isinstance(value, timedelta) or kinds.is_numpy(cls, "timedelta64"):
        # As a number or a string, a duration would make NOW() - ? subtract from the digits of the time.
        remedy = "pass value.total_seconds(), and to shift a time write NOW() - INTERVAL ? SECOND"
        raise TypeError(f"{cls.__name__} is not supported; {remedy}")
    if models.is_secret(cls):
        raise TypeError(f"{cls.__name__} would be sent masked; pass value.get_secret_value()")
    check_enum_parameter(value)
    plain = _to_value(value, is_in_row=False)
    if plain is None and kinds.kind_of(cls).data_type == kinds.FLOAT64:
        raise ValueError(kinds.NOT_FINITE)
    return kinds.to_text(plain) if isinstance(plain, list | dict) else plain


def check_enum_parameter(value: object) -> None:
    """A column has either a member's name or its value, and SQL would compare a name with a number as 0."""
    if isinstance(value, Enum) and not isinstance(value.value, str):
        remedy = "pass its .name for a column of names, or its .value for a column of numbers or for JSON"
        raise DataError(f"cannot send a value: a member of {type(value).__name__} is ambiguous; {remedy}")


def _to_value(value: Any, *, is_in_row: bool) -> object:
    """Like `to_plain`, but for a whole column or parameter, which must equal the value in a node's column.

    It refuses what either would silently lose.
    """
    if isinstance(value, Enum):
        return kinds.enum_text(value)
    if isinstance(value, datetime) and not kinds.is_missing(type(value)):
        if is_in_row:
            zones.check_row_time(value)
        # The base class omits pandas' nanoseconds, as a node does. The server would round them.
        return datetime.isoformat(kinds.naive_utc(value), " ")
    if isinstance(value, bytes | bytearray | memoryview):
        remedy = "pass value.decode() for text, or pass value.hex() and use UNHEX in SQL"
        raise TypeError(f"{type(value).__name__} is not supported; {remedy}")
    return kinds.to_plain(value, is_in_row=is_in_row)


def _as_mapping(row: Any) -> Mapping[str, object]:
    if is_dataclass(row) and not isinstance(row, type):
        row = records.values_of(row)
    elif not isinstance(row, Mapping) and hasattr(row, "_asdict"):
        row = row._asdict()
    elif not isinstance(row, Mapping) and records.is_object_with_fields(type(row)):
        row = records.values_of(row)
    if not isinstance(row, Mapping):
        remedy = 'pass a flat list of dicts, as in [{"ok": 1}]; to name values, use dict(zip(names, row))'
        if isinstance(row, str | bytes):
            remedy = 'pass the dicts without json.dumps, or all lines as one text with "\\n".join(rows)'
        raise DataError(f"a row must be a mapping, not {type(row).__name__}; {remedy}")
    return row


def _number_columns(schema: object) -> set[str]:
    """The columns that `schema` declares as numbers or booleans. The server and `encode_option` validate it."""
    if not isinstance(schema, str):
        return set()
    return set(_NUMBER_COLUMN.findall(_SQL_STRING.sub(" ", schema).lower()))


def _encode_row(number: int, row: object, number_columns: set[str], *, has_schema: bool) -> bytes:
    try:
        values: dict[str, Any] = dict(row if type(row) is dict else _as_mapping(row))
    except ValueError as error:
        raise DataError(f"cannot send row {number}: {error}") from error
    for name, value in values.items():
        if type(value) in kinds.JSON_SCALARS or (type(value) is float and math.isfinite(value)):
            continue
        if isinstance(value, Enum):
            # As with a node's `types=`, a column that is declared as a number gets the member's value.
            value = value.value if str(name).lower() in number_columns else value
        try:
            # A schema declares every column, and the server converts a decimal's text to its type.
            if not has_schema and isinstance(value, Decimal) and not isinstance(value, Enum):
                value = kinds.exact_double(value, "schema=")
            values[name] = _to_value(value, is_in_row=True)
        except kinds.VALUE_ERRORS as error:
            raise DataError(f"cannot send a value: row {number}, column {name}: {error}") from None
    return encode(values)


def encode_rows(rows: Iterable[object], *, schema: object) -> bytes:
    """Encodes rows as a JSON array with one row per line, so that an error's line number is the row number."""
    if isinstance(rows, Mapping):
        raise DataError('rows is a single dict; pass a list of dicts, one per row, as in [{"ok": 1}]')
    if isinstance(rows, io.IOBase):
        raise DataError("rows is an open file; pass its contents with file.read(), after file.seek(0) if you wrote it")
    if inspect.isgenerator(rows) and inspect.getgeneratorstate(rows) == inspect.GEN_CLOSED:
        raise DataError("rows is a generator that was already consumed; store its rows in a list, and pass that")
    if hasattr(rows, "to_csv"):
        remedy = "pass rows.to_csv(index=False), after reset_index() if the index holds data such as times"
        raise DataError(f"rows is a {type(rows).__name__}; {remedy}")
    number_columns = _number_columns(schema)
    lines = [_encode_row(number, row, number_columns, has_schema=bool(schema)) for number, row in enumerate(rows, 1)]
    return b"[" + b",\n".join(lines) + b"]"

"""Conversion between Python values and the JSON of the HTTP API."""

import inspect
import io
import json
import logging
import math
import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import asdict, is_dataclass
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from ipaddress import IPv4Address, IPv6Address
from pathlib import PurePath
from typing import Any, NamedTuple
from uuid import UUID

from .errors import DataError

Row = dict[str, Any]

_LOG = logging.getLogger("unum_client")


class Column(NamedTuple):
    """A result column and its SQL type, such as BIGINT UNSIGNED."""

    name: str
    type: str


def base_type(sql_type: str) -> str:
    return sql_type.replace("(", " ").split()[0]


_DECODERS: dict[str, Callable[[Any], object]] = {
    "BIGINT": int,
    "DOUBLE": float,
    "DECIMAL": Decimal,
    "BLOB": bytes.fromhex,
    "DATE": date.fromisoformat,
    "DATETIME": datetime.fromisoformat,
    "TIMESTAMP": datetime.fromisoformat,
}


def decode_columns(columns: Iterable[Row]) -> list[Column]:
    return [Column(column["name"], column["type"]) for column in columns]


def decode_rows(columns: Sequence[Column], rows: list[Row]) -> list[Row]:
    """Converts the rows in place."""
    for name, sql_type in columns:
        if decode := _DECODERS.get(base_type(sql_type)):
            for row in rows:
                try:
                    row[name] = None if row[name] is None else decode(row[name])
                except ValueError as error:
                    raise DataError(f"cannot convert column {name}: {error}; cast it to CHAR") from error
    return rows


_NUMPY_KINDS = {"b": bool, "i": int, "u": int, "f": float}

_CONVERSIONS: dict[Any, str] = {
    # As a number or a string, a duration would make NOW() - ? subtract from the digits of the time.
    timedelta: "pass value.total_seconds(), and to shift a time write NOW() - INTERVAL ? SECOND",
    bytes | bytearray | memoryview: "pass value.decode() for text, or pass value.hex() and use UNHEX in SQL",
    Iterable: "pass each item as its own value, as in IN (?, ?), or push a list or dict",
    object: "pass a str, int, float, bool, Decimal, datetime or None",
}


def _as_json(value: Any) -> object:
    # The missing values of pandas.
    if type(value).__name__ in ("NaTType", "NAType"):
        return None
    if isinstance(value, datetime):
        return str(value.astimezone(UTC).replace(tzinfo=None) if value.tzinfo else value)
    if isinstance(value, Decimal):
        if not value.is_finite() or abs(value.adjusted()) > sys.float_info.max_10_exp:
            raise ValueError(f"{value!r} is out of range; pass None for a missing value")
        # A cast to an integer would read 1E+3 as 1.
        return f"{value:f}"
    if isinstance(value, date | time | UUID | PurePath | IPv4Address | IPv6Address):
        return str(value)
    if isinstance(value, Enum):
        return value.value
    if type(value).__module__ == "numpy" and value.ndim == 0 and value.dtype.kind in _NUMPY_KINDS:
        return _NUMPY_KINDS[value.dtype.kind](value)
    remedy = next(remedy for kind, remedy in _CONVERSIONS.items() if isinstance(value, kind))
    raise TypeError(f"{type(value).__name__} is not supported; {remedy}")


def encode_option(name: str, value: object) -> object:
    """Converts a keyword argument of `push` to a URL parameter."""
    if name == "schema" and not isinstance(value, str):
        raise DataError(f'schema is a {type(value).__name__}; pass one string, as in schema="queue TEXT, depth BIGINT"')
    if isinstance(value, timedelta):
        return f"{value // timedelta(milliseconds=1)}ms"
    return str(value).lower() if isinstance(value, bool) else value


def encode(value: object) -> bytes:
    try:
        return json.dumps(value, default=_as_json, allow_nan=False, ensure_ascii=False).encode()
    except (TypeError, ValueError) as error:
        remedy = "; pass None instead of NaN or infinity" if str(error).startswith("Out of range float") else ""
        raise DataError(f"cannot send a value: {error}{remedy}") from None


def _as_row(row: Any) -> Row:
    if is_dataclass(row) and not isinstance(row, type):
        row = asdict(row)
    elif not isinstance(row, Mapping) and hasattr(row, "_asdict"):
        row = row._asdict()
    if not isinstance(row, Mapping):
        remedy = 'pass a flat list of dicts, as in [{"ok": 1}]; to name values, use dict(zip(names, row))'
        if isinstance(row, str | bytes):
            remedy = 'pass the dicts without json.dumps, or all lines as one text with "\\n".join(rows)'
        raise DataError(f"a row must be a mapping, not {type(row).__name__}; {remedy}")
    # pandas marks missing values with NaN.
    return {name: None if isinstance(value, float) and math.isnan(value) else value for name, value in row.items()}


def encode_rows(rows: Iterable[Mapping[str, object]], *, has_schema: bool) -> bytes:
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
    lines = []
    decimals: set[str] = set()
    for row in map(_as_row, rows):
        lines.append(encode(row))
        decimals.update(str(name) for name, value in row.items() if isinstance(value, Decimal))
    if decimals and not has_schema:
        remedy = "pass float(value), or declare the types with schema="
        _LOG.warning("Decimal values in %s are sent as text and sort as text; %s", ", ".join(sorted(decimals)), remedy)
    return b"[" + b",\n".join(lines) + b"]"

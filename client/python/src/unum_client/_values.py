"""Conversion between Python values and the JSON of the HTTP API."""

import io
import json
import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import UTC, date, datetime, time
from decimal import Decimal
from typing import Any, NamedTuple

from .errors import DataError

Row = dict[str, Any]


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


def _as_text(value: object) -> str | None:
    if isinstance(value, datetime):
        # The missing time of pandas is a datetime too.
        if str(value) == "NaT":
            return None
        return str(value.astimezone(UTC).replace(tzinfo=None) if value.tzinfo else value)
    if isinstance(value, Decimal):
        if not value.is_finite() or abs(value.adjusted()) > sys.float_info.max_10_exp:
            raise ValueError(f"{value!r} is out of range; pass None for a missing value")
        # A cast to an integer would read 1E+3 as 1.
        return f"{value:f}"
    if isinstance(value, date | time):
        return str(value)
    if isinstance(value, bytes):
        raise TypeError("bytes are not supported; pass value.hex(), and use UNHEX in SQL")
    raise TypeError(f"{type(value).__name__} is not supported; convert it to a string or a number")


def encode(value: object) -> bytes:
    try:
        return json.dumps(value, default=_as_text, allow_nan=False, ensure_ascii=False).encode()
    except (TypeError, ValueError) as error:
        remedy = "; pass None instead of NaN or infinity" if str(error).startswith("Out of range float") else ""
        raise DataError(f"cannot send a value: {error}{remedy}") from error


def encode_rows(rows: Iterable[Mapping[str, object]]) -> bytes:
    """Encodes rows as a JSON array with one row per line, so that an error's line number is the row number."""
    if isinstance(rows, Mapping):
        raise DataError('rows is a single dict; pass a list of dicts, one per row, as in [{"ok": 1}]')
    if isinstance(rows, io.IOBase):
        raise DataError("rows is an open file; pass its contents with file.read()")
    if hasattr(rows, "to_csv"):
        raise DataError(f"rows is a {type(rows).__name__}; pass rows.to_csv(index=False)")
    lines = []
    for row in rows:
        if not isinstance(row, Mapping):
            raise DataError(f"a row must be a mapping, not {type(row).__name__}; pass a list of dicts, str or bytes")
        lines.append(encode(dict(row)))
    return b"[" + b",\n".join(lines) + b"]"

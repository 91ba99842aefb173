"""The columns and values of the HTTP API's results, and the options of its pushes."""

from collections.abc import Callable, Iterable, Sequence
from datetime import date, datetime, timedelta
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


def encode_option(name: str, value: object) -> object:
    """Converts a keyword argument of `push` to a URL parameter."""
    if name == "schema" and not isinstance(value, str):
        raise DataError(f'schema is a {type(value).__name__}; pass one string, as in schema="queue TEXT, depth BIGINT"')
    if isinstance(value, timedelta):
        return f"{value // timedelta(milliseconds=1)}ms"
    return str(value).lower() if isinstance(value, bool) else value

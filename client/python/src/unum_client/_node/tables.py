"""Calls a table's provider, and encodes its rows in pieces that fit in a push."""

import hashlib
import inspect
import json
import re
import time
import typing
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import chain, islice
from operator import attrgetter
from typing import Any, NamedTuple

from .._records import fields_of, is_record
from ..errors import DataError, ProgrammingError
from .columns import encode_column, kind_of

COLUMNS_MAX = 512
RESERVED_COLUMNS = ("node_type", "node_id", "collected_at", "received_at", "revision")
# The server's default quota. It also ends an endless generator.
TABLE_ROWS_MAX = 1_000_000
TABLE_BYTES_MAX = 32 << 20
# Encoding holds the GIL, so it takes this many values at a time.
PIECE_VALUES_MAX = 2_000
PIECE_COST_MAX = 100_000
# The most that a value takes in the server's encoding beyond its JSON.
VALUE_OVERHEAD_BYTES = 12
# The server's limit of 64 KiB, if JSON escapes every byte.
ROW_JSON_BYTES_MAX = 6 * (64 << 10)


def to_json(value: object) -> bytes:
    # An unpaired surrogate, as in an undecodable file name, would make the whole push invalid.
    return json.dumps(value, ensure_ascii=False, separators=(",", ":")).encode(errors="replace")


def check_name(what: str, name: object) -> None:
    if not isinstance(name, str) or not re.fullmatch(r"[a-z_][a-z0-9_]{0,63}", name):
        remedy = "use 1 to 64 lowercase letters, digits and underscores, without a leading digit"
        raise ProgrammingError(f"invalid {what} name {name!r:.100}; {remedy}")


class Piece(NamedTuple):
    """Rows as JSON arrays that are separated by commas. `cost` counts toward the size limit of a push."""

    json: bytes
    rows: int
    cost: int


@dataclass(frozen=True)
class Snapshot:
    schema: bytes
    pieces: list[Piece]
    collected_at_us: int
    digest: bytes


class Table:
    """`columns` gives a built-in table's fixed types instead of `row`."""

    def __init__(
        self,
        name: str,
        provider: Callable[[], Iterable[object]],
        row: type | None = None,
        columns: Mapping[str, str] | None = None,
    ) -> None:
        if not callable(provider) or inspect.iscoroutinefunction(provider) or inspect.isasyncgenfunction(provider):
            raise ProgrammingError(f"the provider of {name} must be a synchronous function, such as lambda: rows")
        self.name, self._provider = name, provider
        row = row or _annotated_row(provider)
        self._declared: Mapping[str, str | None] | None = _columns_of(row) if row else columns
        # The types in the last snapshot, for columns that have no value to show theirs.
        self._last: dict[str, str] = {}

    def collect(self) -> Snapshot | None:
        """Returns None while the table is empty and its columns are unknown."""
        collected_at_us = time.time_ns() // 1000
        rows = self._rows()
        types, columns = {}, []
        for name, declared in self._columns(rows).items():
            data_type, values = encode_column(name, declared, _values(rows, name))
            if data_type := data_type or self._last.get(name):
                types[name] = data_type
                columns.append(values)
        if not types and self._last:
            types, columns = self._last, [[None] * len(rows)] * len(self._last)
        if not types and not rows:
            # The cluster marks the rows of the node's previous process as stale.
            return None
        if not types:
            raise DataError("the columns are unknown until a row has a value; declare them with row=")
        self._last = types
        described = [{"name": name, "data_type": f"DATA_TYPE_{kind}", "nullable": True} for name, kind in types.items()]
        schema = to_json({"name": self.name, "columns": described})
        digest, pieces, size = hashlib.sha256(schema), [], 0
        for piece in _pieces(columns):
            if (size := size + len(piece.json)) > TABLE_BYTES_MAX:
                raise DataError(f"the table exceeds {TABLE_BYTES_MAX >> 20} MiB; publish fewer rows")
            digest.update(piece.json)
            pieces.append(piece)
        return Snapshot(schema, pieces, collected_at_us, digest.digest())

    def _rows(self) -> list[Any]:
        result = self._provider()
        if isinstance(result, Mapping | str | bytes) or not isinstance(result, Iterable):
            raise DataError(f"the provider returned a {type(result).__name__}; return a list of dataclasses or dicts")
        rows = list(islice(result, TABLE_ROWS_MAX + 1))
        if len(rows) > TABLE_ROWS_MAX:
            raise DataError(f"the provider returned over {TABLE_ROWS_MAX:,} rows; return fewer")
        for cls in set(map(type, rows)):
            if not issubclass(cls, Mapping) and not is_record(cls):
                raise DataError(f"a row is a {cls.__name__}; return dataclasses, named tuples or dicts")
        return rows

    def _columns(self, rows: Sequence[Any]) -> Mapping[str, str | None]:
        if self._declared is None and rows and is_record(type(rows[0])):
            self._declared = _columns_of(type(rows[0]))
        if self._declared is not None:
            return self._declared
        names = dict.fromkeys(chain.from_iterable(rows))
        _check_columns(names)
        return names


def _annotated_row(provider: Callable[..., object]) -> type | None:
    """The row class in a return annotation such as `list[Queue]`."""
    try:
        arguments = typing.get_args(typing.get_type_hints(provider).get("return"))
    except (NameError, TypeError):
        # The annotation is only a hint. Without it, the first row gives the columns.
        return None
    return arguments[0] if arguments and is_record(arguments[0]) else None


def _columns_of(row: type) -> dict[str, str | None]:
    fields = fields_of(row)
    _check_columns(fields)
    if not fields:
        raise ProgrammingError(f"{row.__name__} has no fields; annotate one for each column")
    try:
        return {name: None if cls is object else kind_of(name, cls).data_type for name, (cls, _) in fields.items()}
    except DataError as error:
        raise ProgrammingError(f"{row.__name__}: {error}") from None


def _check_columns(names: Mapping[str, object]) -> None:
    if len(names) > COLUMNS_MAX:
        raise ProgrammingError(f"the table has {len(names)} columns; the limit is {COLUMNS_MAX}")
    for name in names:
        check_name("column", name)
        if name in RESERVED_COLUMNS:
            raise ProgrammingError(f"the column name {name} is reserved, because Unum adds that column; rename it")


def _values(rows: Sequence[Any], column: str) -> list[Any]:
    if rows and isinstance(rows[0], Mapping):
        return [row.get(column) for row in rows]
    return list(map(attrgetter(column), rows))


def _pieces(columns: Sequence[Sequence[object]]) -> Iterator[Piece]:
    rows = zip(*columns, strict=True)
    while batch := list(islice(rows, PIECE_VALUES_MAX // len(columns))):
        yield from _split(batch)


def _split(rows: Sequence[tuple[object, ...]]) -> Iterator[Piece]:
    text = to_json(rows)[1:-1]
    cost = len(text) + 1 + VALUE_OVERHEAD_BYTES * len(rows) * len(rows[0])
    if cost > PIECE_COST_MAX and len(rows) > 1:
        # Twice as many slices as needed, so that few are encoded a third time.
        size = max(1, len(rows) * PIECE_COST_MAX // (2 * cost))
        for start in range(0, len(rows), size):
            yield from _split(rows[start : start + size])
    elif len(text) > ROW_JSON_BYTES_MAX:
        raise DataError("a row exceeds the limit of 64 KiB; shorten its values")
    else:
        yield Piece(text, len(rows), cost)

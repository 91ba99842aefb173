"""Calls a table's provider, and encodes its rows in pieces that fit in a push."""

import hashlib
import inspect
import json
import time
import typing
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import chain, islice
from operator import attrgetter
from typing import Any, NamedTuple

from .._mapping.columns import ColumnType, check_unicode, declared_type, encode_column, field_type
from .._mapping.kinds import TEXT
from .._mapping.models import is_model
from .._mapping.records import is_record, published_annotations, values_of
from ..errors import DataError, ProgrammingError
from .declaration import Declaration
from .names import check_columns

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
    # An unpaired surrogate, as in an undecodable file name, would make the whole push invalid. The program's own
    # tables have none.
    return json.dumps(value, ensure_ascii=False, separators=(",", ":")).encode(errors="replace")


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
    """`columns` gives the fixed types of a built-in table or a histogram instead of `row`."""

    def __init__(
        self,
        name: str,
        provider: Callable[[], Iterable[object]],
        row: type | None = None,
        types: Mapping[str, str] | None = None,
        columns: Mapping[str, str] | None = None,
        declaration: Declaration | None = None,
    ) -> None:
        if not callable(provider) or inspect.iscoroutinefunction(provider) or inspect.isasyncgenfunction(provider):
            raise ProgrammingError(f"the provider of {name} must be a synchronous function, such as lambda: rows")
        self.name, self._provider = name, provider
        self.declaration = declaration
        self._declared = _declared_types({} if types is None else types)
        if declaration:
            declaration.check_types({column: declared.data_type for column, declared in self._declared.items()})
        # None while the rows must show the columns.
        self._fixed: Mapping[str, ColumnType] | None = None
        # The class of the first row, if that gave the columns.
        self._guessed: type | None = None
        self._is_built_in = bool(columns)
        self._last_iterator: object = None
        if columns:
            self._fixed = {column: ColumnType(data_type) for column, data_type in columns.items()}
        elif row := row or _annotated_row(provider):
            self._fixed = self._columns_of(row)
        # The types in the last snapshot, for columns that have no value to show theirs.
        self._last: dict[str, str] = {}

    @property
    def has_counters(self) -> bool:
        return bool(self.declaration and self.declaration.counters)

    def collect(self) -> Snapshot | None:
        """Returns None while the table is empty and its columns are unknown."""
        collected_at_us = time.time_ns() // 1000
        rows = self._rows()
        if self._fixed is None and rows and is_record(type(rows[0])):
            self._fixed = self._columns_of(type(rows[0]))
            self._guessed = type(rows[0])
        if self._guessed and self._fixed:
            _check_no_further_fields(rows, self._guessed, self._fixed)
        rows = _readable(rows)
        types, columns = {}, []
        for name, column_type in (self._fixed or self._columns_in(rows)).items():
            data_type, values = encode_column(name, column_type, _values(rows, name))
            if data_type == TEXT and not self._is_built_in:
                check_unicode(name, values)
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
        if self.declaration:
            self.declaration.check_types(types)
            if missing := [name for name in self.declaration.columns if name not in types]:
                if not rows:
                    return None
                remedy = "check the name, or declare its type with types="
                raise DataError(f"column {missing[0]} is a key or counter, but no row has a value for it; {remedy}")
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

        # Other iterators, such as a database's cursor, can be filled again.
        if isinstance(result, Iterator) and type(result).__module__ in ("builtins", "itertools"):
            if result is self._last_iterator and not rows:
                raise DataError("the provider returned an iterator that was already consumed; return a list")
            self._last_iterator = result
        return rows

    def _columns_of(self, row: type) -> Mapping[str, ColumnType] | None:
        columns = _class_columns(row, self._declared)
        if columns and self.declaration:
            self.declaration.check_class(row, columns)
        return columns

    def _columns_in(self, rows: Sequence[Mapping[str, object]]) -> Mapping[str, ColumnType]:
        if not rows:
            return {}
        columns = dict.fromkeys(chain.from_iterable(rows), ColumnType()) | self._declared
        check_columns(columns)
        return columns


def _check_no_further_fields(rows: Sequence[Any], guessed: type, columns: Mapping[str, ColumnType]) -> None:
    checked = {guessed}
    for number, row in enumerate(rows, 1):
        if type(row) in checked:
            continue
        fields: Iterable[str] = ()
        if isinstance(row, Mapping):
            fields = row
        elif is_record(type(row)):
            fields = published_annotations(type(row)) or ()
            checked.add(type(row))
        if further := [name for name in fields if name not in columns]:
            cause = f"row {number} has the field {further[0]}, which {guessed.__name__} lacks"
            raise DataError(f"{cause}; choose the columns with row=, or return only dicts")


def _readable(rows: list[Any]) -> list[Any]:
    """Checks the rows' classes, and replaces each model with its dump."""
    classes = set(map(type, rows))
    for cls in classes:
        if not issubclass(cls, Mapping) and not is_record(cls):
            remedy = "return dataclasses, named tuples, dicts, attrs instances or pydantic models"
            raise DataError(f"a row is a {cls.__name__}; {remedy}")
    if not any(map(is_model, classes)):
        return rows
    dumps = []
    for number, row in enumerate(rows, 1):
        try:
            dumps.append(values_of(row) if is_model(type(row)) else row)
        except ValueError as error:
            raise DataError(f"row {number}: {error}") from error
        if not isinstance(dumps[-1], Mapping):
            raise DataError(f"row {number}: a {type(row).__name__} is neither a dict nor a model that dumps to one")
    return dumps


def _annotated_row(provider: Callable[..., object]) -> type | None:
    """The row class in a return annotation such as `list[Queue]`."""
    try:
        arguments = typing.get_args(typing.get_type_hints(provider).get("return"))
    except (NameError, TypeError):
        # The annotation is only a hint. Without it, the first row gives the columns.
        return None
    return arguments[0] if arguments and is_record(arguments[0]) else None


def _declared_types(types: Mapping[str, str]) -> dict[str, ColumnType]:
    if not isinstance(types, Mapping):
        raise ProgrammingError(f'types is a {type(types).__name__}; pass a dict, such as {{"price": "DOUBLE"}}')
    check_columns(types)
    return {name: declared_type(name, sql_name) for name, sql_name in types.items()}


def _class_columns(row: type, declared: Mapping[str, ColumnType]) -> dict[str, ColumnType] | None:
    fields = published_annotations(row)
    if fields is None:
        return None
    check_columns(fields)
    if not fields:
        raise ProgrammingError(f"{row.__name__} has no fields; annotate one for each column")
    if unknown := sorted(declared.keys() - fields.keys()):
        raise ProgrammingError(f"types names {unknown[0]}, but the columns of {row.__name__} are {', '.join(fields)}")
    try:
        return {
            name: field_type(name, annotation, declared.get(name), is_in_model=is_model(row))
            for name, annotation in fields.items()
        }
    except ProgrammingError as error:
        raise ProgrammingError(f"{row.__name__}: {error}") from None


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

"""DB-API 2.0 (PEP 249). There are no transactions: a statement either commits by itself or is refused."""

import datetime
import time
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from typing import Any, Self

from . import errors
from ._client import Client
from ._usage import AttributeHint
from ._values import base_type

apilevel = "2.0"
threadsafety = 2
paramstyle = "qmark"

Warning = errors.Warning
Error = errors.Error
InterfaceError = errors.InterfaceError
DatabaseError = errors.DatabaseError
DataError = errors.DataError
OperationalError = errors.OperationalError
IntegrityError = errors.IntegrityError
InternalError = errors.InternalError
ProgrammingError = errors.ProgrammingError
NotSupportedError = errors.NotSupportedError

Date = datetime.date
Time = datetime.time
Timestamp = datetime.datetime
Binary = bytes


def DateFromTicks(ticks: float) -> datetime.date:
    return Date(*time.localtime(ticks)[:3])


def TimeFromTicks(ticks: float) -> datetime.time:
    return Time(*time.localtime(ticks)[3:6])


def TimestampFromTicks(ticks: float) -> datetime.datetime:
    return Timestamp.fromtimestamp(ticks, datetime.UTC)


class _TypeGroup:
    def __init__(self, *names: str) -> None:
        self._names = names

    def __eq__(self, other: object) -> bool:
        return other is self or other in self._names

    def __hash__(self) -> int:
        return hash(self._names)


STRING = _TypeGroup("TEXT", "JSON")
BINARY = _TypeGroup("BLOB")
NUMBER = _TypeGroup("BOOLEAN", "BIGINT", "DOUBLE", "DECIMAL")
DATETIME = _TypeGroup("DATE", "TIME", "DATETIME", "TIMESTAMP")
ROWID = _TypeGroup()


class _Closable:
    _is_closed = False

    def close(self) -> None:
        self._is_closed = True

    def _check_open(self) -> None:
        if self._is_closed:
            name = type(self).__name__.lower()
            raise InterfaceError(f"the {name} is closed; use it inside its with block, or open a new one")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class Connection(_Closable, AttributeHint):
    """A `Client` as a DB-API connection."""

    _hint = "run statements with cursor().execute(sql), or use its client attribute to query, push and watch"

    def __init__(self, client: Client, *, autocommit: bool = False) -> None:
        self.client = client
        self.autocommit = autocommit

    @property
    def autocommit(self) -> bool:
        """While it is false, rows cannot be written, because `rollback` could not undo it. Other statements commit."""
        return self._autocommit

    @autocommit.setter
    def autocommit(self, is_on: bool) -> None:
        if is_on not in (True, False):
            raise InterfaceError(f"invalid autocommit {is_on!r:.100}; pass True or False")
        self._autocommit = bool(is_on)

    def cursor(self) -> "Cursor":
        self._check_open()
        return Cursor(self)

    def commit(self) -> None:
        self._check_open()

    def rollback(self) -> None:
        """Has nothing to undo, because no statement leaves an uncommitted change."""
        self._check_open()


class Cursor(_Closable, AttributeHint):
    """Runs statements and holds the whole result of the last one."""

    _hint = "use execute, then fetchone, fetchmany or fetchall; description has the column names"

    def __init__(self, connection: Connection) -> None:
        self.connection = connection
        self.arraysize = 1
        self.rowcount = -1
        self.description: list[tuple[str, str, None, None, None, None, None]] | None = None
        self._rows: Iterator[tuple[Any, ...]] = iter(())

    def execute(self, operation: str, parameters: Sequence[object] | None = None) -> Self:
        self._check_open()
        self.description, self.rowcount = None, -1
        values = () if parameters is None else parameters
        result = self.connection.client._query(operation, values, autocommit=self.connection.autocommit)
        if result.columns:
            self.description = [(name, base_type(of), None, None, None, None, None) for name, of in result.columns]
            self.rowcount = len(result.rows)
        elif result.matched_rows is not None:
            self.rowcount = result.matched_rows
        self._rows = (tuple(row.values()) for row in result)
        return self

    def executemany(self, operation: str, seq_of_parameters: Iterable[Sequence[object]]) -> None:
        counts = [self.execute(operation, parameters).rowcount for parameters in seq_of_parameters]
        self.rowcount = sum(counts) if counts and min(counts) >= 0 else -1

    def fetchone(self) -> tuple[Any, ...] | None:
        return next(iter(self), None)

    def fetchmany(self, size: int | None = None) -> list[tuple[Any, ...]]:
        return list(islice(self, self.arraysize if size is None else size))

    def fetchall(self) -> list[tuple[Any, ...]]:
        return list(self)

    def setinputsizes(self, sizes: object) -> None:
        """Has no effect."""

    def setoutputsize(self, size: int, column: int | None = None) -> None:
        """Has no effect."""

    def __iter__(self) -> Iterator[tuple[Any, ...]]:
        self._check_open()
        if self.description is None:
            raise ProgrammingError("there is no result to fetch; execute a query first")
        return self._rows

    def __next__(self) -> tuple[Any, ...]:
        return next(iter(self))

    def _check_open(self) -> None:
        super()._check_open()
        self.connection._check_open()


def connect(*args: Any, autocommit: bool = False, **kwargs: Any) -> Connection:
    """Also accepts the arguments of `Client`. The first statement contacts the cluster."""
    if unknown := sorted(kwargs.keys() & {"host", "port", "database", "dbname"}):
        raise InterfaceError(f'unknown argument {unknown[0]}; use connect("HOST:7401")')
    return Connection(Client(*args, **kwargs), autocommit=autocommit)

"""A followed result: as a stream has delivered it, and as the program sees it."""

import json
import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, Generic, TypeVar

from .._diagnostic import Diagnostic
from .._mapping.results import decode_records
from .._usage import AttributeHint
from .._values import Column, decode_rows
from ..errors import DataError, Error
from .events import EVENT_BYTES_MAX, Event

_T_co = TypeVar("_T_co", covariant=True)

CURRENT_FOR_S = 15.0
ROWS_MAX = 10_000
# A result fits in one snapshot, but Python writes some numbers with more digits.
RESULT_CHARS_MAX = 2 * EVENT_BYTES_MAX


@dataclass(frozen=True, kw_only=True)
class LiveResult(AttributeHint, Generic[_T_co]):
    """A query's `rows` at `revision`, in the query's order. Later results share them, so do not modify a row.

    They include every write that was acknowledged before `confirmed_at`, a time of `time.monotonic()`. `error` is why
    the follower was not updating them when it returned this result.
    """

    _hint = "use its rows attribute"

    columns: tuple[Column, ...]
    rows: tuple[_T_co, ...]
    revision: int
    confirmed_at: float
    nodes_up: int
    nodes_total: int
    warnings: tuple[str, ...] = ()
    diagnostics: tuple[Diagnostic, ...] = field(default=(), repr=False, compare=False)
    error: Error | None = None
    _texts: tuple[str, ...] = field(default=(), repr=False, compare=False)
    _cluster: str | None = field(default=None, repr=False, compare=False)

    @property
    def age(self) -> float:
        """The seconds since `confirmed_at`."""
        return time.monotonic() - self.confirmed_at

    @property
    def is_current(self) -> bool:
        """Whether there is no `error`, and the rows were confirmed within the last 15 seconds."""
        return self.error is None and self.age <= CURRENT_FOR_S


@dataclass(frozen=True)
class Position:
    """The state after an event, from which a stream can resume. It also advances past rows that cannot be decoded."""

    cluster: str | None
    event_id: str
    revision: int
    columns: tuple[Column, ...]
    texts: tuple[str, ...]
    outcome: LiveResult[Any] | Error


def advance(previous: Position | None, event: Event, cluster: str | None, row: type | None) -> Position:
    """Raises `ValueError` if the event does not fit the previous position."""
    if event.columns is not None:
        previous = None
        columns = event.columns
    elif previous:
        columns = previous.columns
    else:
        raise ValueError("the stream did not start with a snapshot")
    texts = event.apply(previous.texts if previous else (), event.added)
    if len(texts) > ROWS_MAX or sum(map(len, texts)) > RESULT_CHARS_MAX:
        raise ValueError(f"the result exceeds {ROWS_MAX} rows or {RESULT_CHARS_MAX} characters")
    rows = _decode_changes(previous, event, row) if previous else None
    decoded = _decode(columns, texts, row) if rows is None else rows
    if isinstance(decoded, Error):
        return Position(cluster, event.id, event.revision, columns, texts, decoded)
    result = LiveResult(
        columns=columns,
        rows=decoded,
        revision=event.revision,
        confirmed_at=event.confirmed_at,
        nodes_up=event.nodes_up,
        nodes_total=event.nodes_total,
        warnings=event.warnings,
        diagnostics=event.diagnostics,
        _texts=texts,
        _cluster=cluster,
    )
    return Position(cluster, event.id, event.revision, columns, texts, result)


def _decode_changes(previous: Position, event: Event, row: type | None) -> tuple[object, ...] | None:
    """Decodes only the new rows. Returns None for an error, whose row number would not be that of the result."""
    if isinstance(previous.outcome, Error):
        return None
    added = _decode(previous.columns, event.added, row)
    return None if isinstance(added, Error) else event.apply(previous.outcome.rows, added)


def _decode(columns: Sequence[Column], texts: Sequence[str], row: type | None) -> tuple[object, ...] | Error:
    try:
        rows = decode_rows(columns, [json.loads(text) for text in texts])
        return tuple(rows if row is None else decode_records(row, [column.name for column in columns], rows))
    except Error as error:
        return without_frames(error)
    except BaseException as error:  # noqa: BLE001 - even sys.exit() in a row's constructor must fail only this result
        return DataError(f"cannot convert the rows: {error!r:.200}")


def without_frames(error: Error) -> Error:
    """A stored traceback would keep the previous position alive, and through its error all earlier ones."""
    error.__cause__ = error.__context__ = None
    return error.with_traceback(None)

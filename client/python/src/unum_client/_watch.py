"""Turns the server-sent events of `/v1/watch` into batches that continue across replicas."""

import json
import threading
from collections import Counter
from collections.abc import Generator, Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any, Self

from ._diagnostic import Diagnostic, decode_warnings
from ._interrupt import Interrupt
from ._transport import NoResponseError, error_of
from ._usage import AttributeHint
from ._values import Column, Row, decode_columns, decode_rows

SCHEMA_CHANGED = 1412


@dataclass(frozen=True)
class Batch(AttributeHint):
    """A query's unordered `rows` at a revision, and the signed row counts by which they differ from the last batch."""

    _hint = "use its rows, a list of dicts, or its changes"

    columns: list[Column]
    rows: list[Row]
    changes: list[tuple[int, Row]]
    revision: int
    warnings: list[str]
    diagnostics: list[Diagnostic] = field(default_factory=list, repr=False, compare=False)

    def __iter__(self) -> Iterator[Row]:
        return iter(self.rows)

    def __len__(self) -> int:
        return len(self.rows)

    def __getitem__(self, index: int) -> Row:
        return self.rows[index]


class Watch(Generator[Batch, None, None], AttributeHint):
    """A generator of batches, with a hint for callers who mistake it for a result."""

    _hint = "iterate over it, as in for batch in client.watch(sql): print(batch.rows), or use query for one result"

    def __init__(self, batches: Generator[Batch, None, None], interrupt: Interrupt) -> None:
        self._batches = batches
        self._interrupt = interrupt
        self._executing = threading.Lock()

    def send(self, value: None) -> Batch:
        try:
            with self._executing:
                return self._batches.send(value)
        finally:
            if self._interrupt.is_set:
                self.close()

    def throw(self, *error: Any) -> Batch:
        return self._batches.throw(*error)

    def close(self) -> None:
        """Ends the watch, also from another thread or a signal handler."""
        self._interrupt.set()
        # An executing generator cannot be closed, so `send` then does it.
        if self._executing.acquire(blocking=False):
            try:
                self._batches.close()
            finally:
                self._executing.release()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class WatchState:
    """The result that a watch holds."""

    def __init__(self) -> None:
        self.resume_token = ""
        self._columns: list[Column] = []
        self._rows: Counter[tuple[object, ...]] = Counter()

    def batches(self, lines: Iterable[bytes]) -> Iterator[Batch]:
        """Reads one stream. An incomplete last event is discarded."""
        event: dict[bytes, bytes] = {}
        for line in lines:
            if line != b"\n":
                name, _, value = line.partition(b":")
                event[name] = value.strip()
            elif b"data" in event:
                data = json.loads(event[b"data"])
                if event[b"event"] == b"error":
                    raise error_of(data)
                batch = self._apply(data, is_snapshot=event[b"event"] == b"snapshot")
                self.resume_token, event = event[b"id"].decode(), {}
                yield batch
        raise NoResponseError("the replica ended the watch")

    def _apply(self, data: dict[str, Any], *, is_snapshot: bool) -> Batch:
        changes: Counter[tuple[object, ...]] = Counter()
        if is_snapshot:
            columns = decode_columns(data["columns"])
            if self._columns not in ([], columns):
                detail = "the columns of the result changed; start a new watch"
                raise error_of({"status": 409, "code": SCHEMA_CHANGED, "detail": detail})
            self._columns = columns
            changes.subtract(self._rows)
        decode_rows(self._columns, [change["row"] for change in data["changes"]])
        for change in data["changes"]:
            changes[tuple(change["row"].values())] += change["diff"]
        self._rows += changes
        # Removals come first, so that a consumer can apply an update by key.
        listed = sorted(((count, self._row(row)) for row, count in changes.items() if count), key=lambda one: one[0])
        rows = [self._row(row) for row in self._rows.elements()]
        return Batch(list(self._columns), rows, listed, data["revision"], data["warnings"], decode_warnings(data))

    def _row(self, values: tuple[object, ...]) -> Row:
        return {column.name: value for column, value in zip(self._columns, values, strict=True)}

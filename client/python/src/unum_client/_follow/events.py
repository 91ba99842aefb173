"""Parses the server-sent events of `/v1/follow`, and applies their changes. A malformed one raises `ValueError`."""

import json
import math
import time
from collections.abc import Sequence
from dataclasses import dataclass
from io import BufferedIOBase
from itertools import islice, pairwise
from typing import Any, TypeVar

from .._diagnostic import Diagnostic, decode_warnings
from .._transport import NoResponseError, error_of
from .._values import Column, decode_columns

_T = TypeVar("_T")

# The server's limit, and room for the event's name and ID.
EVENT_BYTES_MAX = (32 << 20) + 4096
ID_BYTES_MAX = 1024

_NAMES = (b"snapshot", b"changes", b"progress", b"error")
_ENCODER = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"))


@dataclass(frozen=True, kw_only=True)
class Event:
    id: str
    # Only a snapshot has them.
    columns: tuple[Column, ...] | None
    removed_at: list[int]
    added_at: list[int]
    # The rows as JSON, which can be measured and compared, and which the program cannot modify.
    added: list[str]
    row_count: int
    revision: int
    confirmed_at: float
    nodes_up: int
    nodes_total: int
    warnings: tuple[str, ...]
    diagnostics: tuple[Diagnostic, ...]

    def apply(self, rows: tuple[_T, ...], added: Sequence[_T]) -> tuple[_T, ...]:
        """Returns the rows after this event. `added` has its new rows, in the same form as `rows`."""
        if len(rows) - len(self.removed_at) + len(added) != self.row_count:
            raise ValueError(f"the changes do not lead to {self.row_count} rows")
        if not self.removed_at and not added:
            return rows
        _check_indexes(self.removed_at, len(rows))
        _check_indexes(self.added_at, self.row_count)
        removed = set(self.removed_at)
        kept = (row for index, row in enumerate(rows) if index not in removed)
        merged: list[_T] = []
        for index, row in zip(self.added_at, added, strict=True):
            merged.extend(islice(kept, index - len(merged)))
            merged.append(row)
        return (*merged, *kept)


def _check_indexes(indexes: Sequence[int], count: int) -> None:
    if any(earlier >= later for earlier, later in pairwise((-1, *indexes, count))):
        raise ValueError(f"the indexes of the changes do not ascend within {count} rows")


def read_event(response: BufferedIOBase) -> Event:
    """Raises the problem of an `error` event. Skips comments, and the events of later releases."""
    fields: dict[bytes, bytes] = {}
    bytes_left = EVENT_BYTES_MAX
    began_at = 0.0
    while (line := response.readline(bytes_left)).endswith(b"\n"):
        bytes_left -= len(line)
        name, _, value = line.partition(b":")
        if name in (b"event", b"data", b"id"):
            # The transfer of a large event adds to its age.
            if not fields:
                began_at = time.monotonic()
            fields[name] = value.strip()
        elif line.isspace():
            if fields.get(b"event") in _NAMES:
                return _parse(fields, began_at)
            fields.clear()
    if len(line) == bytes_left:
        raise ValueError(f"an event exceeds {EVENT_BYTES_MAX} bytes")
    raise NoResponseError("the replica ended the stream")


def _parse(fields: dict[bytes, bytes], began_at: float) -> Event:
    try:
        data = json.loads(fields[b"data"])
        if fields[b"event"] == b"error":
            raise error_of(data)
        changes = data.get("changes", ())
        if any(change["diff"] not in (1, -1) for change in changes):
            raise ValueError("a change has a diff other than 1 or -1")
        return Event(
            id=_parse_id(fields[b"id"]),
            columns=tuple(decode_columns(data["columns"])) if fields[b"event"] == b"snapshot" else None,
            removed_at=[_unsigned(change, "index") for change in changes if change["diff"] < 0],
            added_at=[_unsigned(change, "index") for change in changes if change["diff"] > 0],
            added=[_ENCODER.encode(change["row"]) for change in changes if change["diff"] > 0],
            row_count=_unsigned(data, "row_count"),
            revision=_unsigned(data, "revision"),
            confirmed_at=began_at - _unsigned(data, "age_ms") / 1000,
            nodes_up=_unsigned(data, "nodes_up"),
            nodes_total=_unsigned(data, "nodes_total"),
            warnings=tuple(data["warnings"]),
            diagnostics=tuple(decode_warnings(data)),
        )
    except (KeyError, TypeError, AttributeError) as error:
        raise ValueError(f"malformed event: {error!r}") from error


def stale_snapshot(result: dict[str, Any]) -> Event:
    """Converts a result of `/v1/query`, whose age is unknown."""
    rows = result["rows"]
    return Event(
        id="",
        columns=tuple(decode_columns(result["columns"])),
        removed_at=[],
        added_at=list(range(len(rows))),
        added=[_ENCODER.encode(row) for row in rows],
        row_count=len(rows),
        revision=_unsigned(result, "revision"),
        confirmed_at=-math.inf,
        nodes_up=_unsigned(result, "nodes_up"),
        nodes_total=_unsigned(result, "nodes_total"),
        warnings=tuple(result["warnings"]),
        diagnostics=tuple(decode_warnings(result)),
    )


def _parse_id(sent: bytes) -> str:
    """An ID that is not a valid header would fail every later request."""
    text = sent.decode("ascii")
    if len(text) > ID_BYTES_MAX or not text.isprintable():
        raise ValueError(f"invalid event ID {text!r:.100}")
    return text


def _unsigned(data: dict[str, Any], name: str) -> int:
    value = data[name]
    if not isinstance(value, int) or value < 0:
        raise ValueError(f"invalid {name} {value!r:.100}")
    return value

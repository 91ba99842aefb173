"""Arranges snapshots into pushes: unchanged tables by reference, large ones in parts, and the rest at once."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from .lease import Lease, RowsNeededError
from .problems import CAUSE_BYTES_MAX
from .tables import Piece, Snapshot, to_json

PUSH_COST_MAX = 500_000
PUSH_TABLE_ROWS_MAX = 10_000
# The most that a table takes in a push beyond its schema and rows: as an entry of `refused`.
TABLE_OVERHEAD_BYTES = CAUSE_BYTES_MAX + 200


class Stored(NamedTuple):
    """The rows of a table that the catalog has."""

    digest: bytes
    revision: int


@dataclass
class Pushed:
    revision: int = 0
    # The server's reasons, by table.
    rejected: dict[str, str] = field(default_factory=dict)
    notes: list[str] = field(default_factory=list)


class Pusher:
    """Pushes under one epoch."""

    def __init__(self, lease: Lease) -> None:
        self._lease = lease
        self._stored: dict[str, Stored] = {}

    def hand_over(self, lease: Lease) -> "Pusher":
        """Returns a pusher that continues under a copy of this one's lease."""
        pusher = Pusher(lease)
        # Empty while a push is under way.
        pusher._stored = self._stored
        return pusher

    def push(
        self, node: bytes, snapshots: Mapping[str, Snapshot], stale: Mapping[str, str], *, is_urgent: bool = False
    ) -> Pushed:
        """Makes all snapshots visible at one revision. `stale` has the cause for each table without one."""
        # A push that fails may still be applied, so no reference survives it.
        stored, self._stored = self._stored, {}
        try:
            return self._push(node, snapshots, stale, stored, is_urgent=is_urgent)
        except RowsNeededError:
            return self._push(node, snapshots, stale, {}, is_urgent=is_urgent)

    def _push(
        self,
        node: bytes,
        snapshots: Mapping[str, Snapshot],
        stale: Mapping[str, str],
        stored: Mapping[str, Stored],
        *,
        is_urgent: bool,
    ) -> Pushed:
        pushed = Pushed()

        def send(tables: Sequence[bytes], unchanged: Sequence[object] = ()) -> None:
            # Each push replaces the node's list of problems, so a rejected part is repeated too.
            refused = [{"table": name, "why": f"stale: {cause}"} for name, cause in stale.items()]
            refused += [{"table": name, "why": why} for name, why in pushed.rejected.items()]
            fields = (b",".join(tables), to_json(unchanged), to_json(refused))
            accepted = self._lease.push(
                node, b'"tables":[%b],"unchanged":%b,"refused":%b' % fields, is_urgent=is_urgent
            )
            pushed.rejected |= {one["table"]: one["why"] for one in accepted["refused"] if one["table"] not in stale}
            pushed.revision = accepted["revision"]
            pushed.notes += accepted["notes"]

        overhead = sum(len(snapshot.schema) for snapshot in snapshots.values())
        room = whole_room = PUSH_COST_MAX - len(node) - overhead - TABLE_OVERHEAD_BYTES * (len(snapshots) + len(stale))
        tables, unchanged, kept, whole = [], [], {}, []
        for name, snapshot in snapshots.items():
            cost = sum(piece.cost for piece in snapshot.pieces)
            if name in stored and stored[name].digest == snapshot.digest:
                kept[name] = stored[name]
                reference = {"table": name, "revision": kept[name].revision}
                unchanged.append(reference | {"collected_at_us": snapshot.collected_at_us})
            elif cost <= room and sum(piece.rows for piece in snapshot.pieces) <= PUSH_TABLE_ROWS_MAX:
                room -= cost
                tables.append(_table(snapshot, snapshot.pieces))
                whole.append(name)
            elif last := _send_parts(name, snapshot, whole_room, send, pushed):
                tables.append(last)
        send(tables, unchanged)
        kept |= {name: Stored(snapshots[name].digest, pushed.revision) for name in whole}
        self._stored = {name: rows for name, rows in kept.items() if name not in pushed.rejected}
        return pushed


def _send_parts(
    name: str, snapshot: Snapshot, room: int, send: Callable[[Sequence[bytes]], object], pushed: Pushed
) -> bytes | None:
    """Sends all rows, and returns the empty last part that makes them visible, unless a part was rejected."""
    number = 0
    for number, pieces in enumerate(_parts(snapshot.pieces, room), 1):
        send([_table(snapshot, pieces, b',"part":%d,"more":true' % number)])
        if name in pushed.rejected:
            return None
    return _table(snapshot, [], b',"part":%d' % (number + 1))


def _parts(pieces: Sequence[Piece], room: int) -> Iterator[list[Piece]]:
    part: list[Piece] = []
    cost = rows = 0
    for piece in pieces:
        if part and (cost + piece.cost > room or rows + piece.rows > PUSH_TABLE_ROWS_MAX):
            yield part
            part, cost, rows = [], 0, 0
        part.append(piece)
        cost, rows = cost + piece.cost, rows + piece.rows
    yield part


def _table(snapshot: Snapshot, pieces: Sequence[Piece], placement: bytes = b"") -> bytes:
    fields = (snapshot.schema, snapshot.collected_at_us, placement, b",".join(piece.json for piece in pieces))
    return b'{"schema":%b,"collected_at_us":%d%b,"rows":[%b]}' % fields

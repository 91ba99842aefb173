"""The table that tells the cluster a node's keys and counters, and which process has counted them."""

import os
from collections.abc import Iterable, Mapping

from .._mapping.kinds import BOOL, TEXT
from .declaration import ROLES, Declaration
from .tables import Snapshot, Table

DECLARATIONS_TABLE = "table_declarations"

_COLUMNS = {
    "table_name": TEXT,
    "key_columns": TEXT,
    "counter_columns": TEXT,
    "is_partial": BOOL,
    "process": TEXT,
    "is_first": BOOL,
    "is_last": BOOL,
}
_ROLE_COLUMNS = {f"{role}_column": TEXT for role in ROLES}


class Process:
    """One set of counters: those of a `Node` in one OS process. It outlasts leases, and a `stop` and `start`."""

    def __init__(self) -> None:
        self.pid = os.getpid()
        self.id = os.urandom(16).hex()
        # The tables that an acknowledged push has made visible.
        self.published: set[str] = set()


class DeclarationsTable:
    def __init__(self, declarations: Mapping[str, Declaration], process: Process) -> None:
        self._declarations = declarations
        self._process = process
        has_roles = any(declaration.roles for declaration in declarations.values())
        self._columns = _COLUMNS | _ROLE_COLUMNS if has_roles else _COLUMNS

    def snapshot(self, *, is_last: bool) -> Snapshot:
        rows = [
            {
                "table_name": name,
                "key_columns": ",".join(declaration.key),
                "counter_columns": ",".join(declaration.counters),
                "is_partial": declaration.is_partial,
                "process": self._process.id,
                "is_first": name not in self._process.published,
                "is_last": is_last,
                **{f"{role}_column": column for role, column in declaration.roles.items()},
            }
            for name, declaration in self._declarations.items()
        ]
        snapshot = Table(DECLARATIONS_TABLE, lambda: rows, columns=self._columns).collect()
        assert snapshot, "a table with fixed columns always has a snapshot"
        return snapshot

    def acknowledge(self, visible: Iterable[str]) -> None:
        self._process.published.update(visible)

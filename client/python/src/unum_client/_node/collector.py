"""Calls all providers concurrently, and keeps track of each table's problem."""

import time
from collections.abc import Mapping, Sequence
from concurrent.futures import Future
from dataclasses import dataclass, field

from ..errors import Error
from .declarations_table import DECLARATIONS_TABLE, DeclarationsTable, Process
from .problems import Problems, describe, table_topic
from .pushes import Pushed
from .runner import Runner
from .tables import Snapshot, Table


@dataclass
class Collected:
    # When the collection began, by the monotonic clock.
    at: float
    snapshots: dict[str, Snapshot] = field(default_factory=dict)
    # The cause for each table whose provider failed.
    stale: dict[str, str] = field(default_factory=dict)


class Collector:
    def __init__(self, tables: Sequence[Table], timeout_s: float, problems: Problems, process: Process) -> None:
        self._runners = {table: Runner(f"unum table {table.name}") for table in tables}
        self._timeout_s, self._problems = timeout_s, problems
        declarations = {table.name: table.declaration for table in tables if table.declaration}
        self._declarations = DeclarationsTable(declarations, process) if declarations else None
        self._names = [table.name for table in tables] + ([DECLARATIONS_TABLE] if declarations else [])

    def start(self) -> None:
        """Starts the providers' threads, which `collect_last` needs."""
        for runner in self._runners.values():
            runner.start()

    def collect(self) -> Collected:
        """Waits only for the calls that it starts, so a provider that hangs delays one push."""
        collected = Collected(time.monotonic())
        calls = {
            table.name: None if runner.is_busy else runner.submit(table.collect)
            for table, runner in self._runners.items()
        }
        return self._gather(collected, calls, self._timeout_s)

    def collect_last(self, timeout_s: float) -> Collected:
        """Calls a busy provider again when it returns, because its current call may have missed the latest counts."""
        collected = Collected(time.monotonic())
        calls = {table.name: runner.submit_last(table.collect) for table, runner in self._runners.items()}
        # A provider's own limit applies to each of the two calls.
        return self._gather(collected, calls, round(min(max(timeout_s, 0), 2 * self._timeout_s), 3))

    def _gather(
        self, collected: Collected, calls: Mapping[str, Future[Snapshot | None] | None], timeout_s: float
    ) -> Collected:
        late = f"the provider has not returned within {timeout_s:g}s"
        for name, call in calls.items():
            try:
                if call is None:
                    raise TimeoutError
                error = call.exception(max(0, collected.at + timeout_s - time.monotonic()))
            except TimeoutError:
                self._stale(collected, name, late, None)
                continue
            if error:
                self._stale(collected, name, describe(error), None if isinstance(error, Error) else error)
            elif snapshot := call.result():
                collected.snapshots[name] = snapshot
        return collected

    def _stale(self, collected: Collected, table: str, cause: str, error: BaseException | None) -> None:
        collected.stale[table] = cause
        self._problems.begin(table_topic(table), cause, error)

    def snapshots(self, collected: Collected, *, is_last: bool) -> Mapping[str, Snapshot]:
        """The tables of one push. Collected rows can serve several pushes, but the declarations change in between."""
        if not self._declarations:
            return collected.snapshots
        # It comes first, because it cannot be sent in parts.
        return {DECLARATIONS_TABLE: self._declarations.snapshot(is_last=is_last)} | collected.snapshots

    def pushed(self, collected: Collected, pushed: Pushed) -> None:
        if self._declarations:
            self._declarations.acknowledge(collected.snapshots.keys() - pushed.rejected.keys())
        for name in (name for name in self._names if name not in collected.stale):
            if name in pushed.rejected:
                self._problems.begin(table_topic(name), pushed.rejected[name])
            else:
                self._problems.end(table_topic(name))
        for note in pushed.notes:
            self._problems.note(note)

    def errors(self) -> dict[str, str]:
        causes = {name: self._problems.cause(table_topic(name)) for name in self._names}
        return {name: cause for name, cause in causes.items() if cause is not None}

    def close(self) -> None:
        for runner in self._runners.values():
            runner.close()

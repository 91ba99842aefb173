"""Calls all providers concurrently, and keeps track of each table's problem."""

import time
from collections.abc import Sequence
from dataclasses import dataclass, field

from ..errors import Error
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
    def __init__(self, tables: Sequence[Table], timeout_s: float, problems: Problems) -> None:
        self._runners = {table: Runner(f"unum table {table.name}") for table in tables}
        self._timeout_s, self._problems = timeout_s, problems

    def collect(self) -> Collected:
        """Waits only for the calls that it starts, so a provider that hangs delays one push."""
        collected = Collected(time.monotonic())
        late = f"the provider has not returned within {self._timeout_s:g}s"
        calls = {
            table.name: None if runner.is_busy else runner.submit(table.collect)
            for table, runner in self._runners.items()
        }
        for name, call in calls.items():
            try:
                if call is None:
                    raise TimeoutError
                error = call.exception(max(0, collected.at + self._timeout_s - time.monotonic()))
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

    def pushed(self, collected: Collected, pushed: Pushed) -> None:
        for name in (table.name for table in self._runners if table.name not in collected.stale):
            if name in pushed.rejected:
                self._problems.begin(table_topic(name), pushed.rejected[name])
            else:
                self._problems.end(table_topic(name))
        for note in pushed.notes:
            self._problems.note(note)

    def errors(self) -> dict[str, str]:
        causes = {table.name: self._problems.cause(table_topic(table.name)) for table in self._runners}
        return {name: cause for name, cause in causes.items() if cause is not None}

    def close(self) -> None:
        for runner in self._runners.values():
            runner.close()

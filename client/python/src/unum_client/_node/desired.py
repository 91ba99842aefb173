"""Applies the messages of the settings stream, and remembers what to report."""

from collections.abc import Mapping
from concurrent.futures import Future
from typing import Any

from .columns import BOOL, TEXT
from .problems import Problems, describe
from .runner import Runner
from .setting import Setting
from .tables import Table

# The time for a setting's validator and callback together.
APPLY_TIMEOUT_S = 5.0
# Further attempts at a failed value that the cluster has not asked for.
RETRIES_MAX = 5

APPLIED, REJECTED, FAILED = "CONFIG_OUTCOME_APPLIED", "CONFIG_OUTCOME_REJECTED", "CONFIG_OUTCOME_FAILED"

_COLUMNS = dict.fromkeys(("key", "value", "type", "default_value"), TEXT) | {
    "dynamic": BOOL,
    "secret": BOOL,
    "description": TEXT,
}

Report = dict[str, Any]


def config_table(settings: Mapping[str, Setting[Any]]) -> Table:
    return Table("config", lambda: [setting._row(key) for key, setting in settings.items()], columns=_COLUMNS)


class Desired:
    def __init__(self, settings: Mapping[str, Setting[Any]], problems: Problems) -> None:
        self.unsent: dict[str, Report] = {}
        self._settings, self._problems = settings, problems
        self._runners = {key: Runner(f"unum setting {key}") for key in settings}
        # The last report for each key, and the number of retries of its change.
        self._last: dict[str, tuple[Report, int]] = {}
        self._reset: set[str] = set()
        # For each key, the value and the call that has outlasted its time.
        self._late: dict[str, tuple[str | None, Future[str | None]]] = {}

    def forget(self) -> None:
        """Starts again under a new lease. The node may have been removed, and change IDs may be another cluster's."""
        self.unsent, self._last, self._reset = {}, {}, set()

    def close(self) -> None:
        for runner in self._runners.values():
            runner.close()

    def values(self) -> list[object]:
        return [setting.get() for setting in self._settings.values()]

    def follow(self, message: Mapping[str, Any]) -> None:
        """Repeating a message only retries the values that failed."""
        entries = [*message["settled"], *message["values"]]
        listed = {entry["key"] for entry in entries}
        self._reset -= listed
        if message["complete"]:
            for key in self._settings.keys() - listed - self._reset:
                self._restore_default(key)
            self._last = {key: last for key, last in self._last.items() if key in listed}
        for entry in message["settled"]:
            self._consider(entry, is_pending=False)
        for entry in message["values"]:
            self._consider(entry, is_pending=True)

    def _restore_default(self, key: str) -> None:
        setting, runner = self._settings[key], self._runners[key]
        # A call that is still running may yet set its value.
        if runner.is_busy:
            return
        self._reset.add(key)
        self._late.pop(key, None)
        if setting.get() != setting._default:
            self._log(key, self._apply(key, None)[1])

    def _consider(self, entry: Mapping[str, Any], *, is_pending: bool) -> None:
        key = entry["key"]
        last, retries = self._last.get(key, ({}, 0))
        if is_new := last.get("change") != entry["change"]:
            last, retries = {"attempt": 0}, 0
        is_asked = is_new or (is_pending and last["attempt"] <= entry["attempts"])
        # A value that timed out is reported again once its call has returned.
        is_retry = last.get("outcome") == FAILED and retries < RETRIES_MAX and not self._runners[key].is_busy
        if not is_asked and not is_retry:
            return
        if key not in self._settings:
            outcome, error = REJECTED, "the program has no such setting"
        elif "error" in entry:
            outcome, error = REJECTED, entry["error"]
        else:
            outcome, error = self._apply(key, entry["value"])
        attempt = max(entry["attempts"], last["attempt"]) + 1
        report = {"change": entry["change"], "key": key, "outcome": outcome, "error": error, "attempt": attempt}
        self._last[key], self.unsent[key] = (report, retries if is_asked else retries + 1), report
        self._log(key, error)

    def _log(self, key: str, error: str) -> None:
        if error:
            self._problems.warn(f"cannot change setting {key}: {error}")

    def _apply(self, key: str, text: str | None) -> tuple[str, str]:
        setting = self._settings[key]
        late_text, call = self._late.pop(key, (None, None))
        if call is None or late_text != text:
            call = self._runners[key].submit(lambda: setting._apply(key, text))
        try:
            error = call.exception(APPLY_TIMEOUT_S)
        except TimeoutError:
            self._late[key] = (text, call)
            return FAILED, f"the validator or callback has not returned within {APPLY_TIMEOUT_S:g}s"
        if error:
            return FAILED, describe(error)
        reason = call.result()
        return (APPLIED, "") if reason is None else (REJECTED, reason)

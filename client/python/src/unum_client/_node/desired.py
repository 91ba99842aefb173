"""Decides which values of a file, a read or a stream's message to apply, and remembers what to report."""

from collections.abc import Mapping
from typing import Any

from .._mapping.kinds import BOOL, TEXT
from .applier import APPLIED, FAILED, REJECTED, Applier, Outcome
from .problems import Problems
from .setting import Setting
from .status import SettingsOrigin
from .tables import Table

# Further attempts at a failed value that the cluster has not asked for.
RETRIES_MAX = 5

MISSING_SECRET = "the secret of the node's type was not encrypted for this node; set it again with SET CONFIG"

_COLUMNS = dict.fromkeys(("key", "value", "type", "default_value"), TEXT) | {
    "dynamic": BOOL,
    "secret": BOOL,
    "description": TEXT,
}

Entry = Mapping[str, Any]
Report = dict[str, Any]

# The entry of a key without a desired value.
_DEFAULT: Entry = {"change": 0, "value": None}


def config_table(settings: Mapping[str, Setting[Any]]) -> Table:
    return Table("config", lambda: [setting._row(key) for key, setting in settings.items()], columns=_COLUMNS)


class Desired:
    """Any thread may read `origin` and `is_answered`, and call `errors`. The caller serializes the methods that apply values."""

    def __init__(self, settings: Mapping[str, Setting[Any]], problems: Problems) -> None:
        self.keys = list(settings)
        # Whether the cluster has given all the values that it can.
        self.is_answered = False
        self.unsent: dict[str, Report] = {}
        self._problems = problems
        self._applier = Applier(settings)
        # The last report for each key, and the number of retries of its change.
        self._last: dict[str, Report] = {}
        self._retries: dict[str, int] = {}
        self._reset: set[str] = set()
        self._last_read: dict[str, Entry] | None = None
        self._errors: dict[str, str] = {}
        self._has_file = False
        # The keys of the secrets that this node cannot read.
        self._unreadable: set[str] = set()
        # For each secret that the last read lacked, the change of the older value that stands in for it, or 0.
        self._stand_ins: dict[str, int] = {}

    @property
    def origin(self) -> SettingsOrigin:
        if self.is_answered:
            return SettingsOrigin.INCOMPLETE if self._unreadable else SettingsOrigin.CLUSTER
        return SettingsOrigin.FILE if self._has_file else SettingsOrigin.DEFAULTS

    def forget(self) -> None:
        """Starts again under a new lease. The node may have been removed, and change IDs may be another cluster's."""
        self.unsent.clear()
        self._last.clear()
        self._reset.clear()
        self._last_read = None

    def close(self) -> None:
        self._applier.close()

    def values(self) -> list[object]:
        return self._applier.values()

    def errors(self) -> dict[str, str]:
        return self._errors.copy()

    def apply_file(self, texts: Mapping[str, str]) -> None:
        """Never replaces a value from the cluster, which can answer while the file is read."""
        if self.is_answered:
            return
        unanswered = {key: text for key, text in texts.items() if key not in self._last}
        for key, outcome in self._applier.apply(unanswered).items():
            self._set_error(key, outcome.error)
        self._has_file = True

    def apply_read(self, reply: Mapping[str, Any]) -> None:
        """Reports nothing, because the lease may be another process's."""
        entries = dict.fromkeys(self.keys, _DEFAULT)
        entries |= {entry["key"]: entry for entry in reply["values"]}
        self._stand_ins = {key: entries[key]["change"] for key in reply["missing"]}
        entries |= {key: {"error": MISSING_SECRET} for key in reply["missing"]}
        if entries == self._last_read:
            return
        outcomes = self._apply(entries)
        for key, outcome in outcomes.items():
            self._set_error(key, outcome.error)
        self._unreadable = {key for key in self.keys if "error" in entries[key]}
        has_failed = any(outcome.kind == FAILED for outcome in outcomes.values())
        self._last_read = None if has_failed else entries
        self.is_answered = True

    def follow(self, message: Mapping[str, Any]) -> None:
        """Repeating a message only retries the values that failed."""
        listed = {entry["key"]: entry for entry in (*message["settled"], *message["values"])}
        pending = {entry["key"] for entry in message["values"]}
        self._reset -= listed.keys()
        entries = {}
        if message["complete"]:
            unlisted = (key for key in self.keys if key not in listed and key not in self._reset)
            # A call that is still running may yet set its value.
            entries = {key: _DEFAULT for key in unlisted if not self._applier.is_busy(key)}
            self._reset.update(entries)
        for key, entry in listed.items():
            if self._begin_attempt(entry, is_pending=key in pending):
                entries[key] = entry
        for key, outcome in self._apply(entries).items():
            is_fallback = self._is_fallback(key, entries[key])
            if outcome.kind != APPLIED or not is_fallback:
                self._set_error(key, outcome.error)
            if "error" in entries[key] and key in self.keys:
                self._unreadable.add(key)
            elif not is_fallback:
                self._unreadable.discard(key)
                self._stand_ins.pop(key, None)
            if key in listed:
                self._add_report(listed[key], outcome)
        if message["complete"]:
            self._last = {key: last for key, last in self._last.items() if key in listed}
            self.is_answered = True

    def _begin_attempt(self, entry: Entry, *, is_pending: bool) -> bool:
        """Returns whether the entry must be applied now, and counts a retry."""
        key = entry["key"]
        last = self._last.get(key)
        if last is None or last["change"] != entry["change"]:
            self._retries[key] = 0
            return True
        if is_pending and last["attempt"] <= entry["attempts"]:
            return True
        # A value that timed out is reported again once its call has returned.
        if last["outcome"] == FAILED and self._retries[key] < RETRIES_MAX and not self._applier.is_busy(key):
            self._retries[key] += 1
            return True
        return False

    def _apply(self, entries: Mapping[str, Entry]) -> dict[str, Outcome]:
        texts = {key: entry["value"] for key, entry in entries.items() if "error" not in entry}
        unreadable = {key: Outcome(REJECTED, entry["error"]) for key, entry in entries.items() if "error" in entry}
        return self._applier.apply(texts) | unreadable

    def _is_fallback(self, key: str, entry: Entry) -> bool:
        """Whether the entry only stands in for a missing secret or a rejected value, whose error therefore stays."""
        if key in self._stand_ins and entry["change"] <= self._stand_ins[key]:
            return True
        last = self._last.get(key)
        return last is not None and last["outcome"] == REJECTED and entry["change"] < last["change"]

    def _add_report(self, entry: Entry, outcome: Outcome) -> None:
        key = entry["key"]
        attempts = entry["attempts"]
        last = self._last.get(key)
        if last and last["change"] == entry["change"]:
            attempts = max(attempts, last["attempt"])
        self._last[key] = self.unsent[key] = {
            "change": entry["change"],
            "key": key,
            "outcome": outcome.kind,
            "error": outcome.error,
            "attempt": attempts + 1,
        }

    def _set_error(self, key: str, error: str) -> None:
        if not error:
            self._errors.pop(key, None)
        elif error != self._errors.get(key):
            self._errors[key] = error
            self._problems.warn(f"cannot change setting {key}: {error}")

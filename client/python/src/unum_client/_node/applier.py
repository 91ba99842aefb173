"""Applies a set of values, with a time limit for each validator and callback."""

from collections.abc import Mapping
from concurrent.futures import Future
from typing import Any, NamedTuple

from .problems import describe
from .runner import Runner
from .setting import Setting

# The time for a setting's validator and callback together.
APPLY_TIMEOUT_S = 5.0

APPLIED = "CONFIG_OUTCOME_APPLIED"
REJECTED = "CONFIG_OUTCOME_REJECTED"
FAILED = "CONFIG_OUTCOME_FAILED"


class Outcome(NamedTuple):
    kind: str
    error: str = ""


class Applier:
    def __init__(self, settings: Mapping[str, Setting[Any]]) -> None:
        self._settings = settings
        self._runners = {key: Runner(f"unum setting {key}") for key in settings}
        # For each key, the value and the call that has outlasted its time.
        self._late: dict[str, tuple[str | None, Future[str | None]]] = {}

    def close(self) -> None:
        for runner in self._runners.values():
            runner.close()

    def is_busy(self, key: str) -> bool:
        return self._runners[key].is_busy

    def values(self) -> list[object]:
        return [setting.get() for setting in self._settings.values()]

    def apply(self, texts: Mapping[str, str | None]) -> dict[str, Outcome]:
        """Returns each key's final outcome. None stands for the default.

        A validator may read other settings, so rejected values are tried again for as long as another one changes.
        """
        outcomes = {}
        remaining = list(texts)
        while remaining:
            before = self.values()
            for key in remaining:
                outcomes[key] = self._apply_one(key, texts[key])
            if self.values() == before:
                break
            remaining = [key for key in remaining if outcomes[key].kind == REJECTED]
        return outcomes

    def _apply_one(self, key: str, text: str | None) -> Outcome:
        setting = self._settings.get(key)
        if setting is None:
            return Outcome(REJECTED, "the program has no such setting")
        late_text, call = self._late.pop(key, (None, None))
        # Most settings keep their default, and never need a thread.
        if text is None and not self.is_busy(key) and setting.get() == setting._default:
            return Outcome(APPLIED)
        late = Outcome(FAILED, f"the validator or callback has not returned within {APPLY_TIMEOUT_S:g}s")
        if call is None or late_text != text:
            if self.is_busy(key):
                return late
            call = self._runners[key].submit(lambda: setting._apply(key, text))
        try:
            error = call.exception(APPLY_TIMEOUT_S)
        except TimeoutError:
            self._late[key] = (text, call)
            return late
        if error:
            return Outcome(FAILED, describe(error))
        reason = call.result()
        return Outcome(APPLIED) if reason is None else Outcome(REJECTED, reason)

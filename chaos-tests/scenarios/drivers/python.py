"""The driver of the Python SDK. ../README.md defines its protocol."""

import json
import logging
import sys
import threading
from dataclasses import asdict, dataclass
from datetime import timedelta
from typing import Any

from unum_client import Error, Follower, Histogram, LiveResult, Node, OperationalError, Setting

Json = dict[str, Any]


@dataclass
class Row:
    route: str
    requests: int
    errors: int
    seconds: float


@dataclass
class ResultRow:
    route: str
    requests: int


class Hook:
    """A provider or a callback: its behavior, and the arguments of its calls."""

    def __init__(self, behavior: str) -> None:
        self.calls: list[object] = []
        self._behavior = behavior
        self._changed = threading.Condition()

    def set_behavior(self, behavior: str) -> None:
        with self._changed:
            self._behavior = behavior
            self._changed.notify_all()

    def enter(self, argument: object = None) -> None:
        with self._changed:
            self.calls.append(argument)
            self._changed.wait_for(lambda: self._behavior != "hang")
            if self._behavior == "fail":
                raise RuntimeError("told to fail")


class Driver:
    """Each public method is a command."""

    _node: Node
    _follower: Follower[ResultRow]
    _last_awaited: LiveResult[ResultRow]

    def __init__(self) -> None:
        self._hooks: dict[str, Hook] = {}
        self._rows: dict[str, list[Row]] = {}
        self._histograms: dict[str, tuple[Histogram, list[str]]] = {}
        self._settings: dict[str, Setting[Any]] = {}

    def start(self, tables: list[Json], histograms: list[Json], settings: list[Json], **options: Any) -> None:
        self._node = Node(**_given(options))
        for table in tables:
            self._add_table(**table)
        for histogram in histograms:
            self._add_histogram(**histogram)
        for setting in settings:
            self._add_setting(setting)
        self._node.start()

    def _add_table(self, name: str, rows: list[Json], behavior: str, **declaration: Any) -> None:
        hook = self._hooks[name] = Hook(behavior)
        self.set_rows(name, rows)

        def provide() -> list[Row]:
            hook.enter()
            return self._rows[name]

        self._node.table(name, provide, row=Row, **declaration)

    def _add_histogram(self, name: str, labels: list[str], bounds: list[str] | None) -> None:
        options = _given({"bounds": None if bounds is None else [float(bound) for bound in bounds]})
        self._histograms[name] = self._node.histogram(name, labels=labels, **options), labels

    def _add_setting(self, spec: Json) -> None:
        def validate(value: Any) -> bool:
            is_above = spec["not_above"] and value > self._settings[spec["not_above"]].get()
            is_below = spec["not_below"] and value < self._settings[spec["not_below"]].get()
            if is_above or is_below or _to_json(value) in spec["rejects"]:
                raise ValueError(f"{json.dumps(_to_json(value))} is not allowed")
            return True

        key = spec["key"]
        hook = self._hooks[key] = Hook(spec["behavior"])
        self._settings[key] = Setting(
            timedelta(seconds=spec["default"]) if spec["type"] == "duration" else spec["default"],
            choices=spec["choices"] or None,
            validate=validate,
            on_change=lambda value: hook.enter(_to_json(value)),
            description=spec["description"],
            secret=spec["secret"],
        )
        self._node.setting(key, self._settings[key])

    def stop(self) -> None:
        self._node.stop()

    def push_now(self) -> int:
        return self._node.push_now(timeout=3)

    def status(self) -> Json:
        status = self._node.status()
        return asdict(status) | {"is_publishing": status.is_publishing, "settings_origin": status.settings_origin.value}

    def set_rows(self, table: str, rows: list[Json]) -> None:
        self._rows[table] = [Row(**row) for row in rows]

    def set_behavior(self, name: str, behavior: str) -> None:
        self._hooks[name].set_behavior(behavior)

    def calls(self, name: str) -> int:
        return len(self._hooks[name].calls)

    def observe(self, histogram: str, observations: list[Json]) -> None:
        target, names = self._histograms[histogram]
        for observation in observations:
            target.observe(float(observation["value"]), **dict(zip(names, observation["labels"], strict=True)))

    def settings(self) -> Json:
        return {key: _to_json(setting.get()) for key, setting in self._settings.items()}

    def changes(self, key: str) -> list[object]:
        return self._hooks[key].calls.copy()

    def wait_for_settings(self, timeout: float) -> str:
        return self._node.wait_for_settings(timeout).value

    def query(self, sql: str, parameters: list[str]) -> Json:
        result = self._node.query(sql, parameters)
        rows = [asdict(row) for row in result.decode(ResultRow)]
        return {"rows": rows, "revision": result.revision, "is_current": True}

    def follow(self, sql: str, parameters: list[str]) -> None:
        self._follower = self._node.follow(sql, parameters, row=ResultRow)

    def follower(self) -> Json:
        result = self._follower.get()
        error = self._follower.error
        return {"result": _describe(result) if result else None, "error": str(error) if error else None}

    def wait(self, until: str, revision: int, timeout: float) -> Json:
        waits = {
            "result": lambda: self._follower.wait_for_result(timeout),
            "change": lambda: self._follower.wait_for_change(self._last_awaited, timeout),
            "revision": lambda: self._follower.wait_for_revision(revision, timeout),
            "empty": lambda: self._follower.wait_until_empty(revision, timeout),
        }
        result = waits[until]()
        if result is None:
            raise OperationalError("the wait has timed out")
        self._last_awaited = result
        return _describe(result)

    def unfollow(self) -> None:
        self._follower.close()


def _given(options: Json) -> Json:
    return {name: value for name, value in options.items() if value is not None}


def _to_json(value: object) -> object:
    return value.total_seconds() if isinstance(value, timedelta) else value


def _describe(result: LiveResult[ResultRow]) -> Json:
    return {"rows": [asdict(row) for row in result.rows], "revision": result.revision, "is_current": result.is_current}


def main() -> None:
    """The interpreter's exit stops the node."""
    logging.basicConfig(level=logging.WARNING)
    driver = Driver()
    for line in sys.stdin:
        fields = json.loads(line)
        command = getattr(driver, fields.pop("command"))
        try:
            reply = {"ok": command(**fields)}
        except Error as error:
            reply = {"error": str(error)}
        print(json.dumps(reply), flush=True)


if __name__ == "__main__":
    main()

"""The parts of a `start` command. Each function fills in the fields that a scenario leaves out."""

from collections.abc import Sequence
from typing import Any

Json = dict[str, Any]

_SETTING_TYPES = {bool: "boolean", int: "integer", float: "number", str: "text"}


def row(route: str = "/", requests: int = 0, errors: int = 0, seconds: float = 0.0) -> Json:
    return {"route": route, "requests": requests, "errors": errors, "seconds": seconds}


def table(*rows: Json, **fields: object) -> Json:
    defaults = {"name": "http", "rows": rows, "behavior": "return", "key": [], "counters": [], "partial": False}
    return with_fields(defaults | dict.fromkeys(["requests", "failures", "seconds"]), fields)


def counter_table(*rows: Json, **fields: object) -> Json:
    return table(*rows, key=["route"], counters=["requests"], **fields)


def histogram(labels: Sequence[str] = (), bounds: Sequence[float] | None = None) -> Json:
    return {"name": "latency", "labels": labels, "bounds": None if bounds is None else list(map(str, bounds))}


def setting(key: str, default: bool | float | str, **fields: object) -> Json:
    defaults: Json = {"key": key, "type": _SETTING_TYPES[type(default)], "default": default, "choices": []}
    defaults |= {"secret": False, "description": "", "behavior": "return"}
    return with_fields(defaults | {"rejects": [], "not_above": None, "not_below": None}, fields)


def with_fields(defaults: Json, fields: Json) -> Json:
    assert fields.keys() <= defaults.keys(), f"the protocol lacks {fields.keys() - defaults.keys()}"
    return defaults | fields

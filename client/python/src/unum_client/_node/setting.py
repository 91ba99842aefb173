"""The public `Setting`, and the text form of its values."""

import inspect
import logging
import math
import os
import re
from collections.abc import Callable, Iterable
from datetime import timedelta
from enum import Enum
from typing import Any, Generic, TypeVar

from .._mapping.kinds import enum_text
from .._mapping.models import MASK
from ..errors import ProgrammingError
from .masking import looks_secret
from .problems import describe

_LOG = logging.getLogger("unum_client")

_T = TypeVar("_T")

VALUE_BYTES_MAX = 4096

_BOOLEANS = dict.fromkeys(("true", "on", "yes", "1"), True) | dict.fromkeys(("false", "off", "no", "0"), False)
_UNITS_US = {"d": 86_400_000_000, "h": 3_600_000_000, "m": 60_000_000, "s": 1_000_000, "ms": 1000, "us": 1, "µs": 1}
_DURATION_PART = r"([0-9]+\.?[0-9]*|\.[0-9]+)\s*(ms|us|µs|[dhms])\s*"

# The number of forks that led to this process. Comparing it is cheaper than asking for the process ID.
_fork_depth = 0


def _after_fork() -> None:
    global _fork_depth
    _fork_depth += 1


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)


class CoroutineError(ProgrammingError):
    """A validator or callback returned a coroutine, which nothing would await."""


def _call(name: str, function: Callable[[_T], object], value: _T) -> object:
    result = function(value)
    # A task or a future is already scheduled, so it is a valid result.
    if inspect.iscoroutine(result):
        result.close()
        remedy = "call asyncio.run_coroutine_threadsafe(coroutine, loop).result() in it"
        raise CoroutineError(f"{name} returned a coroutine, which would never run; {remedy}")
    return result


def _parse_boolean(text: str) -> bool:
    if text.lower() not in _BOOLEANS:
        raise ValueError("expected true or false")
    return _BOOLEANS[text.lower()]


def _parse_number(text: str) -> float:
    if not math.isfinite(number := float(text)):
        raise ValueError("expected a finite number")
    return number


def _parse_duration(text: str) -> timedelta:
    if not re.fullmatch(rf"\s*(?>{_DURATION_PART})+", text):
        raise ValueError("expected a duration such as 500ms, 10s or 1h30m")
    # Each part is truncated as on the server, which compares the published value with the requested one.
    parts = (int(float(number) * _UNITS_US[unit]) for number, unit in re.findall(_DURATION_PART, text))
    return timedelta(microseconds=sum(parts))


def _format(value: object) -> str:
    if isinstance(value, Enum):
        return enum_text(value)
    if isinstance(value, timedelta):
        us = value // timedelta(microseconds=1)
        return next(f"{us // size}{unit}" for unit, size in _UNITS_US.items() if us % size == 0) if us else "0s"
    return str(value).lower() if isinstance(value, bool) else str(value)


_TYPES: dict[type, tuple[str, Callable[[str], Any]]] = {
    bool: ("boolean", _parse_boolean),
    int: ("integer", int),
    float: ("number", _parse_number),
    str: ("text", str),
    timedelta: ("duration", _parse_duration),
}


class Setting(Generic[_T]):
    """A value that `SET CONFIG` changes. Its default is a bool, int, float, str, timedelta or enum member.

    A value other than the default is rejected unless it is among `choices` and `validate` returns true for it. It then
    takes effect, and `on_change` is called with it; if that raises, the old value returns. Both run on a background
    thread.
    """

    def __init__(
        self,
        default: _T,
        *,
        choices: Iterable[_T] | None = None,
        validate: Callable[[_T], object] | None = None,
        on_change: Callable[[_T], object] | None = None,
        description: str = "",
        secret: bool = False,
    ) -> None:
        for function in (validate, on_change):
            if function is not None and (not callable(function) or inspect.iscoroutinefunction(function)):
                raise ProgrammingError(f"validate and on_change must be synchronous functions, not {function!r}")
        if not isinstance(description, str):
            raise ProgrammingError(f"the description is a {type(description).__name__}; pass a str")
        if not isinstance(default, Enum) and type(default) not in _TYPES:
            remedy = "pass a bool, int, float, str, timedelta or enum member"
            raise ProgrammingError(f"the default of a setting is a {type(default).__name__}; {remedy}")
        if choices is not None or isinstance(default, Enum):
            members: Any = type(default) if choices is None else choices
            self._type, self._parse = _enumeration(default, list(members))
        else:
            self._type, self._parse = _TYPES[type(default)]
        try:
            self._parse(_format(default))
        except ValueError as error:
            raise ProgrammingError(f"invalid default of a setting: {error}") from None
        if len(_format(default).encode(errors="replace")) > VALUE_BYTES_MAX:
            raise ProgrammingError(f"the default of a setting exceeds the limit of {VALUE_BYTES_MAX} bytes")
        self._value = self._default = default
        self._validate, self._on_change = validate, on_change
        self._description, self._secret = description, secret
        self._key: str | None = None
        self._fork_depth = _fork_depth

    def get(self) -> _T:
        """Returns the current value. It takes no lock, so call it wherever the value is needed."""
        if self._fork_depth != _fork_depth:
            self._warn_of_fork()
        return self._value

    def _attach(self, key: str) -> None:
        """Records that a node of this process has the setting."""
        self._key = key
        self._fork_depth = _fork_depth

    def _warn_of_fork(self) -> None:
        # First, because a logging filter may read this setting.
        self._fork_depth = _fork_depth
        if self._key is not None:
            _LOG.warning(
                "setting %s is read in forked process %d, where SET CONFIG does not reach it; "
                "pass workers=True to its node, and call start() after the fork",
                self._key,
                os.getpid(),
            )

    def _text_unless_default(self) -> str | None:
        value = self._value
        return None if value == self._default else _format(value)

    def _is_secret(self, key: str, text: str) -> bool:
        return self._secret or (self._type == "text" and looks_secret(key, text))

    def _row(self, key: str) -> dict[str, object]:
        """This setting's row of the table `config`."""
        value, default = _format(self._value), _format(self._default)
        is_secret = self._is_secret(key, value)
        return {
            "key": key,
            "value": MASK if is_secret else value,
            "type": self._type,
            "default_value": MASK if self._is_secret(key, default) else default,
            "dynamic": True,
            "secret": is_secret,
            "description": self._description,
        }

    def _apply(self, key: str, text: str | None) -> str | None:
        """Sets a value, or for None the default. Returns the reason if it is rejected."""
        old = self._value
        try:
            new = self._default if text is None else self._parse(text)
            if new == old:
                return None
            # A rollback to the default must always succeed.
            if new != self._default and self._validate and not (verdict := _call("validate", self._validate, new)):
                return f"the program's validator returned {None if verdict is None else False}"
            self._value = new
            if self._on_change:
                _call("on_change", self._on_change, new)
        except CoroutineError as error:
            self._value = old
            return str(error)
        except BaseException as error:  # noqa: BLE001 - even sys.exit() only rejects the value
            self._value = old
            if any(self._is_secret(key, known) for known in (text or "", _format(old))):
                return f"{type(error).__name__}; its message is omitted because it may quote a secret"
            return describe(error)
        return None


def _enumeration(default: object, choices: list[object]) -> tuple[str, Callable[[str], Any]]:
    names = [_format(choice) for choice in choices]
    by_name = {name.lower(): choice for name, choice in zip(names, choices, strict=True)}
    if any(type(choice) is not type(default) for choice in choices):
        raise ProgrammingError(f"the choices {names} must have the type of the default, {type(default).__name__}")
    if len(by_name) < len(names) or any(not name or name != name.strip() or "," in name for name in names):
        remedy = "use names that differ in more than case, without commas or surrounding spaces"
        raise ProgrammingError(f"invalid choices {names}; {remedy}")

    def parse(text: str) -> object:
        if text.lower() not in by_name:
            raise ValueError(f"expected one of {', '.join(names)}")
        return by_name[text.lower()]

    return f"enum({','.join(names)})", parse

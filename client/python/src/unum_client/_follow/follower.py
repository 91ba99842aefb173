"""The public `Follower`."""

import math
import weakref
from datetime import timedelta
from typing import Generic, NoReturn, Self, TypeVar

from .._mapping.records import check_record
from .._usage import AttributeHint
from ..errors import Error, InterfaceError
from .result import LiveResult
from .stream import Request
from .subscription import Subscription

_T_co = TypeVar("_T_co", covariant=True)


class Follower(AttributeHint, Generic[_T_co]):
    """The latest result of a query, from `Client.follow` or `Node.follow`. Threads and forked children can share it.

    After any failure it keeps its rows, sets `error` and retries, until it is closed or garbage collected.
    A wait returns None after `timeout`, in seconds or as a `timedelta`. Closing ends it with `InterfaceError`.
    """

    _hint = "get() returns the latest result, which has the rows, or None before the first"

    def __init__(self, request: Request) -> None:
        if request.row is not None:
            check_record(request.row)
        self._subscription = Subscription(request)
        # The program's exit handlers may still use the follower.
        weakref.finalize(self, self._subscription.close).atexit = False
        self._subscription.ensure_started()

    def get(self) -> LiveResult[_T_co] | None:
        """Returns the latest result without blocking, or None before the first. An empty result is true."""
        self._subscription.ensure_started()
        return self._subscription.result

    @property
    def error(self) -> Error | None:
        """Why the result is not being updated, or why there is none yet."""
        self._subscription.ensure_started()
        return self._subscription.error

    def wait_for_result(self, timeout: float | timedelta) -> LiveResult[_T_co] | None:
        """Waits until there is a result, current or not."""
        return self.wait_for_change(None, timeout)

    def wait_for_change(
        self, previous: LiveResult[object] | None, timeout: float | timedelta
    ) -> LiveResult[_T_co] | None:
        """Waits until the query's rows, their order or their columns differ from those of `previous`."""
        if not isinstance(previous, LiveResult | None):
            raise InterfaceError(f"previous is a {type(previous).__name__}; pass a result of this follower, or None")

        def differs(result: LiveResult[object]) -> bool:
            return previous is None or result.columns != previous.columns or result._texts != previous._texts

        return self._subscription.wait(differs, _seconds(timeout))

    def wait_for_revision(self, revision: int, timeout: float | timedelta) -> LiveResult[_T_co] | None:
        """Waits until the result includes the write at `revision`, whether or not that write changed it."""
        return self._subscription.wait_for_revision(_revision(revision), _seconds(timeout))

    def wait_until_empty(self, revision: int, timeout: float | timedelta) -> LiveResult[_T_co] | None:
        """Waits for a current result without rows that includes the write at `revision`.

        A stopping process can thus wait until no proxy lists it. After a timeout, `get` has the rows that remain.
        """
        return self._subscription.wait_until_empty(_revision(revision), _seconds(timeout))

    def close(self) -> None:
        """Stops following, from any thread and without blocking. `get` then returns the last rows, with an error."""
        self._subscription.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __reduce__(self) -> NoReturn:
        raise TypeError("a follower cannot be pickled or copied; call follow in each process")


def _revision(revision: int) -> int:
    if not isinstance(revision, int):
        raise InterfaceError(f"invalid revision {revision!r:.100}; pass node.push_now(), or a push's revision")
    return revision


def _seconds(timeout: float | timedelta) -> float:
    seconds = timeout.total_seconds() if isinstance(timeout, timedelta) else timeout
    if not isinstance(seconds, int | float) or math.isnan(seconds):
        raise InterfaceError(f"invalid timeout {timeout!r}; pass a number of seconds, or math.inf")
    return seconds

"""Runs the program's code on a thread of its own, so that a call that hangs holds up nothing else."""

import queue
import threading
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any, TypeVar

_T = TypeVar("_T")


class Runner:
    """One call at a time, on a daemon thread that starts with the first. An executor's thread would delay the exit."""

    def __init__(self, name: str) -> None:
        self.is_busy = False
        self._name = name
        self._calls: queue.Queue[tuple[Callable[[], object], Future[Any]] | None] = queue.Queue()
        self._has_thread = False

    def start(self) -> None:
        """Starts the thread, unless it runs."""
        if not self._has_thread:
            threading.Thread(target=self._run, name=self._name, daemon=True).start()
            self._has_thread = True

    def submit(self, function: Callable[[], _T]) -> Future[_T]:
        """Starts a call. Its future fails at once if the previous call has not returned."""
        future: Future[_T] = Future()
        try:
            if self.is_busy:
                raise TimeoutError("the previous call has not returned")
            self.start()
        except (TimeoutError, RuntimeError) as error:
            future.set_exception(error)
        else:
            self.is_busy = True
            self._calls.put((function, future))
        return future

    def submit_last(self, function: Callable[[], _T]) -> Future[_T]:
        """Queues a call behind the current one. The thread must have been started."""
        future: Future[_T] = Future()
        self._calls.put((function, future))
        return future

    def close(self) -> None:
        """Ends the thread after the current call."""
        self._calls.put(None)

    def _run(self) -> None:
        while self._run_next():
            pass

    def _run_next(self) -> bool:
        """A function of its own, so that the idle thread keeps no result alive."""
        call = self._calls.get()
        if call is None:
            return False
        function, future = call
        try:
            result = function()
        except BaseException as error:  # noqa: BLE001 - even sys.exit() must fail only this call
            self.is_busy = False
            future.set_exception(error)
        else:
            self.is_busy = False
            future.set_result(result)
        return True

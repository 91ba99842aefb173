"""Notices a blocked event loop. The node's own threads would go on pushing for a process that serves nothing."""

import threading
from collections.abc import Callable
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from asyncio import AbstractEventLoop

PROBE_PAUSE_S = 0.5


class LoopWatchdog:
    """Calls `on_change` with True when the loop has run no callback for `timeout_s`, and with False when it does."""

    def __init__(self, loop: "AbstractEventLoop", timeout_s: float, on_change: Callable[[bool], object]) -> None:
        self._loop = loop
        self._timeout_s = timeout_s
        self._on_change = on_change
        self._closed = threading.Event()

    def start(self) -> None:
        threading.Thread(target=self._run, name="unum loop watchdog", daemon=True).start()

    def close(self) -> None:
        self._closed.set()

    def _run(self) -> None:
        while not self._closed.is_set():
            answered = threading.Event()
            try:
                self._loop.call_soon_threadsafe(answered.set)
            except RuntimeError:
                # The loop is closed.
                return

            if not answered.wait(self._timeout_s):
                self._on_change(True)
                while not answered.wait(PROBE_PAUSE_S):
                    if self._closed.is_set():
                        return
                self._on_change(False)
            self._closed.wait(PROBE_PAUSE_S)

"""Holds SIGTERM back from a server, which closes its port on that signal, until its clients have been told."""

import os
import signal
import threading
import time
from collections.abc import Callable
from types import FrameType

# Python misses a signal that arrives just before the main thread blocks, so it is sent again after this time.
RESEND_PAUSE_S = 0.5


class DelayedSigterm:
    """A signal handler that calls `withdraw` on another thread, and invokes the previous handler when it returns."""

    def __init__(self, withdraw: Callable[[], None]) -> None:
        self._withdraw = withdraw
        self._previous = signal.getsignal(signal.SIGTERM)
        self._pid = os.getpid()
        self._has_received = self._has_drained = self._has_passed_on = False
        self._received = threading.Event()

    def install(self) -> None:
        """Does nothing where Python cannot set a handler, or could not pass the signal on."""
        if os.name != "posix" or threading.current_thread() is not threading.main_thread():
            return
        if self._previous in (None, signal.SIG_IGN):
            return

        # Started now, because starting a thread blocks, which gevent forbids in a signal handler.
        threading.Thread(target=self._drain, name="unum drain", daemon=True).start()
        signal.signal(signal.SIGTERM, self)
        # Setting a handler resets this flag, with which gunicorn protects a request's system calls.
        if str(getattr(self._previous, "__module__", "")).startswith("gunicorn."):
            signal.siginterrupt(signal.SIGTERM, False)

    def __call__(self, number: int, frame: FrameType | None) -> None:
        # A forked child has the handler, but not the thread.
        if self._has_drained or os.getpid() != self._pid:
            self._pass_on(number, frame)
        elif not self._has_received:
            # A worker can get the signal from both systemd and its master, so a repetition does not end the drain.
            self._has_received = True
            self._received.set()

    def _pass_on(self, number: int, frame: FrameType | None) -> None:
        self._has_passed_on = True
        if callable(self._previous):
            self._previous(number, frame)
        else:
            signal.signal(number, signal.SIG_DFL)
            signal.raise_signal(number)

    def _drain(self) -> None:
        self._received.wait()
        try:
            self._withdraw()
        finally:
            self._has_drained = True
            self._signal_main_thread()

    def _signal_main_thread(self) -> None:
        """Only a real signal wakes it from its system call."""
        os.kill(self._pid, signal.SIGTERM)
        time.sleep(RESEND_PAUSE_S)
        if not self._has_passed_on:
            os.kill(self._pid, signal.SIGTERM)

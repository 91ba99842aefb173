"""Decides whether, where and when a failed request is sent again."""

import time

from . import errors
from ._backoff import Backoff
from ._transport import NoResponseError, NotConnectedError, Transport

# The longest pause of a call that somebody waits for.
INTERACTIVE_PAUSE_MAX_S = 1.0
# Out of memory, and timeout. The statement may be at fault, so each replica gets one attempt.
COSTLY_CODES = (1041, 3024)
# The errors of a WAIT. They report on a committed change, even if an earlier attempt had no response.
WAIT_CODES = ("change_failed", "change_pending")


def is_overload(error: errors.Error) -> bool:
    return error.status == 429 or (error.status == 503 and error._delay_s > 1)


class Attempts:
    """The retry state of one call. A call in the background continues the `backoff` of earlier ones.

    Unless the call `reconnects`, it fails once every endpoint has refused its first connection.
    """

    def __init__(
        self,
        transport: Transport,
        retry_for: float,
        *,
        writes: bool,
        reconnects: bool = False,
        backoff: Backoff | None = None,
    ) -> None:
        self.replica = transport.preferred
        self.may_have_written = False
        self._transport, self._writes, self._reconnects = transport, writes, reconnects
        self._backoff, self._is_interactive = backoff or Backoff(INTERACTIVE_PAUSE_MAX_S), backoff is None
        # The current round: its start, its number of attempts, and the longest delay that they were given.
        self._began, self._tried, self._delay_s = time.monotonic(), 0, 0.0
        self._deadline = self._began + retry_for
        self._count = self._hopeless = self._costly = 0
        # The errors since the last attempt that may have reached the pinned cluster.
        self._missed: list[errors.Error] = []

    def failed(self, error: errors.Error) -> None:
        """Waits until the next attempt is due, or raises the call's error."""
        time.sleep(self.record(error))

    def record(self, error: errors.Error) -> float:
        """Returns the pause before the next attempt, or raises the call's error."""
        if error.diagnostic and error.diagnostic.code in WAIT_CODES:
            raise error
        replicas = len(self._transport.addresses)
        is_ambiguous = isinstance(error, NoResponseError) or error.status == 504
        self.may_have_written |= self._writes and is_ambiguous
        self._count += 1
        self._hopeless += isinstance(error, NotConnectedError) and not (error._may_pass and self._reconnects)
        self._costly += error.code in COSTLY_CODES
        # After 412, a push retries with a newer revision, which is safe only if no attempt can have been applied.
        should_retry = error.status == 412 and not self.may_have_written
        has_missed = isinstance(error, NotConnectedError | errors.OtherClusterError)
        self._missed = [*self._missed, error][-replicas:] if has_missed else []
        is_transient = is_ambiguous or has_missed or error.status in (408, 429, 503)
        self._tried, self._delay_s = self._tried + 1, max(self._delay_s, error._delay_s)
        is_round_over = self._tried == replicas or not is_transient
        if is_transient:
            pauses = is_overload(error) and not self._is_interactive
            is_round_over |= pauses
            if not pauses or self._backoff.leaves_overloaded_replica():
                self.replica = self._transport.preferred = (self.replica + 1) % replicas
            is_hopeless = self._hopeless == self._count == replicas
            should_retry = not is_hopeless and self._costly < replicas and time.monotonic() < self._deadline
            # Retrying cannot help when only replicas of another cluster respond.
            others = [missed for missed in self._missed if isinstance(missed, errors.OtherClusterError)]
            if others and len(self._missed) == replicas:
                error, should_retry = others[-1], False
        elif self._count > 1:
            should_retry &= time.monotonic() < self._deadline
        pause_s = 0.0
        if is_round_over or not should_retry:
            has_delay, pause_s = self._delay_s > 0, self._end_round()
            # A delay that outlasts the call leaves nothing to wait for.
            should_retry &= not has_delay or self._backoff.allowed_at < self._deadline
        if not should_retry:
            if self.may_have_written:
                why = f"the request may have been applied, so query its effect before repeating it; last error: {error}"
                raise errors.OutcomeUnknownError(why) from error
            raise error
        return pause_s

    def _end_round(self) -> float:
        now = time.monotonic()
        self._backoff.fail(self._began, now, self._delay_s)
        self._began, self._tried, self._delay_s = self._backoff.retry_at, 0, 0.0
        return self._backoff.retry_at - now

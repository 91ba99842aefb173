"""The pauses between a follower's failed streams. Unlike a call, a follower retries every error, without a deadline."""

from typing import NamedTuple

from .._backoff import JITTER
from .._transport import NotConnectedError
from ..errors import Error, OtherClusterError

# A replica that fails ends all its streams at once, so even the first retry is spread out.
FIRST_PAUSE_MAX_S = 0.4
PAUSE_MAX_S = 5.0


class Retry(NamedTuple):
    pause_s: float
    found_only_other_cluster: bool = False


class Retries:
    """Consecutive failures, each on the next endpoint."""

    def __init__(self, endpoint_count: int) -> None:
        self._endpoint_count = endpoint_count
        self._pause_max_s = FIRST_PAUSE_MAX_S
        self._missed: list[Error] = []

    def record(self, error: Error) -> Retry:
        found_only_other_cluster = False
        # These attempts cost the cluster nothing, so a dead endpoint need not delay the next one.
        if isinstance(error, NotConnectedError | OtherClusterError):
            self._missed.append(error)
            if len(self._missed) < self._endpoint_count:
                return Retry(0)
            found_only_other_cluster = any(isinstance(missed, OtherClusterError) for missed in self._missed)
        self._missed.clear()
        # The jitter takes off up to half, which must leave the replica's delay.
        pause_max_s = min(max(self._pause_max_s, 2 * error._delay_s), PAUSE_MAX_S)
        self._pause_max_s = 2 * pause_max_s
        return Retry(pause_max_s * JITTER.uniform(0.5, 1), found_only_other_cluster)

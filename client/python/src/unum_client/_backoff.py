"""The pauses between rounds of failed attempts, as docs/reference/PROTOCOL.md specifies them."""

import random

# How long after the first failure the pauses stay short. It outlasts a leader election.
QUICK_PERIOD_S = 1.0
QUICK_PAUSE_MIN_S, QUICK_PAUSE_MAX_S = 0.02, 0.32
# Bounds both a backoff's limit and the delay that a replica can demand.
PAUSE_MAX_S = 60.0
# The other replicas are usually overloaded too. But the cause may be local, such as a full disk.
ROUNDS_PER_OVERLOADED_REPLICA = 3

# A background thread must not draw from the generator that its program may have seeded.
JITTER = random.SystemRandom()


class Backoff:
    """The consecutive failures of one activity, which may span several calls. Times are by the monotonic clock."""

    def __init__(self, limit_s: float) -> None:
        self.rounds = 0
        # When the replica's delay ends, and when the whole pause does.
        self.allowed_at = self.retry_at = 0.0
        self._limit_s = min(limit_s, PAUSE_MAX_S)
        self._since, self._quick_pause_s = 0.0, QUICK_PAUSE_MIN_S

    def reset(self) -> None:
        self.rounds = 0

    def paced_retry_at(self, pace: float) -> float:
        """Like `retry_at`, for periodic work. Its pause grows to the limit times the pace."""
        return self.retry_at + max(0.0, min(self._limit_s * (pace - 1), self.retry_at - self._since))

    def leaves_overloaded_replica(self) -> bool:
        """Whether the round after the current one should avoid an overloaded replica."""
        return (self.rounds + 1) % ROUNDS_PER_OVERLOADED_REPLICA == 0

    def fail(self, began: float, now: float, delay_s: float) -> None:
        """Records a round that lasted from `began` until `now`, in which a replica asked for `delay_s`."""
        if not self.rounds:
            self._since, self._quick_pause_s = began, QUICK_PAUSE_MIN_S
        lasted_s = now - self._since
        pause_s = self._quick_pause_s if lasted_s < QUICK_PERIOD_S else lasted_s
        self._quick_pause_s = min(2 * self._quick_pause_s, QUICK_PAUSE_MAX_S)
        self.rounds += 1
        # Clients that were refused together must not return together.
        self.allowed_at = now + min(delay_s, PAUSE_MAX_S) * JITTER.uniform(1, 1.5)
        self.retry_at = max(self.allowed_at, now + min(pause_s, self._limit_s) * JITTER.uniform(0.5, 1))

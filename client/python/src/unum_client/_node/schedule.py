"""The times of a node's periodic pushes.

Nodes that start together must not stay in step, so each moves its schedule forward by a random offset. Afterwards the
schedule is fixed, so that neither an outage nor a fleet-wide `SET CONFIG` aligns the nodes again.
"""

from .._backoff import JITTER

# Longer intervals need no wider spread.
OFFSET_MAX_S = 30.0
# The offset is divided among this many gaps, because rates measured over a very short one would be noisy.
STEPS = 2


class Schedule:
    def __init__(self, interval_s: float, now: float) -> None:
        self.due = now
        self._interval_s = interval_s
        self._steps = [JITTER.uniform(0, min(interval_s, OFFSET_MAX_S)) / STEPS] * STEPS

    def advance(self, now: float) -> None:
        """Records that a push starts. An early one changes nothing, and a late one replaces all that were missed."""
        if now < self.due:
            return
        self.due += self._interval_s - (self._steps.pop() if self._steps else 0)
        if self.due <= now:
            self.due = now + self._interval_s - (now - self.due) % self._interval_s

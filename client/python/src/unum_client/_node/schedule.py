"""The times of a node's periodic pushes.

Nodes that start together must not stay in step, so each moves its schedule forward by a random offset. Afterwards the
schedule is fixed, so that neither an outage nor a fleet-wide `SET CONFIG` aligns the nodes again. Under overload a node
keeps its schedule too, and skips rounds.
"""

from .._backoff import JITTER

# Longer intervals need no wider spread.
OFFSET_MAX_S = 30.0
# The offset is divided among this many gaps, because rates measured over a very short one would be noisy.
STEPS = 2
# Bounds the pace that a replica can demand.
PACE_MAX = 128.0


class Schedule:
    def __init__(self, interval_s: float, now: float) -> None:
        # When the next push would be due at a pace of 1.
        self._due = now
        self._pace = 1.0
        # The fraction of a round that earlier paces have left to skip. Nodes start with different ones.
        self._carry = JITTER.random()
        self._interval_s = interval_s
        self._steps = [JITTER.uniform(0, min(interval_s, OFFSET_MAX_S)) / STEPS] * STEPS

    @property
    def due(self) -> float:
        return self._due + self._interval_s * int(self._rounds_to_skip())

    def set_pace(self, pace: float) -> None:
        """Lengthens the gaps by this factor on average, starting with the current one."""
        self._pace = min(pace, PACE_MAX)

    def _rounds_to_skip(self) -> float:
        return self._carry + (self._pace - 1)

    def advance(self, now: float) -> None:
        """Records that a push starts. An early one changes nothing, and a late one replaces all that were missed."""
        if now < self.due:
            return
        self._due = self.due + self._interval_s - (self._steps.pop() if self._steps else 0)
        self._carry = self._rounds_to_skip() % 1
        if self._due <= now:
            self._due = now + self._interval_s - (now - self._due) % self._interval_s

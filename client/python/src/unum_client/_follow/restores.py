"""Moves a follower to a restored cluster. Its client or node may stay with the former one."""

from collections.abc import Callable

from .._transport import Transport


class MovingTransport:
    """The owner's transport, or the follower's own while the owner stays with a cluster that the follower has left."""

    def __init__(self, shared: Callable[[], Transport]) -> None:
        self._shared = shared
        # The owner's cluster at the last move, and the transport for the next one.
        self._moved: tuple[str, Transport] | None = None

    def get(self) -> Transport:
        shared = self._shared()
        if moved := self._moved:
            left, own = moved
            if shared.cluster == left:
                return own
        return shared

    def move(self) -> None:
        """Makes the follower accept whichever cluster its endpoints serve now."""
        shared = self._shared()
        if left := shared.cluster:
            self._moved = left, shared.unpinned_copy()

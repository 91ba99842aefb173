"""The push of a stopping node's final counters."""

import time
from collections.abc import Callable, Sequence

from ..errors import OtherClusterError
from .collector import Collected, Collector
from .declarations_table import DECLARATIONS_TABLE
from .lease import Api, HeldError, Lease
from .pushes import Pushed, Pusher

# The share of the remaining time that the providers get. A hung one must not cost the other tables their push.
COLLECT_SHARE = 0.5


class LastPush:
    """Runs on the thread that stops the node, because the publisher's thread may be waiting for a frozen replica."""

    def __init__(
        self,
        api: Api,
        lease: Lease,
        pusher: Pusher,
        collector: Collector,
        describe_node: Callable[[Lease], bytes],
    ) -> None:
        self._api = api
        self._lease = lease
        self._pusher = pusher
        self._collector = collector
        self._describe_node = describe_node
        self._collected: Collected | None = None

    def send(self, counter_tables: Sequence[str], deadline: float, retry_pause_s: float) -> str | None:
        """Returns why some of the counters were left out, if any were. Raises if the whole push failed."""
        pause_s = 0.0
        while True:
            try:
                collected, pushed = self._attempt(deadline)
                break
            except (HeldError, OtherClusterError) as error:
                if time.monotonic() + pause_s >= deadline:
                    raise
                if isinstance(error, OtherClusterError):
                    # After a restore, epochs and revisions start again.
                    self._lease.epoch = None
                    self._api.transport.unpin()
                time.sleep(pause_s)
                # The first failure may be a lost lease, which a registration regains at once.
                pause_s = retry_pause_s
        causes = collected.stale | pushed.rejected
        left_out = [name for name in (*counter_tables, DECLARATIONS_TABLE) if name in causes]
        return "; ".join(f"table {name}: {causes[name]}" for name in left_out) or None

    def _attempt(self, deadline: float) -> tuple[Collected, Pushed]:
        if self._lease.epoch is None:
            self._lease.acquire()
            self._pusher = Pusher(self._lease)
        if self._collected is None:
            self._collected = self._collector.collect_last(COLLECT_SHARE * (deadline - time.monotonic()))
        collected = self._collected
        snapshots = self._collector.snapshots(collected, is_last=True)
        # It is urgent, because the node stays in results until the release that follows.
        pushed = self._pusher.push(self._describe_node(self._lease), snapshots, collected.stale, is_urgent=True)
        self._collector.pushed(collected, pushed)
        return collected, pushed

"""Acquires a node's ID and lease, and gives them up. A worker also removes the nodes of its dead siblings."""

import threading
import time

from ..errors import InterfaceError
from .lease import ATTEMPT_TIMEOUT_S, Api, HeldError, Lease, StoppedError
from .options import Options
from .slots import Slot, Slots


class Membership:
    def __init__(self, api: Api, options: Options) -> None:
        self.lease: Lease | None = None
        self._api, self._options = api, options
        service = f"{sorted(api.transport.addresses)} {options.node_type}/{options.id}"
        self._slots = Slots(service) if options.workers else None
        self._slot: Slot | None = None
        # Orders `claim` against `claim_last` and `leave`, which run on another thread.
        self._lock = threading.Lock()
        self._has_left = False

    def claim(self) -> Lease:
        """Chooses the node's ID, without contacting the cluster."""
        with self._lock:
            if self._has_left:
                raise StoppedError("the node has stopped")
            return self._claim()

    def claim_last(self, api: Api) -> Lease:
        """Takes the lease from the publisher's thread, for the last push. It then makes its calls through `api`."""
        with self._lock:
            self._has_left = True
            self.lease = self._claim().hand_over(api)
            return self.lease

    def _claim(self) -> Lease:
        if self.lease is None and self._slots:
            try:
                self._slot = self._slot or self._slots.take()
                self.lease = self._lease_of(self._slot)
            except OSError as error:
                remedy = "set TMPDIR to a writable directory that all workers share"
                raise InterfaceError(f"cannot get a worker number: {error}; {remedy}") from error
        self.lease = self.lease or Lease(self._api, self._options.node_type, self._options.id)
        return self.lease

    def _lease_of(self, slot: Slot) -> Lease:
        return Lease(self._api, self._options.node_type, f"{self._options.id}-{slot.number}", slot.instance())

    def remove_abandoned(self) -> None:
        """Removes the nodes of workers that were killed, or ended during an outage, and have no successor."""
        if not (self._slots and (own := self._slot)):
            return
        own.touch()
        for slot in self._slots.abandoned():
            is_removed = False
            try:
                lease = self._lease_of(slot)
                lease.acquire()
                lease.release(remove=True, deadline=time.monotonic() + ATTEMPT_TIMEOUT_S)
                is_removed = True
            except HeldError:
                # The node now belongs to a publisher elsewhere.
                is_removed = True
            finally:
                slot.close(is_removed=is_removed)

    def leave(self, deadline: float) -> None:
        with self._lock:
            self._has_left = True
        is_removed = False
        try:
            if self.lease and self.lease.epoch is not None:
                self.lease.release(remove=self._options.remove_on_stop, deadline=deadline)
                is_removed = True
        finally:
            if self._slot:
                self._slot.close(is_removed=is_removed)

"""The thread that keeps a lease's presence stream open, so that the cluster notices at once when the process ends.

A replica takes a closed connection for a crash unless a newer stream opens soon. A stream is therefore closed only
after its successor is open, and a broken one is replaced at once. Otherwise it only follows the pushes.
"""

import logging
import selectors
import socket
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

from .._backoff import PAUSE_MAX_S, Backoff
from .._transport import Transport
from .lease import PRESENCE_LEVEL, Lease
from .presence_stream import PresenceStream

_LOG = logging.getLogger("unum_client")

OPEN_TIMEOUT_S = 5.0
# How long a broken stream's own replica has to answer, so that another can do so within the replica's grace period.
REOPEN_TIMEOUT_S = 0.2
# A replica takes a push that commits sooner after the close for a dead process's last one.
SIGN_OF_LIFE_DELAY_S = 0.3

# The default selector takes a descriptor of its own, and `select` cannot wait for high ones.
_Selector = getattr(selectors, "PollSelector", selectors.SelectSelector)


@dataclass(frozen=True)
class Contact:
    """A registration or a push that a replica has accepted."""

    lease: Lease
    epoch: int
    replica: int


class Presence:
    """It calls `request_push` if the node may have been taken for dead. A failure only leaves the node with its TTL."""

    def __init__(self, transport: Transport, request_push: Callable[[], object]) -> None:
        self._transport = transport
        self._request_push = request_push
        # Other threads set these two, and then wake this one.
        self._wanted: Contact | None = None
        self._is_closed = False
        self._changed = threading.Event()
        # Ends the wait for an open stream. The thread owns both ends.
        self._wakeup: tuple[socket.socket, socket.socket] | None = None
        self._wakeup_lock = threading.RLock()

        # The last contact that this thread has seen.
        self._contact: Contact | None = None
        self._stream: PresenceStream | None = None
        # The replica that has answered last, whether or not it watches the stream.
        self._settled_at: int | None = None
        # The epoch and the number of the last attempt.
        self._epoch = self._number = 0
        self._backoff = Backoff(PAUSE_MAX_S)

    def follow(self, lease: Lease) -> None:
        """Moves the stream to the replica that has just served the lease."""
        if lease.epoch is not None:
            self._want(Contact(lease, lease.epoch, self._transport.preferred))

    def drop(self) -> None:
        """Closes the stream until the next `follow`."""
        self._want(None)

    def close(self) -> None:
        self._is_closed = True
        self.drop()

    def _want(self, contact: Contact | None) -> None:
        self._wanted = contact
        self._changed.set()
        with self._wakeup_lock, suppress(OSError):
            if self._wakeup:
                self._wakeup[1].send(b"\0")

    def run(self) -> None:
        while not self._is_closed:
            try:
                self._wait()
                self._step()
            except Exception:  # noqa: BLE001 - this thread must outlive any failure
                _LOG.warning("the presence stream failed; it reopens after the next push", exc_info=True)
                self._forget_stream()
        self._forget_stream()

        with self._wakeup_lock:
            for end in self._wakeup or ():
                end.close()
            self._wakeup = None

    def _wait(self) -> None:
        """Waits for a change by another thread, or until the stream needs attention."""
        if not (self._stream and self._wakeup):
            self._changed.wait()
        elif not self._changed.is_set():
            with _Selector() as selector:
                selector.register(self._stream.socket, selectors.EVENT_READ)
                selector.register(self._wakeup[0], selectors.EVENT_READ)
                selector.select(self._stream.silent_at - time.monotonic())

        if self._wakeup:
            with suppress(BlockingIOError):
                self._wakeup[0].recv(4096)
        self._changed.clear()

    def _step(self) -> None:
        previous, contact = self._contact, self._wanted
        self._contact = contact
        if contact is None or self._is_closed:
            self._forget_stream()
            return
        if contact.epoch != self._epoch:
            self._forget_stream()
            self._epoch = contact.epoch
            self._number = 0
            self._backoff.reset()

        if (stream := self._stream) and not stream.poll():
            self._forget_stream()
            if not stream.has_ended_orderly:
                self._replace_broken(contact, stream.replica)
        elif contact is not previous:
            self._follow_push(contact)

    def _follow_push(self, contact: Contact) -> None:
        began = time.monotonic()
        must_wait = self._backoff.rounds > 0 and began < self._backoff.retry_at
        # A slow cluster ignores closed streams, and needs no more writes.
        is_slow = self._transport.pace > 1
        is_unsupported = 0 < contact.lease.feature_level < PRESENCE_LEVEL
        if must_wait or is_slow or is_unsupported or contact.replica == self._settled_at:
            return

        if self._open(contact, contact.replica, OPEN_TIMEOUT_S):
            self._backoff.fail(began, time.monotonic(), 0)

    def _replace_broken(self, contact: Contact, own: int) -> None:
        broke_at = time.monotonic()
        replicas = len(self._transport.addresses)

        # Its own replica gets a second attempt, because one that is being killed still accepts the first.
        timeout_s = REOPEN_TIMEOUT_S if replicas > 1 else OPEN_TIMEOUT_S
        failure = self._open(contact, own, timeout_s)
        if failure and (left_s := broke_at + timeout_s - time.monotonic()) > 0:
            failure = self._open(contact, own, left_s)
        # A replica that is down suspects nobody, and its nodes must not all reconnect at once.
        if failure and isinstance(failure.__cause__, ConnectionRefusedError):
            return

        for offset in range(1, replicas):
            if failure and self._wanted:
                failure = self._open(contact, (own + offset) % replicas, OPEN_TIMEOUT_S)

        if not self._stream or time.monotonic() - broke_at >= REOPEN_TIMEOUT_S:
            time.sleep(max(0, broke_at + SIGN_OF_LIFE_DELAY_S - time.monotonic()))
            self._request_push()

    def _open(self, contact: Contact, replica: int, timeout_s: float) -> Exception | None:
        """Replaces the stream with a new one, or keeps it and returns the failure."""
        # Even a failed attempt may supersede the open stream.
        self._settled_at = None
        self._number += 1
        request = {"node": contact.lease.key, "epoch": contact.epoch, "stream": self._number}
        try:
            self._create_wakeup()
            stream = PresenceStream(self._transport, replica, request, timeout_s)
        except Exception as error:  # noqa: BLE001 - any reply that is not understood is a failed attempt
            _LOG.debug("cannot open a presence stream: %s", error)
            return error

        self._forget_stream()
        if stream.is_watched:
            self._stream = stream
        else:
            stream.close()
        self._settled_at = replica
        self._backoff.reset()
        contact.lease.feature_level = max(contact.lease.feature_level, PRESENCE_LEVEL)
        return None

    def _create_wakeup(self) -> None:
        with self._wakeup_lock:
            if not self._wakeup:
                self._wakeup = socket.socketpair()
                for end in self._wakeup:
                    end.setblocking(False)

    def _forget_stream(self) -> None:
        stream = self._stream
        self._stream = self._settled_at = None
        if stream:
            stream.close()

"""The calls of the publisher protocol, with failover, and the lease under which they are made."""

import copy
import os
import socket
import threading
import time
from typing import Any

from .._attempts import INTERACTIVE_PAUSE_MAX_S, Attempts
from .._backoff import Backoff
from .._keep_alive import KeepAlive
from .._transport import NoResponseError, NotConnectedError, Transport, read_json
from ..errors import Error, OperationalError, OtherClusterError
from .system import read_text
from .tables import to_json

ATTEMPT_TIMEOUT_S = 3.0
# An attempt gets one more second for this much input.
BODY_BYTES_PER_S = 256 << 10
# The call in which failures begin goes on for up to this long, so that an election is not reported as an outage.
RETRY_FOR_S = 5.0
# Others can register between two attempts, each of which learns the latest epoch.
REGISTER_ATTEMPTS_MAX = 5
# As in the Rust SDK. A replica of the previous release can serve at this level.
FEATURE_LEVEL_MIN = 4
# From this level on, replicas watch presence streams and know the status `stopped`.
PRESENCE_LEVEL = 6

_RETRYABLE = (408, 429, 503, 504)


class StoppedError(OperationalError):
    """The node is stopping."""


class HeldError(OperationalError):
    """Another publisher has the lease, or a limit on nodes is reached."""


class RowsNeededError(OperationalError):
    """The catalog lacks the rows of a table that was declared unchanged."""


def is_outage(error: BaseException) -> bool:
    """Whether an error concerns the replicas, and not the request."""
    if isinstance(error, NotConnectedError | NoResponseError | OtherClusterError):
        return True
    return isinstance(error, Error) and error.status in _RETRYABLE


def _attempt_timeout_s(body: bytes) -> float:
    return ATTEMPT_TIMEOUT_S + len(body) / BODY_BYTES_PER_S


class Api:
    def __init__(self, transport: Transport, stopping: threading.Event, interval_s: float) -> None:
        self.transport = transport
        self.keep_alive = KeepAlive()
        # Shared by registrations and pushes, which one thread makes.
        self.backoff = Backoff(interval_s)
        # This host's address, as used to reach a replica.
        self.ip = ""
        self._stopping = stopping

    def call(
        self, path: str, body: bytes, backoff: Backoff | None = None, *, is_urgent: bool = False
    ) -> dict[str, Any]:
        """Repeats the same request on one replica after another. Raises the last error if all of them fail.

        The caller must then wait until `retry_at` of the backoff. Another thread passes its own.
        """
        backoff = backoff or self.backoff
        attempts = Attempts(self.transport, float("inf"), writes=False, backoff=backoff)
        deadline = time.monotonic() + (0 if backoff.rounds else RETRY_FOR_S)
        timeout = _attempt_timeout_s(body)
        while not self._stopping.is_set():
            try:
                reply = self._served(attempts.replica, path, body, timeout, is_urgent=is_urgent)
            except Error as error:
                pause_s = attempts.record(error)
                if pause_s and time.monotonic() + pause_s > deadline:
                    raise
                self._stopping.wait(pause_s)
            else:
                backoff.reset()
                return reply
        raise StoppedError("the node has stopped")

    def attempt(
        self, replica: int, path: str, body: bytes, timeout: float, *, is_urgent: bool = False
    ) -> dict[str, Any]:
        # The replica commits an urgent push without waiting for its batch to fill.
        headers = {"Unum-Urgent": "1"} if is_urgent else {}
        with self.transport.post(
            replica, path, body, headers, timeout, grace=0, on_connect=self._note_ip, keep_alive=self.keep_alive
        ) as response:
            reply = read_json(response)
        # These failures have status 200. Behind a proxy, only a new connection can reach another replica.
        if reply.get("unavailable") or reply.get("refused"):
            self.keep_alive.drop()
        return reply

    def _served(
        self, replica: int, path: str, body: bytes, timeout: float, *, is_urgent: bool = False
    ) -> dict[str, Any]:
        """Like `attempt`, but a reply of `unavailable` is an error."""
        reply = self.attempt(replica, path, body, timeout, is_urgent=is_urgent)
        if unavailable := reply.get("unavailable"):
            raise self._unavailable(unavailable)
        return reply

    def _note_ip(self, connection: socket.socket) -> None:
        self.ip = connection.getsockname()[0]

    def _unavailable(self, unavailable: dict[str, Any]) -> Error:
        if unavailable["reason"] == "PUSH_UNAVAILABLE_REASON_ROWS_NEEDED":
            return RowsNeededError(unavailable["message"])
        error = OperationalError(unavailable["message"])
        error.status = 429 if unavailable["reason"] == "PUSH_UNAVAILABLE_REASON_RESOURCE_EXHAUSTED" else 503
        error._delay_s = unavailable["retry_after_ms"] / 1000
        return error


class DeadlineApi(Api):
    """Calls that are repeated until `deadline`, even if the node is stopping and `api` no longer makes any."""

    def __init__(self, api: Api, deadline: float) -> None:
        super().__init__(api.transport, api._stopping, INTERACTIVE_PAUSE_MAX_S)
        self.keep_alive = api.keep_alive
        self._api = api
        self._deadline = deadline

    def call(
        self, path: str, body: bytes, backoff: Backoff | None = None, *, is_urgent: bool = False
    ) -> dict[str, Any]:
        # Without a backoff, it tries the other replicas before it waits for an overloaded one.
        attempts = Attempts(self.transport, float("inf"), writes=False, reconnects=True, backoff=backoff)
        untried = len(self.transport.addresses)
        failure: Error = NoResponseError("no time is left of the stop timeout")
        while (left_s := self._deadline - time.monotonic()) > 0:
            untried -= 1
            # A frozen replica must leave time for the next one.
            timeout = min(left_s / 2 if untried > 0 else left_s, _attempt_timeout_s(body))
            try:
                return self._served(attempts.replica, path, body, timeout, is_urgent=is_urgent)
            except Error as error:
                failure = error
                pause_s = attempts.record(error)
                if time.monotonic() + pause_s >= self._deadline:
                    break
                time.sleep(pause_s)
        raise failure

    def _note_ip(self, connection: socket.socket) -> None:
        super()._note_ip(connection)
        # The node describes itself with the address of the other one.
        self._api.ip = self.ip


class Lease:
    """A publisher's claim on one node. `instance` lets a successor that knows it take over without waiting."""

    def __init__(self, api: Api, node_type: str, node_id: str, instance: str | None = None) -> None:
        self.key = {"node_type": node_type, "id": node_id}
        self.epoch: int | None = None
        self._api, self._after, self._sequence = api, 0, 0
        # The level that the cluster is known to have reached, or 0. Over HTTP, a registration does not tell it.
        self.feature_level = 0
        # Set while the cluster's feature level is too low.
        self._level_error: str | None = None
        self._instance = {
            "id": instance or os.urandom(16).hex(),
            "host": socket.gethostname(),
            "boot_id": read_text("/proc/sys/kernel/random/boot_id"),
            "machine_id": read_text("/etc/machine-id"),
        }

    def hand_over(self, api: Api) -> "Lease":
        """Returns a copy that calls `api`, and that a late reply to this lease's request cannot change.

        This lease's own API must have stopped. The copy's sequence numbers then follow all that were sent.
        """
        lease = copy.copy(self)
        lease._api = api
        return lease

    def acquire(self) -> None:
        for _ in range(REGISTER_ATTEMPTS_MAX):
            request = {"node": self.key, "instance": self._instance | {"ip": self._api.ip}, "after": self._after}
            reply = self._api.call("/v1/ingest/register", to_json(request))
            if "held" in reply:
                raise HeldError(reply["held"])
            if "epoch" in reply:
                self.epoch = self._after = reply["epoch"]
                self._sequence = self.feature_level = 0
                return
            self._after = reply["last_epoch"]
        raise HeldError("other publishers keep registering this node; use another node ID")

    def push(self, node: bytes, fields: bytes, *, is_urgent: bool = False) -> dict[str, Any]:
        """Sends the next push, whose other JSON members are `fields`, and returns the reply's `accepted`."""
        if self._level_error:
            # The cluster always rejects this push, so it reports the level and stores no rows.
            refusal = to_json({"table": "", "why": self._level_error})
            self._publish(node, b'"whole":true,"refused":[%b]' % refusal, is_urgent=is_urgent)

        reply = self._publish(node, fields, is_urgent=is_urgent)
        if refused := reply.get("refused"):
            if refused["lease_lost"]:
                self.epoch = None
                raise HeldError("the node was removed, or another publisher has taken its lease")
            raise OperationalError(refused["message"])
        accepted: dict[str, Any] = reply["accepted"]
        return accepted

    def _publish(self, node: bytes, fields: bytes, *, is_urgent: bool) -> dict[str, Any]:
        self._sequence += 1
        body = b'{"node":%b,"epoch":%d,"sequence":%d,%b}' % (node, self.epoch or 0, self._sequence, fields)
        reply = self._api.call("/v1/ingest/publish", body, is_urgent=is_urgent)

        level = self.feature_level = reply["feature_level"]
        if level < FEATURE_LEVEL_MIN:
            cause = f"the cluster is at feature level {level}, and this client needs level {FEATURE_LEVEL_MIN}"
            self._level_error = f"{cause}; run `unum upgrade finalize`"
            raise OperationalError(self._level_error)
        self._level_error = None
        return reply

    def release(self, *, remove: bool, deadline: float) -> None:
        """Removes the node, or turns it `stopped`. Later pushes of the epoch are stored, but do not revive it."""
        request = {"node": self.key, "epoch": self.epoch, "remove": remove}
        # Earlier releases refuse the field.
        if not remove and self.feature_level >= PRESENCE_LEVEL:
            request["stopped"] = True
        DeadlineApi(self._api, deadline).call("/v1/ingest/release", to_json(request))

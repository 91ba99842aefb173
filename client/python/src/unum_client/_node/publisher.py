"""The threads of a started node. The program's own threads only signal them, and wait with a timeout."""

import logging
import math
import os
import threading
import time
from collections.abc import Mapping, Sequence
from typing import Any

from .._backoff import JITTER
from .._transport import Transport
from ..errors import Error, OperationalError, OtherClusterError
from .collector import Collected, Collector
from .declarations_table import Process
from .desired import Desired, config_table
from .last_push import LastPush
from .lease import Api, DeadlineApi, HeldError, Lease, StoppedError, is_outage
from .membership import Membership
from .node_info import COLUMNS, NodeInfo
from .options import ALL_TABLES_LABEL, FIRST_RETRY_PAUSE_S, IN_MEMORY_LABEL, RETRY_PAUSE_MAX_S, Options
from .presence import Presence
from .problems import CERTIFICATES, EVENT_LOOP, PUSH, SETTINGS_FILE, WORKERS, Problems, describe
from .pushes import Pusher
from .schedule import Schedule
from .setting import Setting
from .settings_file import SettingsFile
from .status import NodeStatus, SettingsOrigin
from .stream import Session, Stream
from .tables import Table, to_json

_LOG = logging.getLogger("unum_client")

# The share of the stop timeout in which a request in progress may finish.
FINISH_SHARE = 0.25
# The share of the stop timeout that the last push leaves for the release.
RELEASE_SHARE = 0.2
# How long the release waits for a cluster that has not been answering pushes.
OUTAGE_RELEASE_TIMEOUT_S = 0.25
# How long applied settings wait for their push before the stream starts again.
CONFIG_PUSH_TIMEOUT_S = 60.0
# How long the first push waits for the current settings.
READ_WAIT_S = 2.0
# How long `start` waits for the settings by default. The settings file is applied after half of it.
SETTINGS_WAIT_S = 2.0


class Publisher:
    def __init__(
        self,
        transport: Transport,
        options: Options,
        tables: Sequence[Table],
        settings: Mapping[str, Setting[Any]],
        process: Process,
    ) -> None:
        self.pid = os.getpid()
        self.transport = transport
        self._settings_deadline = time.monotonic() + SETTINGS_WAIT_S
        self._stopped = threading.Event()
        self._release_error: str | None = "no answer within the stop timeout"
        self._counter_tables = [table.name for table in tables if table.has_counters]
        self._last_push_error = "no answer within the stop timeout" if self._counter_tables else None
        self._options, self._id = options, options.id
        self._labels = {**options.labels, ALL_TABLES_LABEL: "true"} | ({IN_MEMORY_LABEL: "true"} if settings else {})
        self._stopping, self._stop_deadline = threading.Event(), 0.0
        self._problems = Problems(f"{options.node_type}/{options.id}", self._stopping)
        self._api = Api(transport, self._stopping, options.interval_s)
        self._membership = Membership(self._api, options)
        self._presence = Presence(transport, self._request_push)
        info = NodeInfo()
        built_in = [Table("node_info", lambda: [info.read() | self._identity()], columns=COLUMNS)]
        # It comes before the program's tables, because it cannot be sent in parts.
        built_in += [config_table(settings)] if settings else []
        self._collector = Collector([*built_in, *tables], options.provider_timeout_s, self._problems, process)
        self._desired = Desired(settings, self._problems)
        self._file = None
        if settings and options.settings_file:
            self._file = SettingsFile(
                options.settings_file, options.node_type, settings, self._problems, on_load=self._apply_file
            )
        self._stream = None
        if settings:
            self._stream = Stream(
                self._api,
                options,
                self._desired,
                self._file,
                self._problems,
                push=self._push_config,
                on_read=self._wake_waiters,
                on_message=self._set_ready,
            )
        # A node that only registers again, as after a removal, already has its values.
        self._needs_read = True
        self._thread = threading.Thread(target=self._run, name="unum publisher", daemon=True)
        self._pusher: Pusher | None = None
        self._session: Session | None = None
        self._is_in_outage = False
        self._sweep_at = 0.0
        # Since when every attempt has found the lease held.
        self._held_since: float | None = None

        # Guards the following. Its lock is reentrant, so a signal handler may call `stop` or `status`.
        self._changed = threading.Condition()
        self._is_ready = False
        self._found_lease_held = False
        self._is_withdrawn = self._is_loop_blocked = False
        self._awaits_file = self._file is not None
        self._revision: int | None = None
        # Each `push_now` takes the next ticket. A push serves the tickets taken before its rows were collected.
        self._tickets = self._served = self._denied = 0
        # The last ticket of `push_now`. Pushes of settings are not urgent, because a whole fleet makes them at once.
        self._urgent_ticket = 0
        # Until when the program may be waiting in `push_now`.
        self._awaited_until = 0.0

    def start(self) -> None:
        try:
            # Started now, because Python 3.12 starts no thread during its exit.
            threading.Thread(target=self._stop_when_asked, name="unum stop", daemon=True).start()
            threading.Thread(target=self._presence.run, name="unum presence", daemon=True).start()
            if self._counter_tables:
                self._collector.start()
            if self._file:
                self._file.start()
            if self._stream:
                threading.Thread(target=self._stream.run, name="unum settings", daemon=True).start()
            self._thread.start()
        except RuntimeError:
            # A node that could not start makes no last push.
            self._counter_tables = []
            self._collector.close()
            self.begin_stop()
            raise

    def wait_for_first_settings(self, timeout_s: float = math.inf) -> None:
        """Counts from the node's start, so that a repeated `start` does not block again during an outage."""
        self.wait_for_settings(min(timeout_s, self._settings_deadline - time.monotonic()))

    def wait_until_ready(self, timeout_s: float) -> None:
        def is_ready() -> bool:
            if self._lacks_settings():
                return self._is_ready and not self._awaits_file
            return self._is_ready or self._found_lease_held

        # A failure ends this wait, but not sooner than the default one.
        deadline = time.monotonic() + timeout_s
        self.wait_for_first_settings(timeout_s)
        with self._changed:
            self._changed.wait_for(lambda: is_ready() or self._stopping.is_set(), deadline - time.monotonic())

    def wait_for_settings(self, timeout_s: float) -> SettingsOrigin:
        with self._changed:
            self._changed.wait_for(lambda: not self._lacks_settings() or self._stopping.is_set(), timeout_s)
        return self._desired.origin

    def _lacks_settings(self) -> bool:
        return self._stream is not None and not self._desired.is_answered

    def status(self) -> NodeStatus:
        with self._changed:
            return NodeStatus(
                id=self._id,
                revision=self._revision,
                error=self._problems.cause(EVENT_LOOP) or self._problems.cause(PUSH),
                table_errors=self._collector.errors(),
                certificate_error=self._problems.cause(CERTIFICATES),
                settings_origin=self._desired.origin,
                setting_errors=self._desired.errors(),
                settings_file_error=self._problems.cause(SETTINGS_FILE),
            )

    def push_now(self, timeout_s: float) -> int:
        with self._changed:
            self._awaited_until = max(self._awaited_until, time.monotonic() + timeout_s)
            self._urgent_ticket = self._tickets + 1
            return self._await_push(timeout_s)

    def _await_push(self, timeout_s: float) -> int:
        with self._changed:
            ticket = self._request_push()
            self._changed.wait_for(
                lambda: max(self._served, self._denied) >= ticket or self._stopping.is_set(), timeout_s
            )
            if self._served >= ticket and self._revision is not None:
                return self._revision
            if self._stopping.is_set():
                raise OperationalError("the node stopped before the push was committed")
            what = "failed" if self._denied >= ticket else f"was not committed within {timeout_s:g} s"
            cause = self._problems.cause(PUSH)
            raise OperationalError(f"the push {what}, and the node keeps trying" + (f": {cause}" if cause else ""))

    def _request_push(self) -> int:
        """Returns the ticket."""
        with self._changed:
            self._tickets += 1
            self._changed.notify_all()
            return self._tickets

    def set_loop_blocked(self, is_blocked: bool) -> None:
        """While its event loop is blocked, the process looks as if it had crashed."""
        if is_blocked:
            self._problems.begin(EVENT_LOOP, f"the event loop has been blocked for {self._options.loop_timeout_s:g} s")
        else:
            self._problems.end(EVENT_LOOP)

        with self._changed:
            self._is_loop_blocked = is_blocked
            if is_blocked:
                self._presence.drop()
            else:
                self._request_push()

    def withdraw(self) -> bool:
        """Turns the node `stopped`, but keeps its epoch for the last push. Returns false if that has failed."""
        with self._changed:
            self._is_withdrawn = True

        lease = self._membership.lease
        deadline = time.monotonic() + self._options.stop_timeout_s
        try:
            if lease and lease.epoch is not None:
                lease.release(remove=False, deadline=self._release_deadline(deadline))
        except Error as error:
            self._problems.warn(f"cannot withdraw; the node leaves the results after its TTL: {describe(error)}")
            return False
        finally:
            self._presence.drop()
        return True

    def _release_deadline(self, deadline: float) -> float:
        return min(deadline, time.monotonic() + OUTAGE_RELEASE_TIMEOUT_S) if self._is_in_outage else deadline

    def _is_suspended(self) -> bool:
        """Whether the node must not show that it is alive. Only `push_now` overrides that."""
        return (self._is_withdrawn or self._is_loop_blocked) and time.monotonic() >= self._awaited_until

    def _hold_presence(self, lease: Lease) -> None:
        with self._changed:
            if not (self._is_withdrawn or self._is_loop_blocked):
                self._presence.follow(lease)

    def begin_stop(self) -> None:
        with self._changed:
            if not self._stop_deadline:
                self._stop_deadline = time.monotonic() + self._options.stop_timeout_s
                self._stopping.set()
                self._changed.notify_all()

    def finish_stop(self) -> None:
        """Waits until the lease is released or the stop timeout has passed."""
        self._stopped.wait(self._stop_deadline - time.monotonic())
        # Logged on the caller's thread, because the interpreter may be exiting.
        with self._changed:
            lost, self._last_push_error = self._last_push_error, None
        if lost:
            message = "node %s: the last push failed, so the counts since the previous push are lost: %s"
            _LOG.warning(message, self._problems.node, lost)
        if error := self._release_error:
            message = "node %s: stopping without releasing the lease; it ends after the node's TTL: %s"
            _LOG.warning(message, self._problems.node, error)

    def close_inherited(self) -> None:
        """Runs in a forked child, and leaves the parent's connection intact."""
        self._api.keep_alive.close_inherited()

    def _stop_when_asked(self) -> None:
        """Releases the lease even while the publisher's thread waits for a frozen replica or a provider."""
        self._stopping.wait()
        try:
            if self._stream:
                self._stream.close()
            if self._thread.is_alive():
                self._thread.join(FINISH_SHARE * self._options.stop_timeout_s)
            transport = self.transport
            # A thread that has not finished may be waiting for a frozen replica.
            transport.preferred = (transport.preferred + self._thread.is_alive()) % len(transport.addresses)
            if self._counter_tables:
                self._push_last()
            self._membership.leave(self._release_deadline(self._stop_deadline))
            self._release_error = None
        except (Error, OSError) as error:
            self._release_error = describe(error)
        finally:
            # Only now, or a slow release would look like a crash.
            self._presence.close()
            self._api.keep_alive.close()
            if self._file:
                self._file.close(self._stop_deadline - time.monotonic())
            self._stopped.set()

    def _push_last(self) -> None:
        options = self._options
        deadline = self._stop_deadline - RELEASE_SHARE * options.stop_timeout_s
        try:
            self._reload_certs()
            api = DeadlineApi(self._api, deadline)
            lease = self._membership.claim_last(api)
            self._adopt_id(lease)
            pusher = (self._pusher or Pusher(lease)).hand_over(lease)
            last_push = LastPush(api, lease, pusher, self._collector, self._describe_node)
            self._last_push_error = last_push.send(self._counter_tables, deadline, options.retry_pause_s)
            self._is_in_outage = False
        except Exception as error:  # noqa: BLE001 - the release must follow any failure
            self._last_push_error = describe(error)
        finally:
            self._collector.close()

    def _apply_file(self, texts: Mapping[str, str] | None) -> None:
        if self._stream and texts is not None:
            self._stream.apply_file(texts)
        with self._changed:
            self._awaits_file = False
            self._changed.notify_all()

    def _wake_waiters(self) -> None:
        with self._changed:
            self._changed.notify_all()

    def _set_ready(self) -> None:
        with self._changed:
            self._is_ready = True
            self._changed.notify_all()

    def _push_config(self) -> None:
        self._await_push(CONFIG_PUSH_TIMEOUT_S)

    def _identity(self) -> dict[str, object]:
        options = self._options
        return {"node_type": options.node_type, "id": self._id, "ip": self._api.ip, "version": options.version}

    def _run(self) -> None:
        collected: Collected | None = None
        ticket, wake_at, schedule = 0, 0.0, Schedule(self._options.interval_s, time.monotonic())
        while (latest := self._wait(ticket, wake_at)) is not None:
            started_at = time.monotonic()
            # Quick retries reuse the rows, so that an outage does not make the providers work harder.
            if latest > ticket or (collected and started_at - collected.at >= self._options.slow_retry_pause_s):
                collected = None
            ticket = latest
            try:
                self._reload_certs()
                lease = self._register()
                if self._stopping.is_set():
                    break
                collected = collected or self._collector.collect()
                if self._is_suspended():
                    collected = None
                    continue
                self._push(lease, collected, ticket)
            except Exception as error:  # noqa: BLE001 - this thread must outlive any failure
                if not self._stopping.is_set():
                    wake_at = time.monotonic() + self._failed(error, ticket)
            else:
                schedule.advance(collected.at)
                schedule.set_pace(self._pace())
                wake_at, collected = schedule.due, None
                self._remove_abandoned()
        # Otherwise the last push still needs the providers.
        if not self._counter_tables:
            self._collector.close()

    def _pace(self) -> float:
        """The factor for the next gap. It varies, so that a change of the pace does not gather the nodes in bursts."""
        pace = 1.0 if self._options.ignore_pace else self.transport.pace
        return JITTER.uniform((1 + pace) / 2, pace)

    def _wait(self, ticket: int, wake_at: float) -> int | None:
        """Returns the latest ticket when a push is due, or None when the node stops."""
        with self._changed:
            self._changed.wait_for(
                lambda: self._tickets > ticket or self._stopping.is_set(), wake_at - time.monotonic()
            )
            self._changed.wait_for(lambda: not self._is_suspended() or self._stopping.is_set())
            return None if self._stopping.is_set() else self._tickets

    def _register(self) -> Lease:
        lease = self._membership.claim()
        self._adopt_id(lease)
        if lease.epoch is None:
            if self._is_withdrawn:
                raise StoppedError("the node is withdrawn, and has no lease")
            self._pusher = self._session = None
            self._acquire(lease)
        return lease

    def _adopt_id(self, lease: Lease) -> None:
        self._id = lease.key["id"]
        self._problems.node = f"{self._options.node_type}/{self._id}"

    def _acquire(self, lease: Lease) -> None:
        """Registers before it reads, so that a rollout's guard sees the restart even if a value crashes the program."""
        try:
            lease.acquire()
        except HeldError:
            self._needs_read = True
            if self._stream:
                self._stream.request_read(lease.key)
            raise
        self._held_since = None
        self._hold_presence(lease)
        if self._stream and self._needs_read:
            self._stream.request_read(lease.key).wait(READ_WAIT_S)

    def _describe_node(self, lease: Lease) -> bytes:
        options = self._options
        node = {"ip": self._api.ip, "version": options.version, "labels": self._labels, "ttl_ms": options.ttl_ms}
        return to_json({"key": lease.key, **node})

    def _push(self, lease: Lease, collected: Collected, ticket: int) -> None:
        self._pusher = self._pusher or Pusher(lease)
        snapshots = self._collector.snapshots(collected, is_last=False)
        # A `push_now` also waits for a periodic push that is ahead of its own.
        is_urgent = self._urgent_ticket > self._served
        pushed = self._pusher.push(self._describe_node(lease), snapshots, collected.stale, is_urgent=is_urgent)
        self._hold_presence(lease)
        self._is_in_outage = False
        self._problems.end(PUSH)
        self._collector.pushed(collected, pushed)
        self._session = self._session or Session(lease.key, lease.epoch, pushed.revision)
        self._needs_read = False
        if self._stream:
            self._stream.pushed(self._session)
        with self._changed:
            self._revision, self._served = pushed.revision, ticket
            if ticket == self._tickets:
                self._awaited_until = 0.0
            self._is_ready |= not self._stream
            self._changed.notify_all()

    def _failed(self, error: Exception, ticket: int) -> float:
        """Records a failure, and returns the pause before the next attempt."""
        lease, transport, cause = self._membership.lease, self.transport, describe(error)
        is_transient = is_outage(error) or isinstance(error, HeldError)
        if isinstance(error, OtherClusterError) and lease:
            # After a restore, epochs and revisions start again.
            lease.epoch = None
            transport.unpin()
        self._is_in_outage = is_outage(error)
        kind = "outage" if is_outage(error) else "lease" if is_transient else "rejection"
        self._problems.begin(PUSH, cause, None if isinstance(error, Error) else error, kind=kind)
        if not is_transient:
            # The cause may be one replica's configuration.
            transport.preferred = (transport.preferred + 1) % len(transport.addresses)
        has_lease = bool(lease and lease.epoch is not None)
        if not has_lease:
            self._presence.drop()
        if self._stream:
            self._stream.push_failed(has_lease=has_lease)
        with self._changed:
            if isinstance(error, HeldError):
                self._found_lease_held = True
            else:
                self._is_ready = True
            self._denied = self._denied if is_transient else ticket
            self._changed.notify_all()

        now = time.monotonic()
        self._held_since = (self._held_since or now) if isinstance(error, HeldError) else None
        if self._held_since and now - self._held_since < RETRY_PAUSE_MAX_S:
            return min(FIRST_RETRY_PAUSE_S, self._options.interval_s)
        pause_s = self._options.retry_pause_s if is_transient else self._options.slow_retry_pause_s
        pause_s *= JITTER.uniform(0.5, 1)
        if not is_outage(error):
            return pause_s
        backoff = self._api.backoff
        if now < self._awaited_until:
            return max(backoff.allowed_at - now, min(backoff.retry_at - now, pause_s))
        return backoff.paced_retry_at(self._pace()) - now

    def _reload_certs(self) -> None:
        try:
            self.transport.load_certs()
        except Error as error:
            if not self.transport.has_certs:
                raise
            self._problems.begin(CERTIFICATES, describe(error))
        else:
            self._problems.end(CERTIFICATES)

    def _remove_abandoned(self) -> None:
        if time.monotonic() < self._sweep_at:
            return
        self._sweep_at = time.monotonic() + self._options.interval_s / 2
        try:
            self._membership.remove_abandoned()
        except Exception as error:  # noqa: BLE001 - this thread must outlive any failure
            # The next push reports an outage.
            if not is_outage(error):
                self._problems.begin(WORKERS, describe(error))
        else:
            self._problems.end(WORKERS)

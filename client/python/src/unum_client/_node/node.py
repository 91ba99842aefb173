"""The public `Node`: registration, and its life across forks and at exit."""

import atexit
import functools
import inspect
import logging
import os
import re
import ssl
import threading
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import timedelta
from pathlib import Path
from typing import Any, Self, TypeVar, overload

from .._built_in_tables import is_built_in
from .._client import TIMEOUT_S, Client, Result, follow_request
from .._follow import Follower, Request
from .._transport import Transport
from .._values import Row
from ..errors import InterfaceError, OtherClusterError, ProgrammingError
from .declaration import parse_declaration
from .declarations_table import DECLARATIONS_TABLE, Process
from .histogram import DEFAULT_BOUNDS, Histogram
from .loop_watchdog import LoopWatchdog
from .names import check_name
from .options import LOOP_TIMEOUT_S, Options
from .publisher import Publisher
from .setting import Setting
from .settings_file import default_path
from .sigterm import DelayedSigterm
from .slots import SLOTS_MAX
from .status import NodeStatus, SettingsOrigin
from .tables import Table

_LOG = logging.getLogger("unum_client")
_T = TypeVar("_T")

NAME_CHARS_MAX = 64
KEY_BYTES_MAX = 256
# A node has up to 64 labels, including two internal ones.
LABELS_MAX = 62
LABEL_CHARS_MAX = 256
# A push holds 64 tables, including node_info and config.
TABLES_MAX = 62
# The declarations take one more place.
DECLARING_TABLES_MAX = TABLES_MAX - 1
INTERVAL_MIN_S, INTERVAL_MAX_S = 0.1, 3600
WAIT_MAX_S = 3600
DRAIN_S = 1
# Below the 30 seconds after which Kubernetes and gunicorn kill a process.
DRAIN_WITH_QUERY_S = 25
LOOP_TIMEOUT_MIN_S = 0.1

# The publishers that this process has started and not yet stopped.
_RUNNING: set[Publisher] = set()
_start_lock = threading.RLock()


class Node:
    """Publishes this process as the node `node_type`/`id`, from background threads.

    `endpoints`, `certs`, `user` and `password` are those of `Client`. Times are seconds or a `timedelta`.
    With `workers`, each process that starts the node takes the first free ID of `id-0`, `id-1` and so on, and is
    removed when it ends. `settings_file` keeps the cluster's last values for a start at which the cluster does not
    answer within a second. By default it is in `UNUM_STATE_DIR` or systemd's `STATE_DIRECTORY`, if either is set.
    `ignore_pace` keeps the interval while an overloaded cluster asks for fewer pushes.

    `async with node:` starts and stops it off the event loop. While that loop has been blocked for `loop_timeout`, the
    node does not push, and the cluster takes it for crashed.
    """

    def __init__(
        self,
        endpoints: str | Sequence[str],
        node_type: str,
        id: str,
        *,
        interval: float | timedelta = 5,
        labels: Mapping[str, str] | None = None,
        version: str = "",
        certs: str | os.PathLike[str] | ssl.SSLContext | None = None,
        user: str | None = None,
        password: str = "",
        remove_on_stop: bool = False,
        stop_timeout: float | timedelta = 1,
        workers: bool = False,
        settings_file: str | os.PathLike[str] | None = None,
        ignore_pace: bool = False,
        loop_timeout: float | timedelta = LOOP_TIMEOUT_S,
    ) -> None:
        if workers and os.name != "posix":
            raise InterfaceError("workers=True requires a Unix system; give each process its own ID")
        _check_node_name("type", node_type, NAME_CHARS_MAX)
        _check_node_name("ID", id, NAME_CHARS_MAX - (len(f"-{SLOTS_MAX - 1}") if workers else 0))
        labels = dict(labels or {})
        if len(labels) > LABELS_MAX:
            raise InterfaceError(f"the node has {len(labels)} labels; the limit is {LABELS_MAX}")
        for text in (version, *labels, *labels.values()):
            if not isinstance(text, str) or len(text) > LABEL_CHARS_MAX:
                remedy = f"pass a str of at most {LABEL_CHARS_MAX} characters"
                raise InterfaceError(f"invalid label or version {text!r:.100}; {remedy}")
        if not isinstance(certs, ssl.SSLContext | None):
            # The files are read again later, when the working directory may have changed.
            certs = Path(certs).expanduser().absolute()
        self._connect = functools.partial(Transport, endpoints, certs, user, password)
        # Reports invalid endpoints and certificates where they were passed. A worker can boot while its certificates
        # are being replaced, and an exception would then stop gunicorn.
        self._idle_transport = self._connect(defers_certs=workers)
        if settings_file is None:
            settings_file = default_path(node_type, self._idle_transport.endpoints)
        self._options = Options(
            node_type=node_type,
            id=id,
            interval_s=_seconds("interval", interval, INTERVAL_MIN_S, INTERVAL_MAX_S),
            labels=labels,
            version=version,
            certs=certs,
            remove_on_stop=remove_on_stop or workers,
            stop_timeout_s=_seconds("stop_timeout", stop_timeout, 0, WAIT_MAX_S),
            workers=workers,
            settings_file=None if settings_file is None else _absolute_path("settings_file", settings_file),
            ignore_pace=ignore_pace,
            loop_timeout_s=_seconds("loop_timeout", loop_timeout, LOOP_TIMEOUT_MIN_S, WAIT_MAX_S),
        )
        self._tables: dict[str, Table] = {}
        self._settings: dict[str, Setting[Any]] = {}
        self._publisher: Publisher | None = None
        self._process = Process()
        self._watchdog: LoopWatchdog | None = None

    def table(
        self,
        name: str,
        provider: Callable[[], Iterable[object]],
        *,
        row: type | None = None,
        types: Mapping[str, str] | None = None,
        key: Sequence[str] | None = None,
        counters: Sequence[str] | None = None,
        partial: bool = False,
        requests: str | None = None,
        failures: str | None = None,
        seconds: str | None = None,
    ) -> Self:
        """Publishes the rows that `provider` returns as `cluster_NAME`.

        Rows are dataclasses, named tuples, dicts, attrs instances or pydantic models. The columns come from `row`, from
        an annotation such as `-> list[Queue]`, or else from the rows. `types` overrides the SQL types of some columns,
        as in `{"price": "TEXT"}`.

        `key` names the columns that identify a row. `counters` names those that only grow, and start at zero with the
        process and with each new key. Without a key, such a table has one row. `partial` says that it does not list
        every key, as in a top ten. A node with counters pushes once more when it stops.

        `requests`, `failures` and `seconds` name the counters of requests, of those that failed, and of their total
        time. A rollout's guard then compares them without a rule. They need not be listed in `counters`.
        """
        self._check_new_table(name)
        roles = {"requests": requests, "failures": failures, "seconds": seconds}
        self._add_table(Table(name, provider, row, types, declaration=parse_declaration(key, counters, partial, roles)))
        return self

    def histogram(
        self, name: str, *, labels: Sequence[str] = (), bounds: Iterable[float] = DEFAULT_BOUNDS
    ) -> Histogram:
        """Returns a new histogram, which is published as `cluster_NAME`.

        The table has a column for each label, a bucket's upper bound `le`, and the `count` of observations up to it.
        `bounds` are 1 to 100 ascending numbers, by default from 0.001 to 60. A bucket for infinity is added.
        """
        self._check_new_table(name)
        histogram = Histogram(name, labels, bounds)
        self._add_table(histogram._table())
        return histogram

    def _check_new_table(self, name: str) -> None:
        self._check_stopped()
        check_name("table", name)
        if is_built_in(name):
            raise ProgrammingError(f"{name} is the name of a built-in table; use another one, such as app_{name}")
        if name in self._tables:
            raise ProgrammingError(f"table {name} is already registered")
        if len(self._tables) == TABLES_MAX:
            raise ProgrammingError(f"cannot register table {name}; the limit is {TABLES_MAX} tables")

    def _add_table(self, table: Table) -> None:
        _check_room_for_declarations(table.name, [*self._tables.values(), table])
        self._tables[table.name] = table

    def setting(self, key: str, setting: Setting[Any]) -> Self:
        """Publishes a setting in `cluster_config`, and lets `SET CONFIG` change it."""
        self._check_stopped()
        is_word = isinstance(key, str) and key.isprintable() and " " not in key
        if not is_word or not 0 < len(key.encode()) <= KEY_BYTES_MAX:
            remedy = f"use at most {KEY_BYTES_MAX} bytes without spaces, such as log.level"
            raise ProgrammingError(f"invalid setting key {key!r:.100}; {remedy}")
        if not isinstance(setting, Setting):
            raise ProgrammingError(f"setting {key} is a {type(setting).__name__}; pass Setting(default)")
        if key in self._settings or setting in self._settings.values():
            raise ProgrammingError(f"setting {key} is already registered; use one key for each Setting")
        self._settings[key] = setting
        setting._attach(key)
        return self

    def start(self, *, wait: float | timedelta | None = None) -> Self:
        """Starts publishing, unless this process already does. It needs no reachable cluster.

        A node with settings waits for their current values for up to 2 seconds, so use `async with node:` in async
        code. `wait=0` returns at once.

        Another `wait` is the longest time to wait for the settings and also for the first push. A failure ends it after
        those 2 seconds. While another process holds the lease, it waits only for the settings.
        """
        wait_s = None if wait is None else _seconds("wait", wait, 0, WAIT_MAX_S)
        with _start_lock:
            publisher = self._publisher = self._running() or self._start()
        if wait_s is None:
            publisher.wait_for_first_settings()
        else:
            publisher.wait_until_ready(wait_s)
        return self

    def _start(self) -> Publisher:
        for key, setting in self._settings.items():
            setting._attach(key)
        # A new transport, because a parent's thread may have held the old one's locks at a fork.
        transport = self._connect(defers_certs=True)
        if self._process.pid != os.getpid():
            self._process = Process()
        tables = list(self._tables.values())
        publisher = Publisher(transport, self._options, tables, dict(self._settings), self._process)
        publisher.start()
        _RUNNING.add(publisher)
        # The latest handler runs first, so providers stop before the program's earlier handlers close their state.
        atexit.unregister(_stop_all)
        atexit.register(_stop_all)
        return publisher

    def wait_for_settings(self, timeout: float | timedelta) -> SettingsOrigin:
        """Waits until the cluster's values are applied, or else for `timeout`, and returns the values' origin.

        It needs no lease, and keeps waiting during an outage. `status` lists the values that were rejected. The origin
        is `INCOMPLETE` if the cluster has a secret that this node cannot read.
        """
        timeout_s = _seconds("timeout", timeout, 0, WAIT_MAX_S)
        return self._require_running().wait_for_settings(timeout_s)

    def push_now(self, *, timeout: float | timedelta = 10) -> int:
        """Collects and pushes all tables, and returns the revision from which reads include them.

        Raises `OperationalError` if the push is rejected, or not committed within `timeout`. `status` lists the tables
        that were left out.
        """
        timeout_s = _seconds("timeout", timeout, 0, WAIT_MAX_S)
        return self._require_running().push_now(timeout_s)

    def query(self, sql: str, parameters: Sequence[object] = (), *, timeout: float | timedelta = TIMEOUT_S) -> Result:
        """Like `Client.query`, with the node's endpoints and credentials. The node need not be running."""
        client = Client._over(self._transport(), _seconds("timeout", timeout, 0, WAIT_MAX_S))
        try:
            return client.query(sql, parameters)
        except OtherClusterError:
            if self._running():
                raise
        self._idle_transport.unpin()
        return client.query(sql, parameters)

    @overload
    def follow(self, sql: str, parameters: Sequence[object] = (), *, row: None = None) -> Follower[Row]: ...

    @overload
    def follow(self, sql: str, parameters: Sequence[object] = (), *, row: type[_T]) -> Follower[_T]: ...

    def follow(self, sql: str, parameters: Sequence[object] = (), *, row: type | None = None) -> Follower[Any]:
        """Like `Client.follow`, with the node's endpoints and credentials. `start` and `stop` do not affect it."""
        return Follower(follow_request(sql, parameters, row, TIMEOUT_S, self._transport))

    def status(self) -> NodeStatus:
        """Returns the node's state in this process, without contacting the cluster."""
        if publisher := self._running():
            return publisher.status()
        return NodeStatus(id=self._options.id, error="the node is not running in this process")

    def withdraw_on_sigterm(
        self,
        drain: float | timedelta | None = None,
        *,
        until_empty: str | None = None,
        parameters: Sequence[object] = (),
    ) -> Self:
        """Makes SIGTERM turn the node `stopped` at once, and reach its present handler only `drain` later.

        A server thus leaves the results before it closes its port, and the last push still counts the requests in
        between. Call it after the server has set its handler. Outside the main thread, it has no effect.

        With the query `until_empty`, the wait ends as soon as that has no rows. `drain` is 1 second by default, and 25
        with a query.
        """
        default_s = DRAIN_S if until_empty is None else DRAIN_WITH_QUERY_S
        drain_s = _seconds("drain", default_s if drain is None else drain, 0, WAIT_MAX_S)
        request = None
        if until_empty is not None:
            request = follow_request(until_empty, parameters, None, TIMEOUT_S, self._transport)
        DelayedSigterm(lambda: self._withdraw(drain_s, request)).install()
        return self

    def _withdraw(self, drain_s: float, request: Request | None) -> None:
        publisher = self._running()
        if not publisher:
            return
        is_withdrawn = publisher.withdraw()
        # While the node is still in results, a proxy may add it at any time.
        if not request or not is_withdrawn:
            time.sleep(drain_s)
            return

        # A new follower's first current result includes the withdrawal.
        with Follower[Row](request) as follower:
            if not follower.wait_until_empty(0, drain_s):
                latest = follower.get()
                cause = follower.error or f"the query still returns {latest.rows if latest else None!r:.500}"
                _LOG.warning("the drain has timed out after %g s: %s", drain_s, cause)

    def stop(self) -> None:
        """Stops publishing and releases the lease, within `stop_timeout`. The interpreter's exit does the same.

        The node turns `stopped`, or is removed. One with counters first calls its providers and pushes once more.
        """
        if publisher := self._running():
            self._publisher = None
            _stop([publisher])

    def __enter__(self) -> Self:
        return self.start()

    def __exit__(self, *_: object) -> None:
        self.stop()

    async def __aenter__(self) -> Self:
        # Imported here, because other programs should not pay for it.
        import asyncio

        await asyncio.to_thread(self.start)
        on_change = self._require_running().set_loop_blocked
        self._watchdog = LoopWatchdog(asyncio.get_running_loop(), self._options.loop_timeout_s, on_change)
        self._watchdog.start()
        return self

    async def __aexit__(self, *_: object) -> None:
        import asyncio

        if self._watchdog:
            self._watchdog.close()
        await asyncio.to_thread(self.stop)

    def _running(self) -> Publisher | None:
        """A forked child has its parent's publisher in memory, and must not touch it."""
        publisher = self._publisher
        return publisher if publisher and publisher.pid == os.getpid() else None

    def _transport(self) -> Transport:
        """A running node reads the cluster that it pushes to. Only its publisher, which has the lease, may unpin it."""
        publisher = self._running()
        return publisher.transport if publisher else self._idle_transport

    def _require_running(self) -> Publisher:
        if publisher := self._running():
            return publisher
        raise InterfaceError("the node is not running in this process; call start() first, also after a fork")

    def _check_stopped(self) -> None:
        if self._running():
            raise ProgrammingError("the node is running; register tables and settings before start()")


def _check_node_name(what: str, name: object, chars_max: int) -> None:
    if not isinstance(name, str) or len(name) > chars_max or not re.fullmatch(r"[a-z0-9_.-]+", name):
        remedy = f"use 1 to {chars_max} lowercase letters, digits, _, . and -"
        raise InterfaceError(f"invalid node {what} {name!r:.100}; {remedy}")


def _check_room_for_declarations(name: str, tables: Sequence[Table]) -> None:
    """`tables` includes the new one, which is called `name`."""
    if not any(table.declaration for table in tables):
        return
    if any(table.name == DECLARATIONS_TABLE for table in tables):
        cause = f"a node that declares a key or counters publishes {DECLARATIONS_TABLE} itself"
        raise ProgrammingError(f"cannot register table {name}; {cause}, so rename your table of that name")
    if len(tables) > DECLARING_TABLES_MAX:
        limit = f"the limit is {DECLARING_TABLES_MAX} tables for a node that declares a key or counters"
        raise ProgrammingError(f"cannot register table {name}; {limit}")


def _absolute_path(name: str, path: str | os.PathLike[str]) -> Path:
    if not isinstance(path, str | os.PathLike) or not Path(path).name:
        raise InterfaceError(f"invalid {name} {path!r:.100}; pass the path of a file")
    return Path(path).expanduser().absolute()


def _seconds(name: str, value: float | timedelta, least: float, most: float) -> float:
    seconds = value.total_seconds() if isinstance(value, timedelta) else value
    if not isinstance(seconds, int | float) or not least <= seconds <= most:
        raise InterfaceError(f"invalid {name} {value!r}; pass {least} to {most} seconds")
    return seconds


def _stop(publishers: Sequence[Publisher]) -> None:
    """Stops publishers concurrently, so that their timeouts do not add up."""
    for publisher in publishers:
        publisher.begin_stop()
    for publisher in publishers:
        publisher.finish_stop()
        _RUNNING.discard(publisher)


def _stop_all() -> None:
    _stop([publisher for publisher in list(_RUNNING) if publisher.pid == os.getpid()])


def _after_fork() -> None:
    global _start_lock
    _start_lock = threading.RLock()
    # With --preload, a start() at import runs in the master, and the workers would silently get no settings.
    frame = inspect.currentframe()
    if _RUNNING and frame and frame.f_back and frame.f_back.f_globals.get("__name__") == "gunicorn.arbiter":
        _LOG.warning("a node was started in gunicorn's master; call its start() in post_worker_init instead")
    for publisher in _RUNNING:
        publisher.close_inherited()
    _RUNNING.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)

"""The client: queries, pushes, watches and followers."""

import inspect
import logging
import math
import os
import re
import ssl
import time
import uuid
import warnings
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any, Self, TypeVar, overload
from urllib.parse import urlencode

from ._attempts import Attempts
from ._diagnostic import Diagnostic, decode_warnings
from ._follow import Follower, Request
from ._interrupt import Interrupt
from ._literals import check_lists, inline
from ._long_wait import has_wait, post_and_wait
from ._mapping.requests import encode, encode_rows, to_parameters
from ._mapping.results import decode_records
from ._transport import Transport, error_of, read_json
from ._usage import AttributeHint
from ._values import Column, Row, decode_columns, decode_rows, encode_option
from ._watch import Batch, Watch, WatchState
from .errors import Error, InterfaceError, ProgrammingError, Warning

_LOG = logging.getLogger("unum_client")
_T = TypeVar("_T")

# An unanswered attempt of these statements cannot have changed anything.
_READ = re.compile(
    r"(?:[\s(]|(?:--|#)[^\n]*|/\*(?!M?!).*?\*/)*+(SELECT|SHOW|DESC|DESCRIBE|EXPLAIN|WITH)\b", re.IGNORECASE | re.DOTALL
)

# A push gets one more second than the timeout for this much input.
_PUSH_BYTES_PER_S = 1 << 20


class _Default(int):
    """The default of an argument, as opposed to the same number from the caller."""


TIMEOUT_S = 10
_RETRY_FOR_S = _Default(30)


@dataclass(frozen=True)
class Result(AttributeHint):
    """A complete query result. Iterating over it yields the rows.

    After a write of an operator table, `affected_rows` counts the rows that changed, as MySQL does. `matched_rows` also
    counts those that were set to the values that they had.
    """

    _hint = "its rows attribute is a list of dicts; for a data frame, use pandas.DataFrame(result.rows)"

    columns: list[Column]
    rows: list[Row]
    revision: int
    replica: int
    warnings: list[str]
    diagnostics: list[Diagnostic] = field(default_factory=list, repr=False, compare=False)
    affected_rows: int | None = None
    matched_rows: int | None = None

    def __iter__(self) -> Iterator[Row]:
        return iter(self.rows)

    def __len__(self) -> int:
        return len(self.rows)

    def __getitem__(self, index: int) -> Row:
        try:
            return self.rows[index]
        except IndexError:
            raise IndexError(f"the result has {len(self)} rows; check len(result) first") from None

    def decode(self, row: type[_T]) -> list[_T]:
        """Converts the rows to a dataclass, named tuple, typed dict, attrs class or pydantic model, by field name."""
        return decode_records(row, [column.name for column in self.columns], self.rows)


@dataclass(frozen=True)
class Ack(AttributeHint):
    """A committed push. `duplicate` means that an attempt whose response was lost had applied it."""

    _hint = "the push succeeded: use its revision, rows and warnings attributes"

    revision: int
    rows: int
    duplicate: bool
    notes: list[str]
    warnings: list[str]


class Client(AttributeHint):
    """A thread-safe client. Its reads include all of its earlier reads and writes, on any replica.

    `endpoints` are the replicas' HTTP addresses. `certs` enables TLS, and is a directory from `unum cert issue` or an
    SSL context. `timeout` limits one attempt, and no attempt starts after `retry_for`; both are in seconds.
    A refused connection is retried if the client has reached the cluster before, or if `retry_for` is given.
    The time of a WAIT clause is added to `timeout`.
    """

    _hint = "use query, push, watch or follow, or unum_client.connect for cursors and pandas.read_sql"

    def __init__(
        self,
        endpoints: str | Sequence[str] = "127.0.0.1:7401",
        *,
        certs: str | os.PathLike[str] | ssl.SSLContext | None = None,
        user: str | None = None,
        password: str = "",
        consistency: str = "linearizable",
        timeout: float = TIMEOUT_S,
        retry_for: float = _RETRY_FOR_S,
    ) -> None:
        if not isinstance(timeout, int | float) or not 0 < timeout < math.inf:
            raise InterfaceError(f"invalid timeout {timeout!r}; pass a positive number of seconds")
        if not isinstance(retry_for, int | float):
            raise InterfaceError(f"invalid retry_for {retry_for!r}; pass a number of seconds, or 0 for no retries")
        self._transport = Transport(endpoints, certs, user, password)
        self._consistency, self._timeout, self._retry_for = consistency, timeout, retry_for

    @classmethod
    def _over(cls, transport: Transport, timeout_s: float) -> Self:
        """A client that shares a node's cluster and credentials."""
        client = cls(timeout=timeout_s)
        client._transport = transport
        return client

    def close(self) -> None:
        """Has no effect, because each call, watch and follower closes its own connection."""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def query(self, sql: str, parameters: Sequence[object] = ()) -> Result:
        """Runs one statement, binding `parameters` to its `?` placeholders. A change is applied once."""
        return self._query(sql, parameters, autocommit=True)

    def _query(self, sql: str, parameters: Sequence[object], *, autocommit: bool) -> Result:
        _check_statement(sql, parameters)
        body = self._statement(sql, parameters, consistency=self._consistency)
        headers = {"Idempotency-Key": uuid.uuid4().hex}
        if not autocommit:
            headers["Unum-Autocommit"] = "0"
        writes = not _READ.match(sql)
        post = post_and_wait if writes and has_wait(sql) else _post_query
        attempts = self._attempts(writes=writes)
        began = time.monotonic()
        while True:
            if attempts.may_have_written:
                headers["Unum-Retry-Age-Ms"] = str(math.ceil(1000 * (time.monotonic() - began)))
            try:
                result = post(self._transport, attempts.replica, body, headers, self._timeout)
            except Error as error:
                attempts.failed(error)
            else:
                _raise_reported_error(result)
                columns = decode_columns(result["columns"])
                rows = decode_rows(columns, result["rows"])
                _warn(result["warnings"], may_raise=not writes)
                return Result(
                    columns,
                    rows,
                    result["revision"],
                    result["replica"],
                    result["warnings"],
                    decode_warnings(result),
                    result.get("affected_rows"),
                    result.get("matched_rows"),
                )

    def push(
        self,
        node: str,
        table: str,
        rows: Iterable[object] | str | bytes,
        *,
        append: bool = False,
        labels: Mapping[str, str] | None = None,
        **options: str | int | timedelta | Sequence[str] | None,
    ) -> Ack:
        """Replaces or appends to the rows of `node` ("type/id") in `table`, exactly once.

        `rows` are mappings or records such as dataclasses, or text in a format of `unum push`. `options` are its flags,
        such as `keep="7d"`.
        """
        if not isinstance(table, str):
            raise TypeError(f"the table name must be a str, not {type(table).__name__}")
        node_type, _, node_id = node.partition("/")
        if not node_id:
            raise ProgrammingError(f"invalid node {node!r}; use TYPE/ID, such as app/web_1")
        if isinstance(rows, str | bytes):
            body = rows.encode() if isinstance(rows, str) else rows
        else:
            body = encode_rows(rows, schema=options.get("schema"))
            options["format"] = "json"
        options |= {"node_type": node_type, "id": node_id, "table": table, "append": append}
        pairs = [(name, encode_option(name, value)) for name, value in options.items() if value is not None]
        pairs += [("label", f"{name}={value}") for name, value in (labels or {}).items()]
        headers = {"Idempotency-Key": uuid.uuid4().hex}
        timeout = self._timeout + len(body) / _PUSH_BYTES_PER_S
        attempts = self._attempts(writes=True)
        while True:
            if not attempts.may_have_written:
                path = f"/v1/push?{urlencode(pairs, doseq=True)}&since_revision={self._transport.revision}"
            try:
                with self._transport.post(attempts.replica, path, body, headers, timeout) as response:
                    ack = read_json(response)
            except Error as error:
                attempts.failed(error)
            else:
                # `warnings.warn` can raise, which would make a committed push look as if it had failed.
                for message in ack["warnings"]:
                    _LOG.warning("%s", message)
                return Ack(ack["revision"], ack["rows"], ack["duplicate"], ack["notes"], ack["warnings"])

    def watch(
        self, sql: str, parameters: Sequence[object] = (), *, interval: float = 1
    ) -> Generator[Batch, None, None]:
        """Yields the result of a SELECT every `interval` seconds, changed or not, until the generator is closed."""
        if not isinstance(interval, int | float) or not 0 < interval < math.inf:
            raise ProgrammingError(f"invalid interval {interval!r}; pass a positive number of seconds")
        if callable(parameters):
            raise ProgrammingError("watch takes no callback; iterate over it: for batch in client.watch(sql)")
        _check_statement(sql, parameters)
        interrupt = Interrupt()
        return Watch(self._batches(sql, parameters, interval, interrupt), interrupt)

    @overload
    def follow(self, sql: str, parameters: Sequence[object] = (), *, row: None = None) -> Follower[Row]: ...

    @overload
    def follow(self, sql: str, parameters: Sequence[object] = (), *, row: type[_T]) -> Follower[_T]: ...

    def follow(self, sql: str, parameters: Sequence[object] = (), *, row: type | None = None) -> Follower[Any]:
        """Keeps the result of a SELECT current in the background. It needs no reachable cluster.

        The rows are dicts, or instances of `row` as in `Result.decode`. Unlike the client, a follower moves to a
        restored cluster, where its revisions start again.
        """
        transport = self._transport
        return Follower(follow_request(sql, parameters, row, self._timeout, lambda: transport))

    def _batches(
        self, sql: str, parameters: Sequence[object], interval: float, interrupt: Interrupt
    ) -> Generator[Batch, None, None]:
        body = self._statement(sql, parameters, interval_ms=round(interval * 1000))
        state = WatchState()
        timeout = self._timeout + interval
        attempts: Attempts | None = None
        while not interrupt.is_set:
            replica = attempts.replica if attempts else self._transport.preferred
            headers = {"Last-Event-ID": state.resume_token}
            try:
                with (
                    interrupt.request() as attach,
                    self._transport.post(replica, "/v1/watch", body, headers, timeout, on_connect=attach) as response,
                ):
                    for batch in state.batches(response):
                        self._transport.observe(batch.revision)
                        attempts = None
                        yield batch
            except Error as error:
                if interrupt.is_set:
                    return
                attempts = attempts or self._attempts(writes=False)
                attempts.replica = replica
                interrupt.sleep(attempts.record(error))

    def _attempts(self, *, writes: bool) -> Attempts:
        # An address that has never answered is probably wrong, so by default it is reported at once.
        reconnects = self._transport.revision > 0 or self._retry_for is not _RETRY_FOR_S
        return Attempts(self._transport, self._retry_for, writes=writes, reconnects=reconnects)

    def _statement(self, sql: str, parameters: Sequence[object], **options: object) -> bytes:
        return _encode_statement(sql, parameters, self._timeout, min_revision=self._transport.revision, **options)


def follow_request(
    sql: str, parameters: Sequence[object], row: type | None, timeout_s: float, transport: Callable[[], Transport]
) -> Request:
    """It needs no `min_revision`, because the first event of each stream is linearizable."""
    if callable(parameters):
        raise ProgrammingError("follow takes no callback, and the class of its rows as a keyword: row=Peer")
    _check_statement(sql, parameters)
    body = _encode_statement(sql, parameters, timeout_s)
    return Request(body=body, is_read=bool(_READ.match(sql)), row=row, timeout_s=timeout_s, transport=transport)


def _encode_statement(sql: str, parameters: Sequence[object], timeout_s: float, **options: object) -> bytes:
    options["timeout_ms"] = math.ceil(timeout_s * 1000)
    sql, values = inline(sql, parameters)
    check_lists(sql, values)
    return encode({"sql": sql, "params": to_parameters(values), "bigint": "string", **options})


def _post_query(
    transport: Transport, replica: int, body: bytes, headers: Mapping[str, str], timeout_s: float
) -> dict[str, Any]:
    with transport.post(replica, "/v1/query", body, headers, timeout_s) as response:
        return read_json(response)


def _raise_reported_error(result: Mapping[str, Any]) -> None:
    """Replicas of version 0.5.0 report a failed WAIT among the diagnostics of a result."""
    for diagnostic in result.get("diagnostics", ()):
        if diagnostic["level"] == "error":
            raise error_of({"status": 409, "detail": diagnostic["message"], "diagnostic": diagnostic})


def _stack_level() -> int:
    """Returns the `stacklevel` of the first caller outside this package."""
    level, frame = 0, inspect.currentframe()
    while frame and f"{frame.f_globals.get('__package__')}.".startswith(f"{__package__}."):
        level, frame = level + 1, frame.f_back
    return level


def _warn(messages: Iterable[str], *, may_raise: bool) -> None:
    level = _stack_level()
    for message in messages:
        try:
            warnings.warn(message, Warning, stacklevel=level)
        except Warning:
            if may_raise:
                raise
            # Under `-W error`, raising would make a committed change look as if it had failed.
            _LOG.warning("%s", message)


def _check_statement(sql: object, parameters: object) -> None:
    if not isinstance(sql, str):
        raise ProgrammingError(f"the statement must be a str, not {type(sql).__name__}; pass its SQL text")
    if isinstance(parameters, str | bytes | Mapping | set | frozenset) or not isinstance(parameters, Iterable):
        raise ProgrammingError(
            "parameters must be a list or tuple, with one value for each ?; write a single one as [value]"
        )

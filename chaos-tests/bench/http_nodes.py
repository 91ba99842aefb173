"""Nodes that publish over HTTP from one address, beside slow uploads from another. One event loop simulates both."""

import asyncio
import itertools
import json
import logging
import random
import sys
import time
from collections import Counter
from collections.abc import AsyncIterator, Coroutine, Iterable
from contextlib import ExitStack, closing, suppress
from logging.handlers import BufferingHandler
from pathlib import Path
from typing import Any, Self

from systems import Unum, cpu_seconds, megabytes

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "client/python/src"))

from unum_client import Node, Setting
from unum_client._node.lease import ATTEMPT_TIMEOUT_S
from unum_client._node.options import (
    ALL_TABLES_LABEL,
    IN_MEMORY_LABEL,
    INTERVALS_PER_TTL,
)

Json = dict[str, Any]

NODE_TYPE, SETTING = "bench_http", "log.level"
NODE_ADDRESS, UPLOAD_ADDRESS = "127.0.0.1", "127.0.0.2"
REAL_NODES = 5
INTERVAL_SECONDS = 5
STARTS_PER_SECOND = 200
# How long the last node may take to start.
START_SECONDS_MAX = 30
CONFIG_SECONDS_MAX = 30
PROBE_PAUSE_SECONDS, PROBE_SECONDS_MAX = 0.25, 5
QUEUES = 10
# Large enough that no upload ends.
UPLOAD_BYTES = 100_000
UPLOAD_PATH = "/v1/push?node_type=bench_slow&id=slow&table=bench_slow"
PRESENCE_PATH = "/v1/ingest/presence"
# The errors of a connection that the replica has closed.
CLOSED = (OSError, EOFError)


class RefusedError(Exception):
    """A request got a response, but was not served."""

    def __init__(self, message: str, status: int = 200) -> None:
        super().__init__(message)
        self.status = status


class Connection:
    """Enough of HTTP/1.1 for a replica's responses."""

    def __init__(self, address: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.address, self.reader, self.writer = address, reader, writer
        self.headers: dict[str, str] = {}

    @classmethod
    async def open(cls, address: str, source: str | None = None) -> Self:
        """Without a `source`, the kernel chooses the nodes' address."""
        host, port = address.split(":")
        streams = await asyncio.open_connection(host, port, local_addr=(source, 0) if source else None)
        return cls(address, *streams)

    def close(self) -> None:
        self.writer.close()

    def send(self, target: str, body: bytes = b"", length: int = 0) -> None:
        head = f"{target} HTTP/1.1\r\nHost: {self.address}\r\nContent-Length: {length or len(body)}\r\n\r\n"
        self.writer.write(head.encode() + body)

    async def status(self) -> int:
        first, *lines = (await self.reader.readuntil(b"\r\n\r\n")).decode().lower().strip().split("\r\n")
        self.headers = dict(line.split(": ", 1) for line in lines)
        return int(first.split()[1])

    async def post(self, path: str, request: Json) -> None:
        self.send(f"POST {path}", json.dumps(request).encode())
        if (status := await self.status()) != 200:
            raise RefusedError(f"{status} for {path}", status)

    async def pieces(self) -> AsyncIterator[bytes]:
        if "content-length" in self.headers:
            yield await self.reader.readexactly(int(self.headers["content-length"]))
            return
        while size := int(await self.reader.readuntil(b"\r\n"), 16):
            yield (await self.reader.readexactly(size + 2))[:-2]
        await self.reader.readuntil(b"\r\n")


class Troubles:
    """What happened to the simulated nodes, by cause."""

    def __init__(self) -> None:
        self.refusals: Counter[str] = Counter()
        self.drops: Counter[str] = Counter()
        self.timeouts: Counter[str] = Counter()


async def pause() -> None:
    await asyncio.sleep(random.uniform(0.5, 1))


def table(name: str, columns: dict[str, str], rows: Iterable[list[object]]) -> Json:
    described = [{"name": column, "data_type": f"DATA_TYPE_{kind}"} for column, kind in columns.items()]
    return {"schema": {"name": name, "columns": described}, "rows": list(rows)}


class SimulatedNode:
    """Makes the calls of a Python `Node`, but stays with its replica."""

    def __init__(self, number: int, address: str, troubles: Troubles) -> None:
        self.key = {"node_type": NODE_TYPE, "id": f"n{number}"}
        self.address, self.troubles = address, troubles
        self.is_watching = self.is_present = False
        self.level = "info"
        self.epoch = self.sequence = 0
        # The value in the stored `config`, and its revision.
        self.stored: tuple[str, int] | None = None
        self.connection: Connection | None = None
        self.calling = asyncio.Lock()

    async def run(self, delay_s: float) -> None:
        await asyncio.sleep(delay_s)
        try:
            reply: Json = {}
            while "epoch" not in reply:
                request = {"node": self.key, "instance": {"id": self.key["id"]}, "after": reply.get("last_epoch", 0)}
                reply = await self.call("/v1/ingest/register", request)
            self.epoch = reply["epoch"]
            await asyncio.gather(self.hold_presence(), self.publish())
        finally:
            self.disconnect()

    async def publish(self) -> None:
        await self.call("/v1/config/read", {"node": self.key, "keys": [SETTING]})
        await self.push()
        await asyncio.gather(self.push_forever(), self.watch_forever())

    async def hold_presence(self) -> None:
        """Ends at once on a release without presence, so that it can be the baseline."""
        for number in itertools.count(1):
            try:
                with closing(await Connection.open(self.address)) as stream:
                    await self.stay_present(stream, number)
            except RefusedError as error:
                if error.status == 404:
                    return
                self.troubles.refusals[str(error)] += 1
            except CLOSED:
                self.troubles.drops[PRESENCE_PATH] += 1
            self.is_present = False
            await pause()

    async def stay_present(self, stream: Connection, number: int) -> None:
        address = "{}:{}".format(*stream.writer.get_extra_info("sockname"))
        request = {"node": self.key, "epoch": self.epoch, "stream": number, "local_address": address}
        await stream.post(PRESENCE_PATH, request)
        async for piece in stream.pieces():
            if piece.strip() and not json.loads(piece)["watched"]:
                raise RefusedError(f"not watched for {PRESENCE_PATH}")
            self.is_present = True
        raise EOFError

    def disconnect(self) -> None:
        if self.connection:
            self.connection.close()
            self.connection = None

    async def call(self, path: str, request: Json) -> Json:
        """Repeats the request until it is served."""
        while True:
            try:
                async with asyncio.timeout(ATTEMPT_TIMEOUT_S):
                    return await self.attempt(path, request)
            except RefusedError as error:
                self.troubles.refusals[str(error)] += 1
            except TimeoutError:
                self.troubles.timeouts[path] += 1
            except CLOSED:
                self.troubles.drops[path] += 1
            self.disconnect()
            await pause()

    async def attempt(self, path: str, request: Json) -> Json:
        connection = self.connection = self.connection or await Connection.open(self.address)
        await connection.post(path, request)
        reply: Json = json.loads(b"".join([piece async for piece in connection.pieces()]))
        if connection.headers.get("connection") == "close":
            self.troubles.drops["Connection: close"] += 1
            self.disconnect()
        for outcome in ("held", "refused", "unavailable"):
            if reply.get(outcome):
                raise RefusedError(f"{outcome} for {path}")
        return reply

    async def push(self) -> None:
        async with self.calling:
            self.sequence += 1
            level, now = self.level, {"collected_at_us": time.time_ns() // 1000}
            rows: list[list[object]] = [[f"queue_{number}", self.sequence] for number in range(QUEUES)]
            tables, unchanged = [table("bench_queues", {"name": "TEXT", "depth": "INT64"}, rows) | now], []
            if self.stored and self.stored[0] == level:
                unchanged.append({"table": "config", "revision": self.stored[1], **now})
            else:
                columns = dict.fromkeys(("key", "value", "type", "default_value"), "TEXT")
                tables.append(table("config", columns, [[SETTING, level, "text", "info"]]) | now)
            labels = dict.fromkeys((ALL_TABLES_LABEL, IN_MEMORY_LABEL), "true")
            ttl_ms = 1000 * INTERVALS_PER_TTL * INTERVAL_SECONDS
            node = {"key": self.key, "ip": NODE_ADDRESS, "labels": labels, "ttl_ms": ttl_ms}
            request = {"node": node, "epoch": self.epoch, "sequence": self.sequence}
            reply = await self.call("/v1/ingest/publish", request | {"tables": tables, "unchanged": unchanged})
            for refused in reply["accepted"]["refused"]:
                self.troubles.refusals[f"table {refused['table']}: {refused['why']}"] += 1
            if not unchanged:
                self.stored = level, reply["accepted"]["revision"]

    async def push_forever(self) -> None:
        due = time.monotonic() + random.uniform(0, INTERVAL_SECONDS)
        while True:
            await asyncio.sleep(due - time.monotonic())
            await self.push()
            while due <= time.monotonic():
                due += INTERVAL_SECONDS

    async def watch_forever(self) -> None:
        while True:
            try:
                with closing(await Connection.open(self.address)) as stream:
                    await self.watch(stream)
            except RefusedError as error:
                self.troubles.refusals[str(error)] += 1
            except CLOSED:
                self.troubles.drops["/v1/config/watch"] += 1
            await pause()

    async def watch(self, stream: Connection) -> None:
        await stream.post("/v1/config/watch", {"node": self.key, "in_memory": True})
        self.is_watching = True
        rest = b""
        async for piece in stream.pieces():
            *lines, rest = (rest + piece).split(b"\n")
            for line in filter(bytes.strip, lines):
                for entry in json.loads(line).get("values", []):
                    await self.apply(entry)
        raise EOFError

    async def apply(self, entry: Json) -> None:
        if entry["value"] == self.level:
            return
        self.level = entry["value"]
        await self.push()
        report = {"change": entry["change"], "key": SETTING, "attempt": entry["attempts"] + 1}
        request = {"node": self.key, "reports": [report | {"outcome": "CONFIG_OUTCOME_APPLIED"}]}
        async with self.calling:
            await self.call("/v1/config/report", request)


async def upload_slowly(address: str, endings: Counter[str]) -> None:
    """Sends a byte per second, and starts again when the replica responds or closes the connection."""
    await asyncio.sleep(random.random())
    while True:
        try:
            with closing(await Connection.open(address, UPLOAD_ADDRESS)) as connection:
                connection.send(f"POST {UPLOAD_PATH}", b"[", UPLOAD_BYTES)
                status = None
                while status is None:
                    connection.writer.write(b" ")
                    with suppress(TimeoutError):
                        async with asyncio.timeout(1):
                            status = await connection.status()
                endings[str(status)] += 1
        except CLOSED:
            endings["closed"] += 1
        await asyncio.sleep(random.uniform(1, 2))


async def probe_forever(address: str, outcomes: Counter[str]) -> None:
    while True:
        try:
            async with asyncio.timeout(PROBE_SECONDS_MAX):
                with closing(await Connection.open(address)) as connection:
                    connection.send("GET /livez")
                    outcomes[str(await connection.status())] += 1
        except CLOSED as error:
            outcomes[type(error).__name__] += 1
        await asyncio.sleep(PROBE_PAUSE_SECONDS)


def summary(counts: Counter[str]) -> str:
    causes = ", ".join(f"{cause}: {count}" for cause, count in counts.most_common())
    return f"{counts.total()} ({causes})" if causes else "0"


class HttpNodes:
    """Nodes and uploads go through the first `replicas` of the cluster. Failed checks are added to `failures`."""

    def __init__(self, cluster: Unum, programs: int, replicas: int, uploads: int, failures: list[str]) -> None:
        self.cluster, self.uploads, self.failures = cluster, uploads, failures
        self.addresses = cluster.addresses(1)[:replicas]
        self.troubles = Troubles()
        self.nodes = [SimulatedNode(number, self.address(number), self.troubles) for number in range(programs)]
        self.total = programs + REAL_NODES
        self.probes: Counter[str] = Counter()
        self.upload_endings: Counter[str] = Counter()

    def address(self, number: int) -> str:
        return self.addresses[number % len(self.addresses)]

    def check(self, holds: bool, failure: str) -> None:
        if not holds:
            self.failures.append(failure)

    def run(self, seconds: int) -> None:
        # Raises if the uploads would be rejected at once, and so put no load on the replicas.
        self.cluster.post(1, UPLOAD_PATH, [{"n": 1}], START_SECONDS_MAX)
        warnings = BufferingHandler(sys.maxsize)
        warnings.setLevel(logging.WARNING)
        logging.getLogger("unum_client").addHandler(warnings)
        with ExitStack() as stack:
            for number in range(REAL_NODES):
                node = Node(self.address(number), NODE_TYPE, f"real{number}", interval=INTERVAL_SECONDS)
                node.table("bench_queues", lambda: [{"name": "queue_0", "depth": time.time_ns()}])
                stack.enter_context(node.setting(SETTING, Setting("info")).start(wait=START_SECONDS_MAX))
            asyncio.run(self.simulate(seconds))
            if records := warnings.buffer:
                self.failures.append(f"real nodes logged {len(records)} warnings, first: {records[0].getMessage()}")
        troubles = self.troubles
        print(f"nodes' refused requests: {summary(troubles.refusals)}")
        print(f"nodes' dropped connections: {summary(troubles.drops)}")
        print(f"nodes' attempts without a response in {ATTEMPT_TIMEOUT_S:g} s: {summary(troubles.timeouts)}")
        print(f"/livez: {summary(self.probes)}")
        print(f"slow uploads that the replicas ended: {summary(self.upload_endings)}")
        self.check(not troubles.refusals, "requests of nodes were refused")
        self.check(not troubles.drops, "connections of nodes were dropped")
        self.check(self.probes.keys() == {"200"}, "/livez did not always answer")

    async def simulate(self, seconds: int) -> None:
        async with asyncio.TaskGroup() as group:
            tasks: list[asyncio.Task[None]] = []

            def spawn(coroutines: Iterable[Coroutine[None, None, None]]) -> None:
                tasks.extend(map(group.create_task, coroutines))

            spawn(probe_forever(address, self.probes) for address in self.addresses)
            spawn(node.run(number / STARTS_PER_SECOND) for number, node in enumerate(self.nodes))
            deadline = time.monotonic() + len(self.nodes) / STARTS_PER_SECOND + START_SECONDS_MAX
            while not all(node.is_watching for node in self.nodes) and time.monotonic() < deadline:
                await asyncio.sleep(0.1)
            before = await self.up_since()
            spawn(upload_slowly(self.address(number), self.upload_endings) for number in range(self.uploads))
            await self.measure(seconds)
            stayed = len(before.items() & (await self.up_since()).items())
            print(f"{stayed} of {self.total} nodes stayed up")
            print(f"{sum(node.is_present for node in self.nodes)} of {len(self.nodes)} simulated nodes hold presence")
            self.check(stayed == self.total, f"{self.total - stayed} nodes did not stay up")
            for task in tasks:
                task.cancel()

    async def measure(self, seconds: int) -> None:
        """Changes the setting halfway through."""
        pids = [process.pid for process in self.cluster.processes]
        began, own_s, used_s = time.monotonic(), time.process_time(), [cpu_seconds(pid) for pid in pids]
        await asyncio.sleep(seconds / 2)
        changed_at = time.monotonic()
        rows = await self.query(f"SET CONFIG {NODE_TYPE} {SETTING} = 'debug' WAIT", CONFIG_SECONDS_MAX)
        applied = sum(row["state"] == "applied" for row in rows)
        print(f"SET CONFIG took {time.monotonic() - changed_at:.2f} s, and {applied} nodes applied it")
        self.check(applied == self.total, f"SET CONFIG reported {applied} of {self.total} nodes as applied")
        await asyncio.sleep(seconds / 2)
        elapsed_s = time.monotonic() - began
        for number, (pid, first_s) in enumerate(zip(pids, used_s), 1):
            cores = (cpu_seconds(pid) - first_s) / elapsed_s
            print(f"replica {number}: {cores:.2f} cores, {megabytes(pid, 'VmHWM'):.0f} MB at the peak")
        print(f"load generator: {(time.process_time() - own_s) / elapsed_s:.2f} cores")

    async def up_since(self) -> dict[str, str]:
        sql = f"SELECT id, status_since FROM nodes WHERE node_type = '{NODE_TYPE}' AND status = 'up'"
        return {row["id"]: row["status_since"] for row in await self.query(sql, 10)}

    async def query(self, sql: str, seconds: int) -> list[Json]:
        """Uses the last replica, so that a run through the first gets its results even if that one is full."""
        request = {"sql": sql, "timeout_ms": 1000 * seconds}
        try:
            return list((await asyncio.to_thread(self.cluster.post, 3, "/v1/query", request, seconds + 5))["rows"])
        except OSError as error:
            self.failures.append(f"{sql}: {error}")
            return []

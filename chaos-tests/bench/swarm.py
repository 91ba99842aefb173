"""The swarm: many small programs with their own connections, their measurement, and faults to inject under them."""

import json
import os
import resource
import signal
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple, Self

from systems import Run, Unum, bench_command, cpu_seconds, megabytes, metrics

REPLICAS = (1, 2, 3)
# One thread of a load generator serves this many clients.
CLIENTS_PER_PROCESS_MAX = 5000
# All but one of them stop when an overload ends.
OVERLOAD_PROCESSES_MIN = 4
# What a load generator opens besides its connections.
OTHER_FILES = 128
# The load generators exit after this time, even if this script was killed.
RUN_SECONDS_MAX = 3600
QUERY_SECONDS_MAX = 10
CONFIG_SECONDS_MAX = 30
# The time in which a cluster must recover from a fault.
RECOVERY_SECONDS_MAX = 30
POLL_SECONDS = 0.25
# The pace is read with every nth count of the nodes. A raised pace needs longer than that to return to 1.
PACE_POLLS = 10
LOG_CHARS_MAX = 2000
TCP_ESTABLISHED = "01"

NODES_UP = "SELECT COUNT(*) AS n FROM nodes WHERE node_type = 'bench_swarm' AND status = 'up'"


class Shape(NamedTuple):
    nodes: int
    interval_s: int = 5
    nodes_per_client: int = 1
    # The time over which the nodes start.
    ramp_s: int = 30
    # Above 0, the nodes are meant to overload the cluster. Pushes may then fail, and rows may be this old.
    age_max_s: int = 0
    # Above 0, each node also publishes a check, as a backend of one of this many services.
    services: int = 0

    @property
    def clients(self) -> int:
        return -(-self.nodes // self.nodes_per_client)


class Phase(NamedTuple):
    """The measurements of a period. Each list has one value for each replica that ran at its end."""

    name: str
    seconds: float
    # The fewest nodes that a query found up. A failed query counts as none.
    up_min: int
    pace_max: float
    acknowledged: int
    failed: int
    longest_us: int
    # None if no replica reported its term.
    elections: int | None
    cores: list[float]
    generator_cores: float
    # Since the replica's start.
    peak_mb: list[float]
    connections: list[int]

    def run(self) -> Run:
        """The figures under the names that `unum bench` gives them."""
        return {
            "ops_per_s": self.acknowledged / self.seconds,
            "max_us": self.longest_us,
            "server_cpu_us_per_op": 1e6 * sum(self.cores) * self.seconds / self.acknowledged if self.acknowledged else 0,
            "resident_mb_max": max(self.peak_mb),
            "generator_cpu_percent": 100 * self.generator_cores / (self.generator_cores + sum(self.cores) or 1),
        }

    def cells(self) -> dict[str, str]:
        return {
            "Phase": self.name,
            "s": f"{self.seconds:.0f}",
            "Fewest up": f"{self.up_min:,}",
            "Highest pace": f"{self.pace_max:.2f}",
            "Pushes/s": f"{self.run()['ops_per_s']:,.0f}",
            "Failed": f"{self.failed:,}",
            "Longest ms": f"{self.longest_us / 1000:,.0f}",
            "Elections": "unknown" if self.elections is None else str(self.elections),
            "CPU µs per push": f"{self.run()['server_cpu_us_per_op']:,.0f}",
            "Cores": "; ".join(f"{cores:.2f}" for cores in self.cores),
            "Generator cores": f"{self.generator_cores:.2f}",
            "Peak MB": "; ".join(f"{peak:,.0f}" for peak in self.peak_mb),
            "Connections": "; ".join(f"{count:,}" for count in self.connections),
        }


def clients_per_process(shape: Shape) -> int:
    """Exits unless one replica could have a connection from every client."""
    files, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    first, last = map(int, Path("/proc/sys/net/ipv4/ip_local_port_range").read_text().split())
    for limit, name in ((files - OTHER_FILES, "ulimit -Hn"), (last - first + 1, "net.ipv4.ip_local_port_range")):
        if shape.clients > limit:
            sys.exit(f"{name} allows {limit} clients, not {shape.clients}; raise it, or run more nodes per client")
    return max(1, min(CLIENTS_PER_PROCESS_MAX, (files - OTHER_FILES) // len(REPLICAS)))


class Swarm:
    """Runs `unum bench swarm` against a started cluster, for the length of a `with` block. Collects failed checks."""

    def __init__(self, cluster: Unum, shape: Shape, failures: list[str]) -> None:
        self.cluster, self.shape, self.failures = cluster, shape, failures
        self.running = list(REPLICAS)
        self.generators: list[subprocess.Popen[bytes]] = []
        self.phases: list[Phase] = []
        # The number of lines of each generator that earlier phases have counted.
        self.counted: Counter[int] = Counter()
        # The nodes with lower numbers are running.
        self.living = shape.nodes
        self.config_s = 0.0
        self.queries = 0

    def __enter__(self) -> Self:
        nodes, interval_s, per_client, ramp_s, age_max_s, services = self.shape
        self.share = share = clients_per_process(self.shape) * per_client
        if age_max_s:
            self.share = share = min(share, -(-nodes // OVERLOAD_PROCESSES_MIN))
        self.term, self.earlier_failures = self.highest_term() or 0, len(self.failures)
        args = f"swarm --interval {interval_s}s --nodes-per-client {per_client} --warm-up {ramp_s}s --seconds {RUN_SECONDS_MAX}"
        if services:
            args += f" --services {services}"
        # By default, each node logs each setting that it applies.
        variables = {**os.environ, "RUST_LOG": "error"}
        for index, first in enumerate(range(0, nodes, share)):
            part = f"{args} --first-node {first} --nodes {min(share, nodes - first)}"
            command = bench_command(self.cluster.binaries, part, *self.cluster.connection())
            with self.progress(index).open("w") as out, (self.cluster.directory / "log").open("a") as log:
                self.generators.append(subprocess.Popen(command, stdout=out, stderr=log, env=variables))
        print("measuring the processes", *self.pids(), file=sys.stderr)
        return self

    def __exit__(self, error: type[BaseException] | None, *_: object) -> None:
        for generator in self.generators:
            generator.kill()
            generator.wait()
        if error or len(self.failures) > self.earlier_failures:
            log = (self.cluster.directory / "log").read_text(errors="replace")
            print(f"The end of the log:\n{log[-LOG_CHARS_MAX:]}", file=sys.stderr)

    def progress(self, index: int) -> Path:
        return self.cluster.directory / f"swarm-{index}"

    def pids(self) -> list[int]:
        """The running replicas and then the generators. Exits if one of them has ended."""
        processes = [*(self.cluster.processes[number - 1] for number in self.running), *self.generators]
        for process in processes:
            if process.poll() is not None:
                sys.exit(f"{process.args!r} ended with {process.returncode}")
        return [process.pid for process in processes]

    def check(self, holds: bool, failure: str) -> None:
        if not holds:
            self.failures.append(f"{self.shape.nodes} nodes: {failure}")

    def query(self, sql: str, seconds: int = QUERY_SECONDS_MAX) -> dict[str, Any]:
        """Asks the running replicas in turn, without failover. The result of a failed query has no rows."""
        self.queries += 1
        number = self.running[self.queries % len(self.running)]
        try:
            return self.cluster.post(number, "/v1/query", {"sql": sql, "timeout_ms": 1000 * seconds}, seconds + 1)
        except OSError as error:
            print(f"replica {number}: {sql}: {error}", file=sys.stderr)
            return {"rows": []}

    def number(self, sql: str) -> int:
        """The column `n` of a query's one row, or 0 if the query fails."""
        return sum(int(row["n"]) for row in self.query(sql)["rows"])

    def up(self) -> int:
        """The number of running nodes that are up, with rows that are fresh enough."""
        sql = NODES_UP if self.living == self.shape.nodes else f"{NODES_UP} AND id < 'n{self.living:06}'"
        if self.shape.age_max_s:
            sql += f" AND received_at > NOW() - INTERVAL {self.shape.age_max_s} SECOND"
        return self.number(sql)

    def highest(self, metric: str) -> float | None:
        values = []
        for number in self.running:
            try:
                values.append(metrics(self.cluster.addresses(1)[number - 1], QUERY_SECONDS_MAX)[metric])
            except OSError as error:
                print(f"replica {number}: /metrics: {error}", file=sys.stderr)
        return max(values, default=None)

    def highest_term(self) -> int | None:
        term = self.highest("unum_raft_term")
        return None if term is None else int(term)

    def pace(self) -> float:
        """The pace, or 0 if no replica reports one."""
        return self.highest("unum_pace") or 0

    def connections(self) -> list[int]:
        """The connections to each running replica's gRPC port."""
        sockets = (line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:])
        ports = Counter(int(local.split(":")[1], 16) for _, local, _, state, *_ in sockets if state == TCP_ESTABLISHED)
        return [ports[int(self.cluster.addresses(0)[number - 1].split(":")[1])] for number in self.running]

    def new_progress(self) -> list[dict[str, Any]]:
        lines = []
        for index in range(len(self.generators)):
            # The last line is empty or incomplete.
            new = self.progress(index).read_text().split("\n")[self.counted[index] : -1]
            self.counted[index] += len(new)
            lines += [json.loads(line) for line in new]
        return lines

    def phase(self, name: str, seconds: int, action: Callable[[], object] = lambda: None) -> Phase:
        """Runs the action, and then counts the nodes that are up once a second, until `seconds` after the start."""
        started, before = time.monotonic(), {pid: cpu_seconds(pid) for pid in self.pids()}
        action()
        up, paces = [self.up()], list[float]()
        while time.monotonic() < started + seconds:
            time.sleep(1)
            up.append(self.up())
            if len(up) % PACE_POLLS == 0:
                paces.append(self.pace())
        took, lines, pids, replicas = time.monotonic() - started, self.new_progress(), self.pids(), len(self.running)
        cores = [(cpu_seconds(pid) - before.get(pid, 0)) / took for pid in pids]
        term = self.highest_term()
        phase = Phase(
            name=name,
            seconds=took,
            up_min=min(up),
            pace_max=max([*paces, self.pace()]),
            acknowledged=sum(line["acknowledged"] for line in lines),
            failed=sum(line["failed"] for line in lines),
            longest_us=max((line["longest_us"] for line in lines), default=0),
            elections=None if term is None else term - self.term,
            cores=cores[:replicas],
            generator_cores=sum(cores[replicas:]),
            peak_mb=[megabytes(pid, "VmHWM") for pid in pids[:replicas]],
            connections=self.connections(),
        )
        self.term = term or self.term
        if not self.phases:
            print("|", " | ".join(phase.cells()), "|\n|---|" + "--:|" * (len(phase.cells()) - 1))
        print("|", " | ".join(phase.cells().values()), "|", flush=True)
        if phase.failed:
            print(f"{name}: {next(line['first_error'] for line in lines if line['failed'])}", file=sys.stderr)
        self.phases.append(phase)
        return phase

    def check_healthy(self, phase: Phase) -> None:
        self.check(phase.up_min == self.living, f"{phase.name}: a query failed or found only {phase.up_min} nodes up")
        self.check(not phase.failed or self.shape.age_max_s > 0, f"{phase.name}: {phase.failed} pushes failed")

    def check_no_election(self, phase: Phase) -> None:
        self.check(phase.elections == 0, f"{phase.name}: elections: {phase.cells()['Elections']}")

    def wait_until(self, claim: str, holds: Callable[[], bool]) -> None:
        deadline = time.monotonic() + RECOVERY_SECONDS_MAX
        while not holds():
            if time.monotonic() > deadline:
                self.check(False, f"not within {RECOVERY_SECONDS_MAX} s: {claim}")
                return
            time.sleep(POLL_SECONDS)

    def configure(self) -> None:
        started = time.monotonic()
        result = self.query("SET CONFIG bench_swarm log.level = 'debug' WAIT", max(CONFIG_SECONDS_MAX, self.shape.age_max_s))
        self.config_s = time.monotonic() - started
        applied = sum(row["state"] == "applied" for row in result["rows"])
        self.check(applied == self.shape.nodes, f"SET CONFIG reported {applied} nodes as applied")

    def leader(self) -> int:
        """The leader, or any replica if the cluster has none."""
        leader = self.number("SELECT id AS n FROM replicas WHERE role = 'leader' LIMIT 1")
        self.check(leader in self.running, "no leader was known")
        return leader if leader in self.running else self.running[0]

    def kill(self, number: int) -> None:
        self.cluster.kill(number)
        self.running.remove(number)

    def stop_most_nodes(self) -> None:
        """Kills all load generators but the first."""
        self.living = min(self.living, self.share)
        while len(self.generators) > 1:
            generator = self.generators.pop()
            generator.kill()
            generator.wait()

    def signal_replicas(self, how: signal.Signals) -> None:
        for number in self.running:
            self.cluster.processes[number - 1].send_signal(how)

    def restart_replicas(self, down_s: int) -> None:
        self.cluster.stop(signal.SIGKILL)
        time.sleep(down_s)
        self.running = list(REPLICAS)
        for number in self.running:
            self.cluster.serve(number)

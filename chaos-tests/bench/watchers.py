"""Watchers of live queries on Unum, and of key prefixes on etcd. watchers.go generates the load."""

import json
import shutil
import subprocess
import sys
import time
from pathlib import Path
from statistics import median
from typing import NamedTuple

from swarm import Swarm
from swarm_scenarios import steady
from systems import Etcd, Unum, cpu_seconds, megabytes, output

# Long enough to include one of Unum's progress messages to each watcher.
IDLE_SECONDS = 10


class Measurement(NamedTuple):
    """Memory and cores are sums over the three replicas, while the watched data does not change."""

    opened: int
    # From each write to its last watcher.
    times_ms: list[float]
    added_mb: float
    idle_cores: float

    def cells(self) -> dict[str, str]:
        return {
            "Watches open": f"{self.opened:,}",
            "Last watcher p50 ms": f"{median(self.times_ms):,.1f}",
            "Max ms": f"{max(self.times_ms):,.1f}",
            "Added MB": f"{self.added_mb:,.0f}",
            "Idle cores": f"{self.idle_cores:.2f}",
        }


def build_generator(directory: str) -> str:
    go = shutil.which("go") or sys.exit("go is not on PATH; the load generator needs Go 1.25 or later")
    program = f"{directory}/watchers"
    output(go, "build", "-o", program, str(Path(__file__).with_suffix(".go")))
    return program


def resident_mb(system: Unum | Etcd) -> float:
    return sum(megabytes(process.pid, "VmRSS") for process in system.processes)


def measure_cores(system: Unum | Etcd, seconds: int) -> float:
    started = time.monotonic()
    before_s = sum(cpu_seconds(process.pid) for process in system.processes)
    time.sleep(seconds)
    after_s = sum(cpu_seconds(process.pid) for process in system.processes)
    return (after_s - before_s) / (time.monotonic() - started)


class Watchers:
    """Runs the same watchers against started systems. Exits if a watch is refused, misses a change or ends."""

    def __init__(self, generator: str, watchers: int, queries: int) -> None:
        self.command = [generator, f"-watchers={watchers}", f"-services={queries}"]
        self.measurements: dict[str, Measurement] = {}

    def measure(self, label: str, system: Unum | Etcd) -> None:
        grpc = system.addresses(0)
        if isinstance(system, Unum):
            target = ["-system=unum", f"-http={system.addresses(1)[0]}"]
        else:
            target = ["-system=etcd", f"-http={grpc[0]}"]
        command = [*self.command, *target, f"-grpc={','.join(grpc)}"]
        before_mb = resident_mb(system)
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as generator:
            assert generator.stdout
            try:
                opened = generator.stdout.readline()
                if not opened:
                    sys.exit(f"FAILED: {label}: the watches did not all open")
                idle_cores = measure_cores(system, IDLE_SECONDS)
                if generator.poll() is not None:
                    sys.exit(f"FAILED: {label}: the watches did not stay open")
                added_mb = resident_mb(system) - before_mb
                times, _ = generator.communicate(b"\n")
                if generator.returncode != 0:
                    sys.exit(f"FAILED: {label}: the changes did not all arrive")
            finally:
                generator.kill()
        measurement = Measurement(int(opened), json.loads(times), added_mb, idle_cores)
        self.measurements[label] = measurement
        print(f"follow on {label}: {median(measurement.times_ms):.1f} ms", file=sys.stderr)

    def measure_beside(self, swarm: Swarm) -> None:
        """The memory and cores include the swarm's. Its phase `steady` shows its cost without watchers."""
        label = f"unum beside {swarm.shape.nodes:,} nodes"
        steady(swarm, IDLE_SECONDS)
        phase = swarm.phase("follow", 0, lambda: self.measure(label, swarm.cluster))
        swarm.check_healthy(phase)
        swarm.check_no_election(phase)

    def show(self) -> None:
        for index, (label, measurement) in enumerate(self.measurements.items()):
            cells = measurement.cells()
            if index == 0:
                print("\n| System |", " | ".join(cells), "|")
                print("|---|" + "--:|" * len(cells))
            print(f"| {label} |", " | ".join(cells.values()), "|")
        if "unum" in self.measurements and "etcd" in self.measurements:
            ratio = median(self.measurements["unum"].times_ms) / median(self.measurements["etcd"].times_ms)
            print(f"Time to the last watcher, unum / etcd: {ratio:.2f}")

"""Measures what a node with 1,000 changing rows at 5 s costs its program, on Linux, and prints it as JSON.

usage: cost.py ENDPOINTS [SECONDS [CERTS]]
"""

import json
import os
import sys
import time
from dataclasses import dataclass
from pathlib import Path

ROWS = 1000


@dataclass
class Queue:
    name: str
    depth: int
    processed: int
    latency_s: float
    paused: bool


def resident_mb() -> float:
    return int(Path("/proc/self/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE") / 1e6


def queues() -> list[Queue]:
    now = int(time.time())
    return [Queue(f"queue_{n}", (n + now) % 100, n * now, (n + now) % 997 / 1000, n % 10 == 0) for n in range(ROWS)]


def main(endpoints: str, seconds: str = "60", certs: str | None = None) -> None:
    before_mb = resident_mb()
    # Imported here, so that the package's modules count as its cost.
    from unum_client import Node, Setting

    node = Node(endpoints, "bench", "python", certs=certs, remove_on_stop=True)
    with node.table("bench_queues", queues).setting("log.level", Setting("info")):
        node.push_now()
        cpu_s, started = time.process_time(), time.monotonic()
        time.sleep(float(seconds))
        cpu_percent = 100 * (time.process_time() - cpu_s) / (time.monotonic() - started)
        if problems := node.status().problems:
            sys.exit("\n".join(problems))
        print(json.dumps({"cpu_percent": round(cpu_percent, 3), "memory_mb": round(resident_mb() - before_mb, 1)}))


if __name__ == "__main__":
    main(*sys.argv[1:])

"""Overloads a replica on any machine, with a slow disk and many pushes in progress."""

import os
import subprocess
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from .cluster import Cluster

SYNC_TIME_US = 900_000
# Fewer than 32 pushes in progress never count as overload.
PUSHERS = 48


@contextmanager
def overloaded(cluster: Cluster) -> Iterator[None]:
    is_over = threading.Event()

    def keep_pushing(number: int) -> None:
        client = cluster.client()
        while not is_over.is_set():
            # Before each raise of the pace, the leader waits for a time that follows the nodes' TTL.
            client.push(f"load/n{number}", "load", [{"noise": os.urandom(4).hex()}], ttl="1s")

    slow_syncs = ["-e", "trace=fdatasync", "-e", f"inject=fdatasync:delay_enter={SYNC_TIME_US}"]
    command = ["strace", "-f", "-qq", "-o", os.devnull, *slow_syncs, "-p", str(cluster.processes[1].pid)]
    with subprocess.Popen(command) as tracer, ThreadPoolExecutor(PUSHERS) as pool:
        pushers = [pool.submit(keep_pushing, number) for number in range(PUSHERS)]
        try:
            yield
        finally:
            is_over.set()
            tracer.terminate()
    for pusher in pushers:
        pusher.result()

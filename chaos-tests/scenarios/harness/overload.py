"""Overloads a replica on any machine, with a slow disk and many pushes in progress."""

import json
import os
import subprocess
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from http.client import HTTPConnection

from .cluster import Cluster
from .waiting import WAIT_TIMEOUT_S

SYNC_TIME_US = 700_000
# Fewer than 32 pushes in progress never count as overload.
PUSHERS = 96


@contextmanager
def overloaded(cluster: Cluster) -> Iterator[None]:
    is_over = threading.Event()

    def keep_pushing(number: int) -> None:
        # Before each raise of the pace, the leader waits for a time that follows the nodes' TTL.
        node = {"key": {"node_type": "load", "id": f"n{number}"}, "ttl_ms": 3000}
        with closing(HTTPConnection(cluster.address(1, "http"), timeout=WAIT_TIMEOUT_S)) as connection:
            sequence = 0
            while not is_over.is_set():
                sequence += 1
                push = {"node": node, "epoch": 1, "sequence": sequence}
                connection.request("POST", "/v1/ingest/publish", json.dumps(push))
                reply = json.load(connection.getresponse())
                assert "accepted" in reply or "unavailable" in reply, reply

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

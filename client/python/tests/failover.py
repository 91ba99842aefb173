"""Records pushes, reads and a watch while the harness kills the leader, in the format of chaos-tests/src/op_log.rs.

usage: failover.py HISTORY_FILE HOST LEADER_PORT,PORT,PORT

No call may fail. Each push appends its value, so a repeated push also shows as an extra row.
"""

import json
import sys
import threading
import time
from concurrent.futures import FIRST_EXCEPTION, ThreadPoolExecutor, wait
from pathlib import Path

from unum_client import Client

history_file, host, ports = sys.argv[1:]
endpoints = [f"{host}:{port}" for port in ports.split(",")]
NODES = (1, 2, 3)
READER, WATCHER = 4, 5
LATEST = "SELECT node, MAX(value) AS value, COUNT(*) AS other, MAX(revision) AS revision FROM cluster_r GROUP BY node"
history, replicas, stop, started = [], set(), threading.Event(), time.monotonic_ns()


def now_us():
    return (time.monotonic_ns() - started) // 1000


def record(client, begin_us, revision, **action):
    outcome = {"done": {"end_us": now_us(), "revision": revision}}
    history.append({"client": client, "begin_us": begin_us, "action": action, "outcome": outcome})


def write(node):
    # One writer starts at each replica.
    client, value = Client(endpoints[node - 1 :] + endpoints[: node - 1], consistency="stale"), 0
    while not stop.is_set():
        value, begin_us = value + 1, now_us()
        ack = client.push(f"writer/n{node}", "r", [{"node": node, "value": value}], append=True, keep="quota")
        record(node, begin_us, ack.revision, write={"node": node, "value": value, "epoch": 1})
        assert client.query("SELECT COUNT(*) AS n FROM cluster_r WHERE node = ?", [node]).rows == [{"n": value}]


def read():
    client = Client(endpoints)
    while not stop.is_set():
        begin_us = now_us()
        result = client.query(LATEST)
        rows = {row["node"]: row for row in result}
        seen = [{"node": n, "owner": n, "value": 0, "other": 0, "revision": 0} | rows.get(n, {}) for n in NODES]
        record(READER, begin_us, result.revision, read={"replica": result.replica, "seen": seen})
        replicas.add(result.replica)


def watch():
    begin_us = now_us()
    # The checker expects each row twice.
    for batch in Client(endpoints).watch(f"{LATEST} UNION ALL {LATEST}", interval=0.1):
        changes = [{"node": row["node"], "value": row["value"], "count": count} for count, row in batch.changes]
        record(WATCHER, begin_us, batch.revision, watch={"changes": changes})
        if stop.is_set():
            return


def until(condition):
    while not condition():
        for ended in wait(workers, 0.02, FIRST_EXCEPTION).done:
            ended.result()


def until_all_progress():
    start = len(history)
    until(lambda: all(sum(one["client"] == n for one in history[start:]) > 10 for n in (*NODES, READER, WATCHER)))


Client(endpoints).push("writer/schema", "r", [], schema="node BIGINT, value BIGINT")
with ThreadPoolExecutor(5) as pool:
    workers = [pool.submit(read), pool.submit(watch), *(pool.submit(write, node) for node in NODES)]
    try:
        until_all_progress()
        print("asks", flush=True)
        until(lambda: len(replicas) > 1)
        until_all_progress()
    finally:
        stop.set()
for worker in workers:
    worker.result()
history.sort(key=lambda operation: operation["begin_us"])
Path(history_file).write_text("".join(json.dumps(operation) + "\n" for operation in history))
print("went on")

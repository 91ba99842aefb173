"""Pushes and reads a counter until it is interrupted. Kill the leader meanwhile: no read fails or goes back."""

import time

from unum_client import Client, Node

endpoints = "127.0.0.1:7401,127.0.0.1:7411,127.0.0.1:7421"
state = {"ticks": 0}
client = Client(endpoints)

with Node(endpoints, "clock", "clock_1").table("ticks", lambda: [state]) as node:
    while True:
        state["ticks"] += 1
        revision = node.push_now(timeout=30)
        result = client.query("SELECT ticks FROM cluster_ticks WHERE node_id = 'clock_1'")
        assert result.rows == [state] and result.revision >= revision
        print(f"{state['ticks']} from replica {result.replica}", flush=True)
        time.sleep(0.2)

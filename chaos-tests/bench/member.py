"""Announces one address until SIGTERM, for the benchmark of departures. Rust has client/node/examples/member.rs.

usage: member.py unum|etcd ENDPOINTS ID ADDRESS
"""

import base64
import json
import signal
import sys
import time
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

# etcd raises it to its minimum, which is 2 s at the default election timeout.
LEASE_SECONDS = 1
KEEPALIVES_PER_LEASE = 3


def etcd_key(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def announce_to_unum(endpoints: str, node_id: str, address: str) -> None:
    # Imported here, because a restart includes the program's start, and etcd's must not pay for it.
    sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "client/python/src"))
    from unum_client import Node

    with Node(endpoints, "web", node_id).table("members", lambda: [{"address": address}]):
        signal.pause()


def announce_to_etcd(endpoint: str, _node_id: str, address: str) -> None:
    def call(path: str, request: object) -> Any:
        with closing(HTTPConnection(endpoint)) as connection:
            connection.request("POST", f"/v3/{path}", json.dumps(request))
            return json.loads(connection.getresponse().readline())

    lease = call("lease/grant", {"TTL": LEASE_SECONDS})
    try:
        call("kv/put", {"key": etcd_key(address), "lease": lease["ID"]})
        while True:
            time.sleep(int(lease["TTL"]) / KEEPALIVES_PER_LEASE)
            call("lease/keepalive", {"ID": lease["ID"]})
    finally:
        call("lease/revoke", {"ID": lease["ID"]})


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    system, *arguments = sys.argv[1:]
    {"unum": announce_to_unum, "etcd": announce_to_etcd}[system](*arguments)

"""Uses one client while the harness replaces the cluster at its address, as a restore does.

usage: replaced.py ENDPOINT DIRECTORY

Creates DIRECTORY/pinned, and continues when the harness has created DIRECTORY/replaced.
"""

import sys
import time
from collections.abc import Callable
from pathlib import Path

from unum_client import Client, OperationalError


def assert_rejected(call: Callable[[], object]) -> None:
    message = "the other cluster served the call"
    try:
        call()
    except OperationalError as error:
        message = str(error)
    assert "pinned to cluster" in message, message


endpoint, directory = sys.argv[1], Path(sys.argv[2])
client = Client(endpoint)
client.query("SELECT 1")
(directory / "pinned").touch()
while not (directory / "replaced").exists():
    time.sleep(0.02)

# Like a restored cluster, the new one is past the revision that the client has seen.
fresh = Client(endpoint)
for value in range(50):
    fresh.push("app/fresh", "jobs", [{"n": value}])

assert_rejected(lambda: client.query("SELECT 1"))
assert_rejected(lambda: client.push("app/old", "jobs", [{"n": 1}]))
assert_rejected(lambda: next(client.watch("SELECT 1")))
assert fresh.query("SELECT node_id FROM cluster_jobs").rows == [{"node_id": "fresh"}]

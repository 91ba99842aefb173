"""Helpers of the tests of `Node`."""

import ast
import os
import random
import socket
import subprocess
import sys
import time
from contextlib import contextmanager, suppress
from pathlib import Path

from unum_client import ProgrammingError

PACKAGE = Path(__file__).parents[2]
# Runs the long cases at their full size.
FULL = bool(os.environ.get("UNUM_TEST_FULL"))
WAIT_TIMEOUT_S = 30
# Between the ports of the harness and those that the kernel gives to outgoing connections.
FIRST_PORT = int(os.environ.get("TEST_FIRST_PORT", "32000"))
PORTS = range(FIRST_PORT, FIRST_PORT + 700)
# Whether a replica watches the presence stream of a `Program`'s `node`.
IS_WATCHED = "node._publisher._presence._stream is not None"


def until(poll, timeout_s=WAIT_TIMEOUT_S, pause_s=0.05):
    """Returns the first true result."""
    deadline = time.monotonic() + timeout_s
    while not (result := poll()):
        assert time.monotonic() < deadline, f"still {result!r} after {timeout_s} s"
        time.sleep(pause_s)
    return result


def select(client, sql, *parameters):
    """The rows as tuples. A table that nobody has pushed yet has none."""
    try:
        return [tuple(row.values()) for row in client.query(sql, parameters)]
    except ProgrammingError as error:
        if error.code != 1146:
            raise
        return []


def statuses(client, node_type):
    return dict(select(client, "SELECT id, status FROM nodes WHERE node_type = ?", node_type))


def assert_nobody_is_paged(client, node_type):
    """Checks the conditions of `node_down` and `push_rejected`, because a short test ends before they fire."""
    assert "down" not in statuses(client, node_type).values()
    assert not select(client, "SELECT message FROM cluster_agents WHERE node_type = ?", node_type)
    fired = "SELECT value FROM inspection.findings WHERE node_type = ? AND `rule` IN ('node_down', 'push_rejected')"
    assert not select(client, fired, node_type)


def logged(caplog, node_type):
    return [record.getMessage() for record in caplog.records if record.getMessage().startswith(f"node {node_type}/")]


def free_port():
    for port in random.sample(PORTS, len(PORTS)):
        with suppress(OSError), socket.socket() as probe:
            probe.bind(("127.0.0.1", port))
            return port
    raise AssertionError(f"no port in {PORTS} is free")


class Program:
    """A process that ends with `LOOP`, and so evaluates the test's expressions."""

    LOOP = "\nfor line in sys.stdin: print(repr(eval(line)))"

    def __init__(self, process):
        self.process = process

    def eval(self, expression):
        print(expression, file=self.process.stdin, flush=True)
        return ast.literal_eval(self.process.stdout.readline())

    def stop(self):
        self.process.stdin.close()
        assert self.process.wait(WAIT_TIMEOUT_S) == 0

    def kill(self):
        self.process.kill()
        self.process.wait()


@contextmanager
def python(*arguments, **options):
    """Runs Python with this package. Leaving the block kills it."""
    environment = {**os.environ, "PYTHONPATH": str(PACKAGE / "src"), "PYTHONUNBUFFERED": "1"}
    options = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True, "env": environment, **options}
    with subprocess.Popen([sys.executable, "-B", *map(str, arguments)], **options) as process:
        try:
            yield process
        finally:
            process.kill()


def sample(client):
    """Takes a sample of the history, and returns its ID."""
    client.query("CREATE SAMPLE")
    [(sample_id,)] = select(client, "SELECT MAX(sample_id) FROM information_schema.history_samples")
    return sample_id


def total(client, table, node_type, since, counter="total"):
    """The increase of a counter over all nodes of a type until now, and whether it is a lower bound."""
    source = f"totals('{table}', {since}, {sample(client)})"
    rows = client.query(f"SELECT {counter}, is_lower_bound FROM {source} WHERE node_type = ?", [node_type])
    return sum(row[counter] or 0 for row in rows), any(row["is_lower_bound"] for row in rows)

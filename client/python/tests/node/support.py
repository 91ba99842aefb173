"""Helpers of the tests of `Node`."""

import os
import subprocess
import sys
import time
from contextlib import contextmanager
from pathlib import Path

from unum_client import ProgrammingError

PACKAGE = Path(__file__).parents[2]
# Runs the long cases at their full size.
FULL = bool(os.environ.get("UNUM_TEST_FULL"))
WAIT_TIMEOUT_S = 30


def until(poll):
    """Returns the first true result."""
    deadline = time.monotonic() + WAIT_TIMEOUT_S
    while not (result := poll()):
        assert time.monotonic() < deadline, f"still {result!r} after {WAIT_TIMEOUT_S} s"
        time.sleep(0.05)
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
    return dict(select(client, "SELECT id, status FROM nodes WHERE node_type = ? AND status <> 'removed'", node_type))


def assert_nobody_is_paged(client, node_type):
    """Checks the conditions of `node_down` and `push_rejected`, because a short test ends before they fire."""
    assert "down" not in statuses(client, node_type).values()
    assert not select(client, "SELECT message FROM cluster_agents WHERE node_type = ?", node_type)
    fired = "SELECT value FROM inspection.findings WHERE node_type = ? AND `rule` IN ('node_down', 'push_rejected')"
    assert not select(client, fired, node_type)


def logged(caplog, node_type):
    return [record.getMessage() for record in caplog.records if record.getMessage().startswith(f"node {node_type}/")]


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

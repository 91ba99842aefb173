"""Fixtures for the replicas that `cargo test --workspace --test areas python_node -- --ignored` provides."""

import os
import re
from contextlib import ExitStack

import pytest
from support import Program, python

from unum_client import Node


def pytest_configure(config):
    # Many of these tests query stale tables on purpose.
    config.addinivalue_line("filterwarnings", "ignore::unum_client.errors.Warning")


@pytest.fixture
def name(request, tmp_path, monkeypatch):
    """A node type and table name that no other test uses. The test's workers also get slots of their own."""
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    return f"{re.sub('[^a-z]', '_', request.node.name[5:25].lower())}_{os.urandom(4).hex()}"


@pytest.fixture
def new_node(name, endpoint, certs):
    """Creates nodes that push only when asked, and stops them after the test."""
    nodes = []

    def create(node_id="a", endpoints=endpoint, **options):
        options = {"interval": 600, "certs": certs, "stop_timeout": 10, **options}
        nodes.append(Node(endpoints, name, node_id, **options))
        return nodes[-1]

    yield create
    for node in nodes:
        node.stop()


@pytest.fixture
def prelude(name, endpoint, certs):
    """The start of a program, whose `new_node` is like the fixture."""
    options = {"certs": certs, "interval": 1, "stop_timeout": 10}
    return (
        "import os, sys, threading, time\n"
        "from unum_client import Node, Setting\n"
        f"def new_node(node_id='a', **options): return Node({endpoint!r}, {name!r}, node_id, **{options} | options)\n"
    )


@pytest.fixture
def run_program(prelude):
    """Runs code after the prelude in a new process, which then stays until the test ends."""
    with ExitStack() as stack:

        def run(code):
            program = Program(stack.enter_context(python("-c", prelude + code + Program.LOOP)))
            assert program.eval("True")
            return program

        yield run

"""How soon a process that stops, crashes or blocks its event loop leaves the results, on a real replica."""

import asyncio
import os
import signal
import socket
import time

import pytest
from support import IS_WATCHED, WAIT_TIMEOUT_S, logged, python, sample, select, statuses, total, until

# With this interval, only presence can show a crash before a test gives up.
START = "node = new_node(interval=600).start(wait=30)\n"

FORK = """
if not (child := os.fork()):
    time.sleep(60)
    os._exit(0)
"""
MULTIPROCESSING = """
import multiprocessing
process = multiprocessing.get_context("fork").Process(target=time.sleep, args=[60])
process.start()
child = process.pid
"""
# The main thread forks while the presence thread is between creating its socket and connecting it.
FORK_DURING_CONNECT = f"""
import ssl
connect, connecting, forked = ssl.SSLSocket.connect, threading.Event(), threading.Event()

def connect_after_the_fork(connection, address):
    connecting.set()
    forked.wait()
    connect(connection, address)

ssl.SSLSocket.connect = connect_after_the_fork
{START}
assert connecting.wait(30)
{FORK}
forked.set()
"""
WAIT_UNTIL_WATCHED = f"""
for _ in range(3000):
    if {IS_WATCHED}: break
    time.sleep(0.01)
assert {IS_WATCHED}
"""


def status_since(client, name):
    return select(client, "SELECT status, status_since FROM nodes WHERE node_type = ?", name)


def test_stopped_node_leaves_the_results_and_keeps_its_last_rows(client, name, new_node):
    node = new_node().table(name, lambda: [{"n": 1}]).start(wait=30)
    node.stop()
    assert statuses(client, name) == {"a": "stopped"}
    assert select(client, f"SELECT n FROM cluster_{name}") == []
    assert select(client, f"SELECT n, status FROM last_known.{name}") == [(1, "stopped")]
    node.start().push_now()
    assert select(client, f"SELECT n, status FROM cluster_{name}") == [(1, "up")]


@pytest.mark.parametrize(
    "code",
    [
        START + "child = None",
        START + WAIT_UNTIL_WATCHED + FORK,
        START + WAIT_UNTIL_WATCHED + MULTIPROCESSING,
        FORK_DURING_CONNECT,
    ],
    ids=["no child", "fork", "multiprocessing", "fork during connect"],
)
def test_killed_process_turns_stale_at_once_despite_a_living_child(client, name, run_program, code):
    program = run_program(code)
    child = program.eval("child")
    try:
        until(lambda: program.eval(IS_WATCHED))
        program.kill()
        until(lambda: statuses(client, name) == {"a": "stale"}, timeout_s=3)
    finally:
        if child:
            # It raises if the child has not outlived its parent.
            os.kill(child, signal.SIGKILL)


@pytest.mark.parametrize("ending", ["sys.exit()", "node.stop(); sys.exit()", "os.kill(os.getpid(), 15)"])
def test_child_that_ends_neither_closes_the_stream_nor_stops_the_node(client, name, run_program, ending):
    code = f"node.withdraw_on_sigterm()\nif not os.fork(): {ending}\nos.wait()"
    program = run_program(START + WAIT_UNTIL_WATCHED + code)
    time.sleep(1)
    assert statuses(client, name) == {"a": "up"}
    assert program.eval("node._publisher._presence._number") == 1


def test_live_node_whose_stream_breaks_stays_up(client, name, new_node):
    presence = new_node().start(wait=30)._publisher._presence
    before = status_since(client, name)
    stream = until(lambda: presence._stream)
    stream.socket.shutdown(socket.SHUT_RDWR)
    until(lambda: presence._stream not in (None, stream))
    time.sleep(1)
    assert status_since(client, name) == before


def test_successor_takes_over_from_a_killed_process_while_the_node_stays_up(client, name, run_program, new_node):
    program = run_program(START + WAIT_UNTIL_WATCHED)
    before = status_since(client, name)
    successor = new_node().start(wait=30)
    assert not successor.status().is_publishing
    program.kill()
    until(lambda: successor.status().is_publishing, timeout_s=5)
    assert status_since(client, name) == before


def test_node_is_stale_only_while_its_event_loop_is_blocked(client, name, new_node, caplog):
    async def serve():
        async with new_node(interval=0.2, loop_timeout=1) as node:
            await asyncio.to_thread(node.push_now)
            before = status_since(client, name)
            await asyncio.sleep(2.5)
            assert status_since(client, name) == before

            # This blocks the loop.
            until(lambda: statuses(client, name) == {"a": "stale"})
            assert "event loop" in node.status().error
            await asyncio.to_thread(until, lambda: statuses(client, name) == {"a": "up"})
            await asyncio.to_thread(until, lambda: node._publisher._presence._stream)

    asyncio.run(serve())
    assert statuses(client, name) == {"a": "stopped"}
    assert [line.split(": ")[1] for line in logged(caplog, name)] == ["suspending pushes", "the event loop runs again"]


def test_push_now_on_the_event_loop_does_not_wait_for_that_loop(new_node):
    async def serve():
        async with new_node(loop_timeout=0.1) as node:
            until(lambda: node.status().error)
            node.push_now()

    asyncio.run(serve())


@pytest.mark.parametrize("removes", [False, True])
def test_sigterm_withdraws_first_and_the_last_push_counts_the_drain(client, name, prelude, removes):
    program = f"""
import signal
row = {{"total": 0}}
signal.signal(signal.SIGTERM, lambda *_: sys.exit())
node = new_node(interval=0.2, remove_on_stop={removes}).table({name!r}, lambda: [row], counters=["total"])
node.start(wait=30).withdraw_on_sigterm(drain=3)
print()
for line in sys.stdin:
    row["total"] += 1
    print(row["total"])
"""
    since = sample(client)
    with python("-c", prelude + program) as process:
        process.stdout.readline()
        process.terminate()
        until(lambda: statuses(client, name) == {"a": "stopped"})
        process.terminate()
        time.sleep(0.5)
        print(file=process.stdin, flush=True)
        assert process.stdout.readline() == "1\n"
        assert statuses(client, name) == {"a": "stopped"}
        assert process.wait(WAIT_TIMEOUT_S) == 0
    assert statuses(client, name) == ({} if removes else {"a": "stopped"})
    assert total(client, name, name, since) == (1, False)


def test_sigterm_reaches_its_handler_only_once_the_query_is_empty(client, name, prelude):
    client.push(f"{name}_proxy/a", name, [{"address": "own"}, {"address": "other"}])
    program = f"""
import signal
signal.signal(signal.SIGTERM, lambda *_: sys.exit())
query = "SELECT node_id FROM last_known.{name} WHERE address = ?"
new_node().start(wait=30).withdraw_on_sigterm(600, until_empty=query, parameters=["own"])
print()
sys.stdin.read()
"""
    with python("-c", prelude + program) as process:
        process.stdout.readline()
        process.terminate()
        until(lambda: statuses(client, name) == {"a": "stopped"})
        time.sleep(2)
        assert process.poll() is None
        client.push(f"{name}_proxy/a", name, [{"address": "other"}])
        assert process.wait(WAIT_TIMEOUT_S) == 0


@pytest.mark.parametrize("start", [START, "node = new_node()\n"], ids=["running", "idle"])
def test_sigterm_without_a_handler_still_ends_the_process(client, name, run_program, start):
    is_running = start == START
    program = run_program(start + f"node.withdraw_on_sigterm(drain={0.1 if is_running else 600})")
    program.process.terminate()
    assert program.process.wait(WAIT_TIMEOUT_S) == -signal.SIGTERM
    assert statuses(client, name) == ({"a": "stopped"} if is_running else {})

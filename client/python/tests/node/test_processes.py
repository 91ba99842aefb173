"""Crashes, forks and workers on a real replica."""

import os
import subprocess
from contextlib import ExitStack

import pytest
from support import FULL, assert_nobody_is_paged, logged, python, select, statuses, until

WORKER = """
node = new_node(workers=True).start()
node.push_now(timeout=30)
print(node.status().id)
sys.stdin.read()
"""


def test_exit_releases_the_lease_despite_a_hanging_provider(client, name, prelude):
    program = "new_node(stop_timeout=4).table('hangs', threading.Event().wait).start().push_now()"
    with python("-c", prelude + program) as process:
        assert process.wait(30) == 0
    assert select(client, "SELECT status FROM publishers WHERE node_type = ?", name) == [("released",)]


def test_forked_children_publish_without_touching_their_parent(client, name, prelude):
    program = """
import faulthandler, gc
level = Setting("info")
parent = new_node("parent", remove_on_stop=True).setting("level", level).start(wait=30)

def push_continuously():
    while True:
        parent.push_now(timeout=30)

threading.Thread(target=push_continuously, daemon=True).start()
print("started")
sys.stdin.readline()
for number in range(int(sys.argv[1])):
    if not (child := os.fork()):
        faulthandler.dump_traceback_later(30, exit=True)
        assert not parent.status().is_publishing
        if number % 2:
            parent.stop()
        gc.collect()
        new_node("child", remove_on_stop=True).setting("level", Setting("info")).start().push_now(timeout=30)
        sys.exit()
    assert os.waitpid(child, 0)[1] == 0
print(parent.status().error)
while level.get() != "debug":
    time.sleep(0.02)
print("changed")
os._exit(0)
"""
    epoch = "SELECT id, epoch FROM nodes WHERE node_type = ? AND status = 'up'"
    with python("-c", prelude + program, 250 if FULL else 15) as process:
        assert process.stdout.readline()
        before = select(client, epoch, name)
        print(file=process.stdin, flush=True)
        assert process.stdout.readline() == "None\n"
        assert select(client, epoch, name) == before
        client.query(f"SET CONFIG {name} level = 'debug'")
        assert process.stdout.readline() == "changed\n"


@pytest.mark.parametrize("method", ["fork", "spawn"])
def test_children_of_a_worker_are_not_nodes(client, name, prelude, tmp_path, method):
    program = """
import multiprocessing
node = new_node(workers=True)

def is_publishing(_):
    return node.status().is_publishing

if __name__ == "__main__":
    node.start().push_now()
    with multiprocessing.get_context(sys.argv[1]).Pool(1) as pool:
        assert pool.map(is_publishing, [1]) == [False]
    node.push_now()
    print(node.status().error)
    sys.stdin.read()
"""
    (tmp_path / "program.py").write_text(prelude + program)
    with python(tmp_path / "program.py", method) as process:
        assert process.stdout.readline() == "None\n"
        assert select(client, "SELECT id, status FROM nodes WHERE node_type = ?", name) == [("a-0", "up")]


@pytest.mark.parametrize(("in_child", "warnings"), [("pass", 1), ("node.start()", 0)])
def test_forked_child_warns_once_of_an_inactive_setting(prelude, in_child, warnings):
    program = f"""
level = Setting("info")
unregistered = Setting(0)
node = new_node(workers=True).setting("level", level).start(wait=30)
if os.fork():
    assert os.wait()[1] == 0
else:
    {in_child}
for _ in range(3):
    assert level.get() == "info" and unregistered.get() == 0
"""
    with python("-c", prelude + program, stderr=subprocess.PIPE) as process:
        _, log = process.communicate(timeout=60)
    assert process.returncode == 0
    assert log.count("is read in forked process") == log.count("setting level is read") == warnings


def test_workers_reuse_numbers_and_remove_killed_siblings(client, name, prelude):
    with ExitStack() as stack:

        def start(expected, program=WORKER):
            worker = stack.enter_context(python("-c", prelude + program))
            assert worker.stdout.readline() == f"{expected}\n"
            return worker

        # The successor does not wait for this lease, which would last for half an hour.
        killed = start("a-0", WORKER.replace("workers=True", "workers=True, interval=600"))
        killed.kill()
        killed.wait()
        first, second, third = start("a-0"), start("a-1"), start("a-2")
        first.stdin.close()
        assert first.wait(30) == 0
        assert statuses(client, name).keys() == {"a-1", "a-2"}
        third.kill()
        until(lambda: statuses(client, name).keys() == {"a-1"})
        start("a-0")
        assert second.poll() is None
        assert_nobody_is_paged(client, name)


def test_nodes_in_one_process_get_different_numbers(new_node):
    nodes = [new_node(workers=True).start(wait=30) for _ in range(2)]
    assert [node.status().id for node in nodes] == ["a-0", "a-1"]


def test_directory_that_others_can_write_is_not_used(new_node, name, tmp_path, caplog):
    new_node(workers=True, interval=0.1).start(wait=30)
    [directory] = tmp_path.iterdir()
    directory.chmod(0o777)
    until(lambda: any("not a private directory" in line for line in logged(caplog, name)))
    error = new_node(workers=True).start(wait=30).status().error
    assert "not a private directory" in error and "TMPDIR" in error


def test_host_certificate_publishes_all_workers(client, name, new_node):
    for _ in range(2):
        new_node("own__web", workers=True, certs=os.environ["TEST_HOST_CERTS"]).start().push_now()
    assert statuses(client, name).keys() == {"own__web-0", "own__web-1"}

"""The Flask example under gunicorn, on a real replica."""

import json
import os
import re
import signal
import socket
import subprocess
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection

import pytest
from support import FULL, PACKAGE, assert_nobody_is_paged, python, sample, select, statuses, total, until

from unum_client import OperationalError

EXAMPLES = PACKAGE / "examples"
WORKERS = 2


@pytest.fixture
def gunicorn(name, endpoint, certs, tmp_path, monkeypatch):
    monkeypatch.setenv("UNUM_HTTP_ENDPOINTS", endpoint)
    monkeypatch.setenv("UNUM_CERTS", certs)
    arguments = f'{name!r}, "web_1", interval=1, stop_timeout=10'
    service = (EXAMPLES / "flask_service.py").read_text().replace('"web", "web_1"', arguments)
    # A loaded test machine can take longer than the default wait.
    config = (EXAMPLES / "gunicorn.conf.py").read_text().replace("start()", "start(wait=20)")
    (tmp_path / "gunicorn.conf.py").write_text(config)

    @contextmanager
    def run(*flags, more_code=""):
        (tmp_path / "flask_service.py").write_text(service + more_code)
        with socket.create_server(("127.0.0.1", 0)) as listener, open(tmp_path / "log", "w") as log:
            command = ["-m", "gunicorn", "--no-control-socket", "-w", WORKERS, "-b", f"fd://{listener.fileno()}"]
            command += [*flags, "flask_service:app"]
            options = {"cwd": tmp_path, "pass_fds": [listener.fileno()], "start_new_session": True}
            with python(*command, stdout=log, stderr=subprocess.STDOUT, **options) as master:
                master.port, master.log = listener.getsockname()[1], (tmp_path / "log").read_text
                try:
                    yield master
                finally:
                    print(master.log())
                    with suppress(ProcessLookupError):
                        os.killpg(master.pid, signal.SIGKILL)

    return run


def greet(master):
    with closing(HTTPConnection("127.0.0.1", master.port, timeout=30)) as connection:
        connection.request("GET", "/ann")
        return json.load(connection.getresponse())["message"]


def booted(master):
    return [int(pid) for pid in re.findall(r"Booting worker with pid: (\d+)", master.log())]


@pytest.mark.parametrize("flags", [["--preload"], []] if FULL else [["--preload"]], ids=str)
def test_recycled_workers_keep_the_settings_and_do_not_pile_up(client, name, gunicorn, flags):
    restarts, requests = (200, 50) if FULL else (8, 5)
    ids = {f"web_1-{number}" for number in range(WORKERS)}
    with gunicorn("--max-requests", requests, *flags) as master:
        until(lambda: statuses(client, name).keys() == ids)
        assert greet(master) == "Hello, ann"
        visits = "SELECT name, total FROM cluster_visits WHERE node_type = ? AND total > 0"
        until(lambda: select(client, visits, name) == [("ann", 1)])
        assert len(select(client, "SELECT id FROM cluster_node_infos WHERE node_type = ?", name)) == WORKERS

        client.query(f"SET CONFIG {name} greeting = 'Hi' WAIT")
        with pytest.raises(OperationalError) as failed:
            client.query(f"SET CONFIG {name} greeting = '{'o' * 21}' WAIT")
        assert failed.value.diagnostic.code == "change_failed"
        while len(booted(master)) < WORKERS + restarts:
            assert greet(master) == "Hi, ann"
        until(lambda: len(statuses(client, name)) == WORKERS)
        # This includes removed nodes. A worker skips a number while a sibling cleans it up.
        assert len(select(client, "SELECT id FROM last_known.nodes WHERE node_type = ?", name)) <= WORKERS + 1
        assert_nobody_is_paged(client, name)

        change_id = client.query(f"SET CONFIG {name} greeting = 'Hey' WAIT")[0]["change_id"]
        assert greet(master) == "Hey, ann"
        client.query(f"ROLLBACK CHANGE {change_id}")
        values = "SELECT value FROM cluster_config WHERE node_type = ?"
        until(lambda: select(client, values, name) == [("Hi",)] * WORKERS)
        master.terminate()
        assert master.wait(30) == 0
        assert statuses(client, name) == {}


def test_reload_and_killed_workers_leave_one_node_for_each_worker(client, name, gunicorn):
    def leases():
        return set(select(client, "SELECT id, epoch FROM nodes WHERE node_type = ?", name))

    with gunicorn("--preload") as master:
        before = until(lambda: len(now := leases()) == WORKERS and now)
        master.send_signal(signal.SIGHUP)
        before = until(lambda: len(now := leases()) == WORKERS and not now & before and now)
        for pid in booted(master)[-WORKERS:]:
            os.kill(pid, signal.SIGKILL)
        until(lambda: len(now := leases()) == WORKERS and not now & before)
        assert greet(master) == "Hello, ann"
        assert len(select(client, "SELECT id FROM last_known.nodes WHERE node_type = ?", name)) <= 2 * WORKERS
        assert_nobody_is_paged(client, name)


def test_start_in_the_master_is_reported(gunicorn):
    with gunicorn("--preload", more_code="node.start(wait=20)\n") as master:
        until(lambda: "a node was started in gunicorn's master" in master.log())


@pytest.mark.parametrize("sample_every", [None, 70], ids=["two samples", "many samples"])
def test_total_of_recycled_workers_is_exact(client, name, gunicorn, sample_every):
    since = sample(client)
    with gunicorn("--preload", "--max-requests", 50) as master:
        for number in range(1, 501):
            assert greet(master) == "Hello, ann"
            if sample_every and number % sample_every == 0:
                sample(client)
        # A worker that is signalled while it boots can miss the signal.
        until(lambda: len(statuses(client, name)) == WORKERS)
        master.terminate()
        assert master.wait(60) == 0
        assert len(booted(master)) >= 10 and "are lost" not in master.log()
    assert total(client, "visits", name, since) == (500, False)


def test_total_of_killed_workers_is_a_lower_bound(client, name, gunicorn):
    def processes():
        return set(select(client, "SELECT process FROM cluster_table_declarations WHERE node_type = ?", name))

    def wait_for_workers(ended):
        return until(lambda: len(now := processes()) == WORKERS and not now & ended and now)

    pushed = "SELECT SUM(total) FROM cluster_visits WHERE node_type = ?"
    since, requests = sample(client), 0
    with gunicorn("--preload") as master:
        running = wait_for_workers(set())
        for number in range(3):
            for _ in range(100):
                assert greet(master) == "Hello, ann"
            until(lambda: select(client, pushed, name) == [(100,)])
            for _ in range(20):
                assert greet(master) == "Hello, ann"
            requests += 120
            for pid in booted(master)[-WORKERS:]:
                os.kill(pid, signal.SIGKILL)
            running = wait_for_workers(running)
            if number == 0:
                sample(client)
        counted, is_lower_bound = total(client, "visits", name, since)
    assert 300 <= counted <= requests and is_lower_bound

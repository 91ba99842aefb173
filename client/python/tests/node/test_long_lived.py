"""Clients that outlive their certificate or their timeout, on a real replica."""

import os
import shutil
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest
from support import select, until

from unum_client import Client, OperationalError


@pytest.mark.parametrize("use", [Client.query, lambda client, sql: next(client.watch(sql))], ids=["query", "watch"])
def test_client_uses_a_reissued_certificate(endpoint, certs, tmp_path, monkeypatch, use):
    directory = shutil.copytree(os.environ["TEST_NODE_CERTS"], tmp_path / "certs")
    monkeypatch.chdir(tmp_path)
    client = Client(endpoint, certs="certs")
    monkeypatch.chdir(directory)
    with pytest.raises(OperationalError):
        use(client, "SELECT id FROM nodes")
    shutil.copytree(certs, directory, dirs_exist_ok=True)
    use(client, "SELECT id FROM nodes")
    (directory / "key.pem").write_text("half written")
    use(client, "SELECT id FROM nodes")


def test_wait_beyond_the_timeout_ends_as_pending(endpoint, certs, run_program, name):
    program = run_program("new_node(interval=600).setting('level', Setting('info')).start(wait=30)")
    program.process.send_signal(signal.SIGSTOP)
    client = Client(endpoint, certs=certs, timeout=2, retry_for=0)
    with pytest.raises(OperationalError) as expired:
        client.query(f"SET CONFIG {name} level = 'debug' WAIT 4s")
    assert (expired.value.status, expired.value.diagnostic.code) == (409, "change_pending")
    assert select(client, "SELECT state FROM config_change_nodes WHERE node_type = ?", name) == [("pending",)]


def test_watch_over_tls_ends_when_another_thread_closes_it(client):
    watch = client.watch("SELECT 1", interval=60)
    next(watch)
    with ThreadPoolExecutor() as pool:
        reader = pool.submit(next, watch, None)
        until(lambda: watch._batches.gi_running)
        watch.close()
        assert reader.result(30) is None

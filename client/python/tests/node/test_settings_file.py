"""The settings file, with a real replica and without one."""

import codecs
import json
import os
import socket
import subprocess
import threading
from contextlib import suppress

import pytest
from support import free_port, logged, select, until

from unum_client import DatabaseError, InterfaceError, Node, Setting, SettingsOrigin
from unum_client._node import lease, publisher, settings_file


@pytest.fixture
def path(tmp_path):
    return tmp_path / "settings.json"


@pytest.fixture
def offline_node(new_node, path, monkeypatch):
    monkeypatch.setattr(settings_file, "FILE_DELAY_S", 0.1)
    monkeypatch.setattr(publisher, "SETTINGS_WAIT_S", 0)
    # The first push fails before the file is due.
    monkeypatch.setattr(lease, "RETRY_FOR_S", 0)
    # A port that is bound but not listening refuses connections.
    with socket.socket() as closed:
        port = free_port()
        closed.bind(("127.0.0.1", port))
        node = new_node(endpoints=f"127.0.0.1:{port}", settings_file=path)
        yield node
        node.stop()


def document(name, values):
    return {"format": 1, "node_type": name, "values": values}


def stored(path):
    return json.loads(path.read_text())["values"]


def test_start_applies_the_file_as_a_set(offline_node, name, path):
    values = {"min": "50", "max": "200", "unknown": "1", "size": "large"}
    path.write_text(json.dumps(document(name, values)))
    high = Setting(10)
    low = Setting(1, validate=lambda value: value <= high.get())
    offline_node.setting("min", low).setting("max", high).setting("size", Setting(1)).start(wait=30)
    assert (low.get(), high.get()) == (50, 200)
    assert offline_node.wait_for_settings(0) is SettingsOrigin.FILE
    assert offline_node.status().setting_errors.keys() == {"size"}


def city_file(name, newline="\n"):
    """The city is on line 5."""
    return json.dumps(document(name, {"city": "Zürich"}), ensure_ascii=False, indent=2).replace("\n", newline)


@pytest.mark.parametrize("newline", ["\n", "\r\n"], ids=["lf", "crlf"])
@pytest.mark.parametrize(
    ("mark", "encoding"), [("", "utf-8"), ("\ufeff", "utf-8"), ("\ufeff", "utf-16-le"), ("\ufeff", "utf-16-be")]
)
def test_file_is_utf_8_or_has_a_byte_order_mark(offline_node, name, path, mark, encoding, newline):
    path.write_bytes((mark + city_file(name, newline)).encode(encoding))
    city = Setting("")
    offline_node.setting("city", city).start(wait=30)
    assert city.get() == "Zürich"


@pytest.mark.parametrize(
    ("mark", "encoding", "cause"),
    [
        (b"", "latin-1", "line 5 is not UTF-8"),
        (codecs.BOM_UTF8, "latin-1", "line 5 is not UTF-8"),
        (b"", "utf-16-le", "line 1 is not UTF-8"),
        (b"", "utf-16-be", "line 1 is not UTF-8"),
        (codecs.BOM_UTF32_LE, "utf-32-le", "line 1 is not UTF-16"),
    ],
)
def test_other_encoding_is_reported_with_its_line(offline_node, name, path, mark, encoding, cause):
    path.write_bytes(mark + city_file(name).encode(encoding))
    status = offline_node.setting("city", Setting("")).start(wait=30).status()
    assert status.settings_origin is SettingsOrigin.DEFAULTS
    assert f"{path}: {cause}; convert the file" in status.settings_file_error


SECRETS = {
    "db.pass": "hunter2",
    "jwt.signing_key": "hunter2",
    "sslKey2": "hunter2",
    "secrets.db": "hunter2",
    "sql.connection_string": "hunter2",
    "stripe": "sk_live_hunter2" + "0" * 20,
    "alerts": "https://hooks.slack.com/services/T0/B0/hunter2",
    "header": "Authorization: Bearer hunter2hunter2",
    "feed": "https://feed.example/?a=1&apikey=hunter2",
    "command": "backup --token hunter2",
    "source": "app:hunter2@tcp(db)/shop",
}
ORDINARY = {"auth.mode": "strict", "primary_key": "id", "token.url": "https://a.example/?key=1", "keyboard": "sk-1"}


def test_secret_that_the_replica_would_mask_stays_out_of_the_file_and_the_table(client, new_node, name, path):
    def set_values():
        # It fails until the replica has committed the node's key.
        assignments = ", ".join(f"`{key}` = '{value}'" for key, value in (SECRETS | ORDINARY).items())
        with suppress(DatabaseError):
            return client.query(f"SET CONFIG {name} {assignments} WAIT")

    node = new_node(settings_file=path)
    for key in SECRETS | ORDINARY:
        node.setting(key, Setting(""))
    with node.start(wait=30):
        until(set_values)
    assert stored(path) == ORDINARY
    published = dict(select(client, "SELECT `key`, value FROM last_known.config WHERE node_type = ?", name))
    assert published == dict.fromkeys(SECRETS, "******") | ORDINARY


def test_crashing_value_in_the_file_is_not_applied_after_its_rollback(client, name, path, run_program):
    def start(on_change):
        return run_program(f"""
from unum_client._node import settings_file
# A busy test machine must not look like an outage.
settings_file.FILE_DELAY_S = 30
size = Setting(1, on_change={on_change})
node = new_node(settings_file={str(path)!r}).setting("size", size).start(wait=30)
""")

    first = start(None)
    [change] = client.query(f"SET CONFIG {name} size = 0 WAIT")
    until(lambda: path.exists() and stored(path) == {"size": "0"})
    first.kill()
    client.query(f"ROLLBACK CHANGE {change['change_id']}")
    successor = start("lambda size: size or os._exit(1)")
    assert successor.eval("node.status().settings_origin.name, size.get()") == ("CLUSTER", 1)
    until(lambda: stored(path) == {})


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        (b"", "not valid JSON"),
        (b'{"format": 1, "no', "not valid JSON"),
        (b"[" * 100_000, "not valid JSON"),
        (b" " * ((16 << 20) + 1), "the limit is 16777216"),
        (b'{"format": 2}', "format 1"),
        (b'{"format": 1, "node_type": "mail", "values": {"size": "2"}}', "node type 'mail'"),
        (b'{"format": 1, "node_type": "NAME", "values": {"size": 2}}', "strings"),
    ],
    ids=["empty", "torn", "deep", "large", "format", "type", "number"],
)
def test_unusable_file_is_reported_and_ignored(offline_node, name, path, caplog, content, cause):
    path.write_bytes(content.replace(b"NAME", name.encode()))
    status = offline_node.setting("size", Setting(1)).start(wait=30).status()
    assert status.settings_origin is SettingsOrigin.DEFAULTS
    assert cause in status.settings_file_error and str(path) in status.settings_file_error
    assert sum(cause in line for line in logged(caplog, name)) == 1


def test_damaged_file_is_reported_and_replaced(new_node, name, path, caplog):
    path.write_text('{"form')
    node = new_node(settings_file=path).setting("size", Setting(1)).start()
    until(lambda: any("replaced the damaged settings file" in line for line in logged(caplog, name)))
    until(lambda: node.status().settings_file_error is None)
    assert stored(path) == {}


@pytest.mark.parametrize("create", [os.mkfifo, lambda path: path.write_text(json.dumps(document("mail", {})))])
def test_foreign_file_is_not_replaced(new_node, path, create):
    create(path)
    before = path.stat().st_ino
    node = new_node(settings_file=path).setting("size", Setting(1)).start()
    until(lambda: "cannot write" in str(node.status().settings_file_error))
    assert path.stat().st_ino == before


def test_hanging_write_delays_no_push_or_change(client, new_node, name, path, monkeypatch):
    gate = threading.Event()
    monkeypatch.setattr(settings_file.os, "fsync", lambda _: gate.wait())
    # Creating the key for secrets syncs too.
    monkeypatch.setattr("unum_client._node.config_requests.ConfigRequests._opening_key", lambda _: {})
    with new_node(settings_file=path).setting("size", Setting(1)).start(wait=30):
        assert client.query(f"SET CONFIG {name} size = 2 WAIT")[0]["state"] == "applied"
        assert not path.exists()
        gate.set()
    assert stored(path) == {"size": "2"}


def test_workers_share_a_file(client, new_node, name, path):
    nodes = [new_node(workers=True, settings_file=path).setting("size", Setting(1)).start(wait=30) for _ in range(3)]
    until(path.exists)
    for size in range(2, 7):
        client.query(f"SET CONFIG {name} size = {size} WAIT")
        assert stored(path).keys() <= {"size"}
    for node in nodes:
        assert node.status().settings_file_error is None
        node.stop()
    assert stored(path) == {"size": "6"}


@pytest.mark.parametrize(
    ("own", "systemd", "expected"),
    [("own", "first", "own"), (None, "first:second", "first"), ("", "first", "first"), ("", "", None)],
)
def test_state_directory_gets_a_file_by_default(name, endpoint, certs, tmp_path, monkeypatch, own, systemd, expected):
    monkeypatch.chdir(tmp_path)
    for directory in "own", "first", "second":
        (tmp_path / directory).mkdir()
    if own is not None:
        monkeypatch.setenv("UNUM_STATE_DIR", own)
    monkeypatch.setenv("STATE_DIRECTORY", systemd)

    for endpoints in f"https://{endpoint}, {endpoint}", [endpoint, f"https://{endpoint}"]:
        node = Node(endpoints, name, "a", certs=certs, stop_timeout=10)
        node.setting("size", Setting(1)).start(wait=30).stop()
    digest = subprocess.check_output(["sha256sum"], input=f"{endpoint}\nhttps://{endpoint}", text=True)
    files = [tmp_path / expected / f"unum-settings-{name}-{digest[:16]}.json"] if expected else []
    assert list(tmp_path.rglob("*.json")) == files


def test_state_directory_is_unused_with_another_file_or_without_settings(new_node, path, tmp_path, monkeypatch):
    monkeypatch.setenv("UNUM_STATE_DIR", str(tmp_path))
    new_node().start(wait=30).stop()
    new_node(settings_file=path).setting("size", Setting(1)).start(wait=30).stop()
    assert list(tmp_path.iterdir()) == [path]


@pytest.mark.parametrize("invalid", ["", True])
def test_invalid_path_is_an_error_where_it_is_passed(new_node, invalid):
    with pytest.raises(InterfaceError, match="invalid settings_file"):
        new_node(settings_file=invalid)

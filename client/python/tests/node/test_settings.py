"""A node's settings on a real replica."""

import inspect
import itertools
import shutil
import threading
from concurrent.futures import Future
from contextlib import suppress
from datetime import timedelta
from enum import Enum
from unittest.mock import patch

import pytest
from support import logged, select, until

from unum_client import DatabaseError, InterfaceError, OperationalError, Setting, SettingsOrigin, dbapi
from unum_client._node import applier, desired, stream
from unum_client._node.lease import Lease
from unum_client._node.problems import Problems


class Mode(Enum):
    FAST = "fast"
    SAFE = "safe"


@pytest.fixture
def change(client, name):
    """Sets a value on all nodes of the test, and returns the change's ID when each has responded."""

    def run(key, value):
        change_id = client.query(f"SET CONFIG {name} {key} = '{value}'")[0]["change_id"]
        until(lambda: all(state != "pending" for state, _ in outcomes(client, change_id)))
        return change_id

    return run


def outcomes(client, change_id):
    return select(client, "SELECT state, error FROM config_change_nodes WHERE change_id = ?", change_id)


def published(client, name, key):
    sql = "SELECT value, type, default_value, secret, description FROM cluster_config WHERE node_type = ? AND `key` = ?"
    return select(client, sql, name, key)[0]


@pytest.mark.parametrize(
    ("setting", "text", "value", "row"),
    [
        (Setting(False), "ON", True, ("true", "boolean", "false")),
        (Setting(1), "-12", -12, ("-12", "integer", "1")),
        (Setting(0.5), "1e3", 1000.0, ("1000.0", "number", "0.5")),
        (Setting(""), " é ", " é ", (" é ", "text", "")),
        (Setting(timedelta(minutes=90)), "1m1.5s", timedelta(seconds=61.5), ("61500ms", "duration", "90m")),
        (Setting("a", choices=["a", "b"]), "B", "b", ("b", "enum(a,b)", "a")),
        (Setting(Mode.FAST), "safe", Mode.SAFE, ("safe", "enum(fast,safe)", "fast")),
    ],
)
def test_value_is_typed_and_visible_once_applied(client, new_node, name, change, setting, text, value, row):
    new_node().setting("tuning", setting).start().push_now()
    assert [state for state, _ in outcomes(client, change("tuning", text))] == ["applied"]
    assert repr(setting.get()) == repr(value)
    assert published(client, name, "tuning")[:3] == row


def test_callback_follows_a_change_a_rollback_and_a_reset(client, new_node, name, change):
    seen = []
    size = Setting(1, on_change=lambda value: seen.append((value, size.get())), description="Pool size")
    new_node().setting("pool.size", size).start().push_now()
    assert published(client, name, "pool.size")[3:] == (False, "Pool size")
    change("pool.size", 2)
    client.query(f"ROLLBACK CHANGE {change('pool.size', 3)}")
    until(
        lambda: not select(client, "SELECT 1 FROM config_change_nodes WHERE node_type = ? AND state = 'pending'", name)
    )
    assert published(client, name, "pool.size")[0] == "2"
    assert not client.query(f"RESET CONFIG {name} pool.size").warnings
    until(lambda: published(client, name, "pool.size")[0] == "1")
    assert seen == [(2, 2), (3, 3), (2, 2), (1, 1)]


def test_dbapi_update_is_refused_unless_autocommit_is_on(client, endpoint, certs, new_node, name):
    size = Setting(1)
    new_node().setting("size", size).start(wait=30)
    update = "UPDATE cluster_config SET value = '2' WHERE node_type = ? AND `key` = 'size'"

    with dbapi.connect(endpoint, certs=certs) as connection:
        with pytest.raises(DatabaseError, match="(?i)autocommit") as refused:
            connection.cursor().execute(update, [name])
        connection.rollback()
    assert refused.value.diagnostic.code == "read_only"
    assert not select(client, "SELECT change_id FROM config_change_nodes WHERE node_type = ?", name)
    assert size.get() == 1

    with dbapi.connect(endpoint, certs=certs, autocommit=True) as connection:
        connection.cursor().execute(update, [name])
    until(lambda: size.get() == 2)


def at_most_ten(value):
    if value > 10:
        raise ValueError("at most 10")
    return True


@pytest.mark.parametrize(
    ("options", "reason"),
    [
        ({"validate": lambda value: value <= 10}, "the program's validator returned False"),
        ({"validate": at_most_ten}, "ValueError: at most 10"),
        ({"on_change": at_most_ten}, "ValueError: at most 10"),
    ],
)
def test_bad_value_is_rejected_and_changes_nothing(client, new_node, change, options, reason):
    size = Setting(1, **options)
    new_node().setting("pool.size", size).start().push_now()
    change("pool.size", 2)
    assert outcomes(client, change("pool.size", 11)) == [("rejected", reason)]
    assert size.get() == 2


@pytest.mark.parametrize("option", ["validate", "on_change"])
def test_returned_coroutine_is_closed_and_rejects_the_value(client, new_node, change, option):
    async def resize():
        pass

    coroutine = resize()
    size = Setting(1, **{option: lambda _: coroutine})
    new_node().setting("size", size).start(wait=30)
    [(state, error)] = outcomes(client, change("size", 2))
    assert state == "rejected" and error.startswith(f"{option} returned a coroutine")
    assert size.get() == 1
    assert inspect.getcoroutinestate(coroutine) == inspect.CORO_CLOSED


def test_callback_may_return_a_future(client, new_node, change):
    new_node().setting("size", Setting(1, on_change=lambda _: Future())).start(wait=30)
    assert outcomes(client, change("size", 2))[0][0] == "applied"


def test_waiting_for_settings_needs_no_lease(client, new_node, change):
    new_node().setting("level", Setting("info")).start(wait=30)
    change_id = change("level", "debug")
    level = Setting("info")
    node = new_node().setting("level", level)
    with pytest.raises(InterfaceError, match="call start"):
        node.wait_for_settings(0)
    assert node.start().wait_for_settings(30) is SettingsOrigin.CLUSTER
    assert level.get() == "debug"
    assert not node.status().is_publishing

    rejecting = new_node().setting("level", Setting("info", choices=["info"])).start(wait=30)
    assert rejecting.status().setting_errors == {"level": "ValueError: expected one of info"}
    assert outcomes(client, change_id)[0][0] == "applied"


def test_late_rejection_is_reported_and_the_default_is_not_validated(client, new_node, name, change, monkeypatch):
    monkeypatch.setattr(applier, "APPLY_TIMEOUT_S", 0.5)
    gate, calls = threading.Event(), []
    size = Setting(0, validate=lambda value: (calls.append(value), gate.wait(), value == 2)[-1])
    new_node().setting("size", size).setting("other", Setting(0)).start().push_now()
    late = change("size", 1)
    gate.set()
    others = itertools.count(1)
    until(lambda: change("other", next(others)) and outcomes(client, late)[0][0] == "rejected")
    client.query(f"ROLLBACK CHANGE {change('size', 2)} WAIT")
    # A rejected value is validated again if another key of its message has changed.
    assert size.get() == 0 and calls in ([1, 2], [1, 1, 2])


def test_removal_on_stop_keeps_the_values(new_node, change):
    level = Setting("info")
    before = set(threading.enumerate())
    with new_node(remove_on_stop=True).setting("level", level) as node:
        node.push_now()
        change("level", "debug")
    until(lambda: set(threading.enumerate()) <= before)
    assert level.get() == "debug"


def test_secret_is_masked_and_survives_a_restart(client, new_node, name, certs, tmp_path, caplog):
    directory = shutil.copytree(certs, tmp_path / "certs")
    (directory / "secrets.key").unlink(missing_ok=True)

    def start():
        secret = Setting("hunter0", secret=True, validate=lambda value: int(value.removeprefix("hunter")))
        node = new_node(certs=directory, remove_on_stop=True).setting("signing", secret)
        return node.setting("db.password", Setting("hunter1")).start(wait=30), secret

    def try_to_set(value):
        # It fails until the replica has committed the node's key.
        with suppress(DatabaseError):
            return client.query(f"SET CONFIG {name} signing = '{value}' WAIT")

    node, secret = start()
    until(lambda: try_to_set("hunter2"))
    assert secret.get() == "hunter2"
    with pytest.raises(OperationalError) as failed:
        client.query(f"SET CONFIG {name} signing = 'hunter_bad' WAIT")
    assert failed.value.diagnostic.code == "change_failed" and "hunter" not in str(failed.value)
    assert secret.get() == "hunter2"
    for table in "cluster_config", "config_change_nodes":
        assert "hunter" not in repr(select(client, f"SELECT * FROM {table} WHERE node_type = ?", name))
    assert "_bad" not in caplog.text and "ValueError" in caplog.text
    assert (directory / "secrets.key").stat().st_mode & 0o777 == 0o600
    node.stop()
    assert start()[1].get() == "hunter2"


def test_setting_that_only_the_replica_masks_can_be_changed(client, new_node, name, monkeypatch):
    def try_to_set(value):
        with suppress(DatabaseError):
            return client.query(f"SET CONFIG {name} db.password = '{value}' WAIT")

    monkeypatch.setattr("unum_client._node.setting.looks_secret", lambda *_: False)
    seen = []
    node = new_node().setting("db.password", Setting("hunter0", on_change=seen.append)).start(wait=30)
    until(lambda: try_to_set("hunter1"))
    client.query(f"ROLLBACK CHANGE {try_to_set('hunter2')[0]['change_id']} WAIT")
    node.push_now()
    assert not select(client, "SELECT reason FROM config_drift WHERE node_type = ?", name)
    client.query(f"RESET CONFIG {name} db.password")
    until(lambda: seen == ["hunter1", "hunter2", "hunter1", "hunter0"])
    node.push_now()
    status = node.status()
    assert (status.settings_origin, status.setting_errors, status.table_errors) == (SettingsOrigin.CLUSTER, {}, {})
    assert published(client, name, "db.password")[:3] == ("******", "text", "******")


def test_lasting_failure_of_the_stream_is_logged_once(new_node, name, caplog, monkeypatch):
    monkeypatch.setattr(stream, "LINE_BYTES_MAX", 1)
    new_node(interval=0.1).setting("level", Setting("info")).start()
    until(lambda: logged(caplog, name))
    monkeypatch.setattr(stream, "LINE_BYTES_MAX", 1000)
    until(lambda: len(logged(caplog, name)) > 1)
    assert ["cannot receive settings" in line for line in logged(caplog, name)] == [True, False]


def test_value_is_applied_after_a_hung_callback_despite_many_reconnects():
    gate = threading.Event()
    size = Setting(0, on_change=lambda _: gate.wait())
    wanted = desired.Desired({"size": size}, Problems("web/a", threading.Event()))

    def deliver(kind, change, attempts):
        entry = {"change": change, "key": "size", "value": str(change), "attempts": attempts}
        wanted.follow({"complete": True, "values": [], "settled": [], kind: [entry]})
        return wanted.unsent["size"]["outcome"]

    with patch.object(applier, "APPLY_TIMEOUT_S", 0.01):
        assert deliver("values", 1, 0) == applier.FAILED
    # Each new stream asks for the failed value again.
    for attempts in range(2 * desired.RETRIES_MAX):
        assert deliver("values", 2, attempts) == applier.FAILED
    gate.set()
    until(lambda: deliver("settled", 2, 2 * desired.RETRIES_MAX) == applier.APPLIED)
    assert size.get() == 2
    wanted.close()


def test_stream_backs_off_while_the_push_before_a_report_is_rejected(client, new_node, name):
    node = new_node().setting("level", Setting("info")).start(wait=30)
    with patch.object(Lease, "push", side_effect=OperationalError("over the quota")):
        client.query(f"SET CONFIG {name} level = 'debug'")
        until(lambda: node._publisher._stream._backoff.rounds >= 5)
    until(lambda: published(client, name, "level")[0] == "debug")

"""A service's settings while its processes are deployed, paused, killed and removed."""

import shutil
import signal
from contextlib import suppress

import pytest
from support import select, statuses, until

from unum_client import DatabaseError

SIZE = "{'size': Setting(1, on_change=seen.append)}"
BOUNDS = """{
    'min': Setting(1, validate=lambda value: value <= settings['max'].get()),
    'max': Setting(10, validate=lambda value: value >= settings['min'].get()),
}"""
EPHEMERAL = {"unum.ephemeral": "true"}


@pytest.fixture
def start(run_program):
    def run(node_id, settings=SIZE, **options):
        return run_program(f"""
from datetime import timedelta
seen = []
settings = {settings}
node = new_node({node_id!r}, **{options})
for key, setting in settings.items():
    node.setting(key, setting)
node.start(wait=30)
""")

    return run


def values(program):
    return program.eval("{key: setting.get() for key, setting in settings.items()}")


def drift(client, name):
    sql = "SELECT node_id, `key` FROM config_drift WHERE node_type = ? AND reason <> 'peers' ORDER BY 1, 2"
    return select(client, sql, name)


def service_values(client, name):
    return dict(select(client, "SELECT `key`, value FROM information_schema.service_config WHERE node_type = ?", name))


@pytest.mark.parametrize("option", ["", "ENFORCE"])
@pytest.mark.parametrize(
    "setting",
    ["'pool.size': Setting(1)", "'size': Setting(timedelta(0))", "'size': Setting(1, on_change=lambda _: 1 / 0)"],
    ids=["renamed", "retyped", "raising"],
)
def test_value_survives_a_deploy_that_is_rolled_back(client, name, start, setting, option):
    programs = [start(node_id) for node_id in "ab"]
    client.query(f"SET CONFIG {name} size = 5 {option} WAIT")
    for program in programs:
        program.stop()
    programs = [start(node_id, f"{{{setting}, 'other': Setting(0)}}") for node_id in "ab"]
    # Reports are sent in order, so any rejection has arrived after this.
    client.query(f"SET CONFIG {name} other = 1 WAIT")
    for program in programs:
        program.stop()
    assert [values(start(node_id)) for node_id in "abc"] == [{"size": 5}] * 3


def test_rejecting_process_gets_the_previous_value_and_shows_as_drift(client, name, start):
    first = start("a")
    client.query(f"SET CONFIG {name} size = 2 WAIT")
    client.query(f"SET CONFIG {name} size = 5 WAIT")
    first.stop()
    strict = start("a", "{'size': Setting(1, validate=lambda value: value < 5)}")
    until(lambda: values(strict) == {"size": 2})
    assert values(start("b")) == {"size": 5}
    until(lambda: drift(client, name) == [("a", "size")])
    assert strict.eval("node.status().setting_errors") == {"size": "the program's validator returned False"}
    strict.stop()
    assert values(start("a")) == {"size": 5}
    until(lambda: not drift(client, name))


def test_dependent_values_are_restored_together(client, name, start):
    first = start("a", BOUNDS)
    for assignment in "max = 100", "min = 50", "max = 200":
        client.query(f"SET CONFIG {name} {assignment} WAIT")
    first.stop()
    assert values(start("a", BOUNDS)) == {"min": 50, "max": 200}


def test_dependent_values_change_together(client, name, start):
    program = start("a", BOUNDS)
    for low, high in (50, 200), (2, 5):
        result = client.query(f"SET CONFIG {name} min = {low}, max = {high} WAIT")
        assert [row["state"] for row in result] == ["applied"] * 2
        assert values(program) == {"min": low, "max": high}


@pytest.mark.parametrize("target", ["{}", "'{}/a'"], ids=["type", "own"])
def test_value_survives_a_pause_that_removes_the_node(client, name, start, target):
    program = start("a", SIZE + " | {'other': Setting(0)}", labels=EPHEMERAL)
    client.query(f"SET CONFIG {target.format(name)} size = 5 WAIT")
    program.process.send_signal(signal.SIGSTOP)
    until(lambda: not statuses(client, name))
    program.process.send_signal(signal.SIGCONT)
    until(lambda: statuses(client, name) == {"a": "up"})
    client.query(f"SET CONFIG {name} other = 1")
    until(lambda: values(program)["other"] == 1)
    assert program.eval("seen") == [5]


def test_value_survives_drop_node(client, name, start):
    program = start("a")
    client.query(f"SET CONFIG {name} size = 5 WAIT")
    client.query(f"DROP NODE '{name}/a'")
    until(lambda: statuses(client, name) == {"a": "up"})
    client.query(f"SET CONFIG {name} size = 6")
    until(lambda: 6 in program.eval("seen"))
    assert program.eval("seen") == [5, 6]


def test_successor_of_a_frozen_process_has_current_values_before_the_lease(client, name, start):
    frozen = start("a", interval=600)
    client.query(f"SET CONFIG {name} size = 5 WAIT")
    frozen.process.send_signal(signal.SIGSTOP)
    successor = start("a")
    assert values(successor) == {"size": 5}
    client.query(f"SET CONFIG {name} size = 6")
    until(lambda: values(successor) == {"size": 6})
    assert not successor.eval("node.status().is_publishing")


def test_missing_secret_shows_in_the_status_and_as_drift(client, name, start, certs, tmp_path):
    def set_secret():
        # It fails until the replica has committed each node's key.
        with suppress(DatabaseError):
            return client.query(f"SET CONFIG {name} signing = 'hunter2' WAIT")

    secret = "{'signing': Setting('', secret=True)}"
    directory = str(shutil.copytree(certs, tmp_path / "certs"))
    start("a", secret, certs=directory)
    until(set_secret)
    other_key = shutil.copytree(certs, tmp_path / "other_key", ignore=shutil.ignore_patterns("secrets.key"))
    new = start("b", secret, certs=str(other_key))
    assert values(new) == {"signing": ""}
    until(lambda: drift(client, name) == [("b", "signing")])
    assert new.eval("node.wait_for_settings(30).name, node.status().settings_origin.name") == ("INCOMPLETE",) * 2
    assert "not encrypted for this node" in new.eval("node.status().setting_errors")["signing"]

    until(set_secret)
    assert values(new) == {"signing": "hunter2"}
    assert new.eval("node.status().setting_errors, node.wait_for_settings(0).name") == ({}, "CLUSTER")
    assert drift(client, name) == []
    without_lease = start("a", secret, certs=directory)
    assert values(without_lease) == {"signing": "hunter2"}


def test_secret_that_was_encrypted_for_another_key_is_incomplete(client, name, start, certs, tmp_path):
    def set_secret():
        with suppress(DatabaseError):
            return client.query(f"SET CONFIG {name} signing = 'hunter2' WAIT")

    settings = "{'signing': Setting('', secret=True), 'other': Setting(0)}"
    directory = shutil.copytree(certs, tmp_path / "certs")
    old = start("a", settings, certs=str(directory))
    until(set_secret)
    old.stop()
    (directory / "secrets.key").unlink()

    new = start("a", settings, certs=str(directory))
    assert new.eval("node.wait_for_settings(30).name") == "INCOMPLETE"
    # The node has followed the message without the rejected secret once it reports a later change.
    client.query(f"SET CONFIG {name} other = 1 WAIT")
    assert (values(new), new.eval("node.wait_for_settings(0).name")) == ({"signing": "", "other": 1}, "INCOMPLETE")


def test_service_without_nodes_can_be_changed_and_listed(client, name, start):
    start("a", remove_on_stop=True).stop()
    assert statuses(client, name) == {}
    client.query(f"SET CONFIG {name} size = 2")
    assert service_values(client, name) == {"size": "2"}
    assert values(start("b")) == {"size": 2}


def test_newer_value_replaces_one_that_is_pending_on_a_down_node(client, name, start):
    running = start("a")
    start("b").kill()
    until(lambda: statuses(client, name)["b"] == "down")
    client.query(f"SET CONFIG {name} size = 2")
    applied = "SELECT 1 FROM config_change_nodes WHERE node_type = ? AND state = 'applied'"
    until(lambda: select(client, applied, name))
    client.query(f"SET CONFIG {name} size = 3")
    until(lambda: values(running) == {"size": 3})
    assert [start(node_id).eval("seen") for node_id in "bc"] == [[3], [3]]


@pytest.mark.parametrize("start", ["node.start()", "node.__enter__()"])
def test_deployed_process_never_sees_a_kill_switch_at_its_default(client, name, run_program, start):
    def deploy(node_id):
        return run_program(f"""
enabled = Setting(True)
node = new_node({node_id!r}, interval=600).setting("pay.enabled", enabled)
{start}
first_seen = enabled.get()
""")

    old = deploy("a")
    old.eval("node.push_now()")
    client.query(f"SET CONFIG {name} pay.enabled = false WAIT")
    old.kill()
    # The first one must wait for its predecessor's lease.
    assert [deploy(node_id).eval("first_seen") for node_id in "ab"] == [False, False]

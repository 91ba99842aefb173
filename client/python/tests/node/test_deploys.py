"""A service's settings while its processes are deployed, killed and removed."""

import pytest
from support import select, statuses, until

SIZE = "{'size': Setting(1, on_change=seen.append)}"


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

"""`SET CONFIG` on a running node, and on one that starts."""

import pytest

from .harness.cluster import Cluster
from .harness.driver import OFTEN_S, Drivers
from .harness.specs import setting
from .harness.waiting import reaches, until

PUBLISHED = "SELECT `key`, type, value, default_value FROM cluster_config WHERE node_type = 'web' ORDER BY 1"
DRIFT = "SELECT node_id, `key`, state FROM config_drift WHERE node_type = 'web' AND reason = 'desired'"
BOUNDS = [setting("min", 1, not_above="max"), setting("max", 10, not_below="min")]


def last_change(cluster: Cluster) -> int:
    return int(cluster.sql("SELECT MAX(id) FROM config_changes")[0][0])


def outcomes(cluster: Cluster, change: int) -> dict[str, tuple[str, str]]:
    """The state and the error for each key."""
    rows = cluster.sql(f"SELECT `key`, state, error FROM config_change_nodes WHERE change_id = {change}")
    return {key: (state, error) for key, state, error in rows}


def states(cluster: Cluster, change: int) -> dict[str, str]:
    return {key: state for key, (state, _) in outcomes(cluster, change).items()}


@pytest.mark.gate
def test_each_type_is_parsed_and_published_before_the_change_is_done(cluster: Cluster, drivers: Drivers) -> None:
    settings = [setting("a", False), setting("b", 1), setting("c", 0.5), setting("d", "")]
    settings += [setting("e", 90, type="duration"), setting("f", "info", type="enum", choices=["debug", "info"])]
    node = drivers.publish(settings=settings)
    cluster.sql("SET CONFIG web a = 'ON', b = '-12', c = '125e-2', d = ' é ', e = '1m1.5s', f = 'DEBUG' WAIT")
    assert node.settings() == {"a": True, "b": -12, "c": 1.25, "d": " é ", "e": 61.5, "f": "debug"}
    assert cluster.sql(PUBLISHED) == [
        ("a", "boolean", "true", "false"),
        ("b", "integer", "-12", "1"),
        ("c", "number", "1.25", "0.5"),
        ("d", "text", " é ", ""),
        ("e", "duration", "61500ms", "90s"),
        ("f", "enum(debug,info)", "debug", "info"),
    ]


def test_callback_follows_a_change_a_rollback_and_a_reset(cluster: Cluster, drivers: Drivers) -> None:
    node = drivers.publish(settings=[setting("size", 1, description="Pool size")])
    assert cluster.sql("SELECT description FROM cluster_config WHERE node_type = 'web'") == [("Pool size",)]
    cluster.sql("SET CONFIG web size = 2 WAIT")
    cluster.sql("SET CONFIG web size = 3 WAIT")
    cluster.sql(f"ROLLBACK CHANGE {last_change(cluster)} WAIT")
    assert node.settings() == {"size": 2}
    assert not cluster.client().query("RESET CONFIG web size").warnings
    reaches(lambda: cluster.sql(PUBLISHED), [("size", "integer", "1", "1")])
    assert node.changes("size") == [2, 3, 2, 1]


@pytest.mark.parametrize("reason", ["11 is not allowed", "told to fail"], ids=["validator", "callback"])
def test_rejected_value_changes_nothing_and_is_in_the_status(cluster: Cluster, drivers: Drivers, reason: str) -> None:
    is_validator = reason.endswith("not allowed")
    node = drivers.publish(settings=[setting("size", 1, rejects=[11] if is_validator else []), setting("other", 0)])
    cluster.sql("SET CONFIG web size = 2 WAIT")
    node.set_behavior("size", "return" if is_validator else "fail")
    cluster.sql("SET CONFIG web size = 11")
    change = last_change(cluster)
    reaches(lambda: states(cluster, change), {"size": "rejected"})
    assert reason in outcomes(cluster, change)["size"][1]

    # The node has followed the message with the previous value once it reports a later change.
    cluster.sql("SET CONFIG web other = 1 WAIT")
    assert node.settings()["size"] == 2
    assert reason in node.status("setting_errors")["size"]
    node.set_behavior("size", "return")
    cluster.sql("SET CONFIG web size = 3 WAIT")
    assert node.status("setting_errors") == {}


def test_default_is_never_validated(cluster: Cluster, drivers: Drivers) -> None:
    node = drivers.publish(settings=[setting("size", 0, rejects=[0])])
    cluster.sql("SET CONFIG web size = 2 WAIT")
    cluster.sql(f"ROLLBACK CHANGE {last_change(cluster)} WAIT")
    assert node.settings() == {"size": 0}


def test_hung_callback_fails_only_its_change_until_it_returns(cluster: Cluster, drivers: Drivers) -> None:
    node = drivers.publish(interval=OFTEN_S, settings=[setting("slow", 0, behavior="hang"), setting("other", 0)])
    cluster.sql("SET CONFIG web slow = 1")
    reaches(lambda: states(cluster, last_change(cluster)), {"slow": "failed"})
    cluster.sql("SET CONFIG web slow = 2, other = 1")
    reaches(lambda: states(cluster, last_change(cluster)), {"slow": "failed", "other": "applied"})
    assert "has not returned within 5s" in outcomes(cluster, last_change(cluster))["slow"][1]
    assert node.changes("slow") == [1]

    node.set_behavior("slow", "return")
    reaches(lambda: states(cluster, last_change(cluster)), {"slow": "applied", "other": "applied"})
    assert node.changes("slow") == [1, 2]


def test_dependent_values_change_together_and_are_restored_together(cluster: Cluster, drivers: Drivers) -> None:
    node = drivers.publish(settings=BOUNDS)
    for low, high in (50, 200), (2, 5):
        cluster.sql(f"SET CONFIG web min = {low}, max = {high} WAIT")
        assert node.settings() == {"min": low, "max": high}
    for assignment in "max = 100", "min = 50", "max = 200":
        cluster.sql(f"SET CONFIG web {assignment} WAIT")

    # The second process lacks the lease.
    for id in "b", "a":
        assert drivers.start(id, settings=BOUNDS).settings() == {"min": 50, "max": 200}


def test_start_returns_with_the_current_values_even_without_the_lease(cluster: Cluster, drivers: Drivers) -> None:
    settings = [setting("pay.enabled", True)]
    frozen = drivers.publish(settings=settings)
    cluster.sql("SET CONFIG web pay.enabled = false WAIT")
    frozen.freeze()
    new = drivers.start("b", settings=settings)
    assert new.settings() == {"pay.enabled": False}
    successor = drivers.start("a", settings=settings)
    assert successor.settings() == {"pay.enabled": False}
    assert successor.call("wait_for_settings", timeout=0) == "cluster"

    cluster.sql("SET CONFIG web pay.enabled = true")
    reaches(successor.settings, {"pay.enabled": True})
    assert not successor.status("is_publishing")


def test_value_survives_deploys_that_rename_retype_or_reject_its_key(cluster: Cluster, drivers: Drivers) -> None:
    usual = [setting("size", 1), setting("other", 0)]
    node = drivers.publish(settings=usual)
    cluster.sql("SET CONFIG web size = 5 WAIT")
    faulty = [setting("pool.size", 1), setting("size", 0, type="duration"), setting("size", 1, behavior="fail")]
    for turn, changed in enumerate(faulty, 1):
        node.stop()
        node = drivers.publish(settings=[changed, usual[1]])
        # Reports are sent in order, so any rejection has arrived after this.
        cluster.sql(f"SET CONFIG web other = {turn} WAIT")
        assert node.settings()[changed["key"]] == changed["default"]
        is_known = changed["key"] == "size"
        assert list(node.status("setting_errors")) == (["size"] if is_known else [])
        reaches(lambda: cluster.sql(DRIFT), [("a", "size", "rejected" if is_known else "applied")])
        node.stop()
        node = drivers.publish(settings=usual)
        assert node.settings()["size"] == 5
        reaches(lambda: cluster.sql(DRIFT), [])


def test_process_that_rejects_the_current_value_gets_the_previous_one(cluster: Cluster, drivers: Drivers) -> None:
    old = drivers.publish(settings=[setting("size", 1)])
    cluster.sql("SET CONFIG web size = 2 WAIT")
    cluster.sql("SET CONFIG web size = 5 WAIT")
    old.stop()
    strict = drivers.publish(settings=[setting("size", 1, rejects=[5])])
    reaches(strict.settings, {"size": 2})
    assert "5 is not allowed" in strict.status("setting_errors")["size"]
    assert drivers.start("b", settings=[setting("size", 1)]).settings() == {"size": 5}
    reaches(lambda: [node_id for node_id, _, _ in cluster.sql(DRIFT)], ["a"])

    strict.stop()
    assert drivers.start(settings=[setting("size", 1)]).settings() == {"size": 5}
    reaches(lambda: cluster.sql(DRIFT), [])


def test_pause_that_removes_an_ephemeral_node_changes_no_running_value(cluster: Cluster, drivers: Drivers) -> None:
    settings = [setting("of_type", 1), setting("own", 1), setting("other", 0)]
    node = drivers.publish(interval=OFTEN_S, labels={"unum.ephemeral": "true"}, settings=settings)
    cluster.sql("SET CONFIG web of_type = 5 WAIT")
    cluster.sql("SET CONFIG 'web/a' own = 6 WAIT")
    node.freeze()
    reaches(cluster.statuses, {})
    node.resume()
    reaches(cluster.statuses, {"a": "up"})

    # The node has then seen all earlier messages.
    cluster.sql("SET CONFIG web other = 1 WAIT")
    assert (node.changes("of_type"), node.changes("own")) == ([5], [6])


def test_removal_of_the_node_changes_no_running_value(cluster: Cluster, drivers: Drivers) -> None:
    node = drivers.publish(interval=OFTEN_S, remove_on_stop=True, settings=[setting("size", 1)])
    cluster.sql("SET CONFIG web size = 5 WAIT")
    cluster.sql("DROP NODE 'web/a'")
    reaches(cluster.statuses, {"a": "up"})
    cluster.sql("SET CONFIG web size = 6 WAIT")
    node.call("stop")
    assert node.changes("size") == [5, 6] and node.settings() == {"size": 6}


def test_reset_while_another_process_holds_the_lease_is_applied_afterwards(cluster: Cluster, drivers: Drivers) -> None:
    node = drivers.publish(interval=OFTEN_S, settings=[setting("size", 1)])
    cluster.sql("SET CONFIG web size = 2 WAIT")
    node.freeze()
    other = drivers.publish(settings=[setting("size", 1)])
    node.resume()
    until(lambda: node.status("error"))
    cluster.sql("RESET CONFIG web size")
    other.stop()
    reaches(node.settings, {"size": 1})

"""A secret reaches the program, and appears nowhere else."""

from contextlib import suppress

import pytest
from unum_client import DatabaseError

from .harness.cluster import Cluster
from .harness.driver import Drivers
from .harness.specs import setting
from .harness.waiting import reaches, until

pytestmark = pytest.mark.cluster(is_secure=True)

SETTINGS = [setting("signing", "hunter0", secret=True, rejects=["hunter_bad"]), setting("other", 0)]


def set_secret(cluster: Cluster) -> None:
    def attempt() -> object:
        # It fails until the replica has committed each node's key.
        with suppress(DatabaseError):
            return cluster.sql("SET CONFIG web signing = 'hunter2' WAIT")
        return None

    until(attempt)


@pytest.mark.gate
def test_secret_is_masked_and_survives_a_restart(cluster: Cluster, drivers: Drivers) -> None:
    certs = cluster.issue("node/web/a")
    node = drivers.publish(certs=certs, settings=[*SETTINGS, setting("db.password", "hunter1")])
    set_secret(cluster)
    cluster.sql("SET CONFIG web signing = 'hunter_bad'")
    until(lambda: cluster.sql("SELECT 1 FROM config_change_nodes WHERE state = 'rejected'"))
    assert node.settings()["signing"] == "hunter2"

    published = cluster.sql("SELECT value, default_value FROM cluster_config WHERE node_type = 'web' AND secret")
    assert published == [("******", "******")] * 2
    visible = [cluster.sql("SELECT * FROM cluster_config"), cluster.sql("SELECT * FROM config_change_nodes")]
    assert "hunter" not in repr([visible, node.call("status"), node.log()])
    assert (certs / "secrets.key").stat().st_mode & 0o777 == 0o600

    node.stop()
    assert drivers.start(certs=certs, settings=SETTINGS).settings()["signing"] == "hunter2"


def test_new_node_reports_the_secret_that_it_lacks(cluster: Cluster, drivers: Drivers) -> None:
    certs = cluster.issue("node/web/a")
    drivers.publish(certs=certs, settings=SETTINGS)
    set_secret(cluster)
    cluster.sql("SET CONFIG web other = 1 WAIT")
    new = drivers.publish("b", certs=cluster.issue("node/web/b"), settings=SETTINGS)
    assert new.call("wait_for_settings", timeout=30) == "incomplete"
    assert new.settings() == {"signing": "hunter0", "other": 1}
    assert "not encrypted for this node" in new.status("setting_errors")["signing"]
    drift = "SELECT node_id, `key`, state FROM config_drift WHERE reason = 'desired'"
    reaches(lambda: cluster.sql(drift), [("b", "signing", "missing secret")])

    set_secret(cluster)
    assert new.settings()["signing"] == "hunter2"
    assert (new.status("settings_origin"), new.status("setting_errors"), cluster.sql(drift)) == ("cluster", {}, [])
    without_lease = drivers.start(certs=certs, settings=SETTINGS)
    assert without_lease.settings()["signing"] == "hunter2"


def test_secret_for_a_lost_key_leaves_the_settings_incomplete(cluster: Cluster, drivers: Drivers) -> None:
    certs = cluster.issue("node/web/a")
    old = drivers.publish(certs=certs, settings=SETTINGS)
    set_secret(cluster)
    old.stop()
    (certs / "secrets.key").unlink()

    new = drivers.publish(certs=certs, settings=SETTINGS)
    assert new.call("wait_for_settings", timeout=30) == "incomplete"
    # The node has followed the message without the rejected secret once it reports a later change.
    cluster.sql("SET CONFIG web other = 1 WAIT")
    assert (new.settings(), new.status("settings_origin")) == ({"signing": "hunter0", "other": 1}, "incomplete")

"""Certificates and passwords, and their changes while a node runs."""

import shutil
from pathlib import Path

import pytest

from .harness.cluster import Cluster
from .harness.driver import OFTEN_S, Drivers, SdkError
from .harness.specs import row, setting, table
from .harness.waiting import reaches, until

pytestmark = pytest.mark.cluster(is_secure=True)

# A node reloads changed files within 30 seconds.
RELOAD_TIMEOUT_S = 60


def test_invalid_certificates_are_an_error_at_the_start(cluster: Cluster, drivers: Drivers, tmp_path: Path) -> None:
    with pytest.raises(SdkError, match="absent"):
        drivers.start(certs=tmp_path / "absent")
    mismatched = cluster.issue("node/web/a")
    shutil.copy(cluster.issue("node/web/b") / "key.pem", mismatched)
    with pytest.raises(SdkError, match="(?i)key"):
        drivers.start(certs=mismatched)


def test_denied_node_reports_it_and_resumes_after_a_grant(cluster: Cluster, drivers: Drivers, tmp_path: Path) -> None:
    (tmp_path / "ca").mkdir()
    shutil.copy(cluster.issue("user/root") / "replicas-authority.pem", tmp_path / "ca")
    cluster.sql("CREATE USER app IDENTIFIED BY 'correct horse battery'")
    node = drivers.start(interval=OFTEN_S, certs=tmp_path / "ca", user="app", password="correct horse battery")
    assert "PUSH" in until(lambda: node.status("error"))
    with pytest.raises(SdkError, match="PUSH"):
        node.call("push_now")

    cluster.sql("GRANT PUSH AS TYPE web TO app")
    reaches(cluster.statuses, {"a": "up"})
    reaches(lambda: node.status("error"), None)


def test_node_uses_a_renewed_certificate_and_keeps_its_own_while_the_files_are_invalid(
    cluster: Cluster, drivers: Drivers
) -> None:
    """The two nodes share the wait for the reload."""
    certs = {id: cluster.issue(f"node/web/{id}") for id in ("renewed", "invalid")}
    options = {"interval": OFTEN_S, "tables": [table()], "settings": [setting("size", 1)]}
    nodes = {id: drivers.publish(id, None, certs=directory, **options) for id, directory in certs.items()}
    (certs["invalid"] / "certificate.pem").write_text("half written")
    cluster.unum("cert", "revoke", "node/web/renewed")
    until(lambda: nodes["renewed"].status("error"))
    cluster.issue("node/web/renewed")

    until(lambda: nodes["renewed"].status("is_publishing"), RELOAD_TIMEOUT_S)
    until(lambda: nodes["invalid"].status("certificate_error"), RELOAD_TIMEOUT_S)
    assert nodes["renewed"].status("certificate_error") is None

    # Both nodes need new connections.
    cluster.kill()
    cluster.resume()
    for node in nodes.values():
        node.set_rows(row(requests=1))
    reaches(lambda: cluster.sql("SELECT requests, status FROM cluster_http"), [(1, "up")] * 2)
    cluster.sql("SET CONFIG web size = 2 WAIT 30s")
    assert [node.settings() for node in nodes.values()] == [{"size": 2}] * 2

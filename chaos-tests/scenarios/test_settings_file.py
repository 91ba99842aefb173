"""The file that gives a node its settings when it starts during an outage. All SDKs share its name and format."""

import hashlib
import json
from pathlib import Path

import pytest

from .harness.cluster import Cluster
from .harness.driver import Drivers
from .harness.specs import Json, setting
from .harness.waiting import reaches, until

SIZE = [setting("size", 1)]


@pytest.fixture
def path(tmp_path: Path) -> Path:
    (tmp_path / "state").mkdir()
    return tmp_path / "state/settings.json"


def document(values: Json, node_type: str = "web") -> Json:
    return {"format": 1, "node_type": node_type, "values": values}


def stored(path: Path) -> Json | None:
    return json.loads(path.read_text())["values"] if path.exists() else None


def test_file_has_only_changed_values_and_no_secret(cluster: Cluster, drivers: Drivers, path: Path) -> None:
    secrets = [setting("signing", "", secret=True), setting("db.password", ""), setting("url", "")]
    node = drivers.publish(settings_file=path, settings=[*SIZE, setting("same", 1), *secrets])
    cluster.sql("SET CONFIG web signing = 'hunter2', db.password = 'hunter2', url = 'x://a:hunter2@b' WAIT")
    cluster.sql("SET CONFIG web size = 2, same = 1 WAIT")
    node.stop()
    assert json.loads(path.read_text()) == document({"size": "2"})
    assert path.stat().st_mode & 0o777 == 0o600
    assert list(path.parent.iterdir()) == [path]


@pytest.mark.parametrize("outage", ["kill", "freeze"])
def test_start_during_an_outage_has_the_file_until_the_cluster_answers(
    cluster: Cluster, drivers: Drivers, path: Path, outage: str
) -> None:
    settings = [setting("min", 1, not_above="max"), setting("max", 10), setting("pay.enabled", True)]
    old = drivers.publish(settings_file=path, settings=settings)
    cluster.sql("SET CONFIG web min = 50, max = 200, pay.enabled = false WAIT")
    old.stop()
    cluster.sql("RESET CONFIG web pay.enabled")
    getattr(cluster, outage)()

    without_file = drivers.start("b", interval=1, settings=settings)
    assert without_file.call("wait_for_settings", timeout=0) == "defaults"
    node = drivers.start(interval=1, settings_file=path, settings=settings)
    assert node.settings() == {"min": 50, "max": 200, "pay.enabled": False}
    assert node.call("wait_for_settings", timeout=0.1) == "file"

    cluster.resume()
    for driver in node, without_file:
        assert driver.call("wait_for_settings", timeout=30) == "cluster"
        assert driver.settings() == {"min": 50, "max": 200, "pay.enabled": True}
    assert node.changes("pay.enabled") == [False, True]


def test_file_is_not_applied_while_the_cluster_answers(drivers: Drivers, path: Path) -> None:
    """Its value may have crashed the program, and have been rolled back since."""
    path.write_text(json.dumps(document({"size": "0"})))
    node = drivers.publish(settings_file=path, settings=SIZE)
    reaches(lambda: stored(path), {})
    assert node.changes("size") == []


def test_file_keeps_the_values_that_another_version_needs(cluster: Cluster, drivers: Drivers, path: Path) -> None:
    keys = ["size", "renamed", "retyped", "refused"]
    old = drivers.publish(settings_file=path, settings=[setting(key, 1) for key in keys])
    cluster.sql("SET CONFIG web size = 2, renamed = 3, retyped = 4, refused = 5 WAIT")
    old.stop()
    cluster.sql("RESET CONFIG web size")

    changed = [setting("retyped", 0, type="duration"), setting("refused", 1, rejects=[5]), setting("new", 0)]
    new = drivers.publish(settings_file=path, settings=SIZE + changed)
    cluster.sql("SET CONFIG web new = 6 WAIT")
    new.stop()
    assert stored(path) == {"renamed": "3", "retyped": "4", "refused": "5", "new": "6"}


def test_damaged_file_is_reported_ignored_and_replaced(cluster: Cluster, drivers: Drivers, path: Path) -> None:
    path.write_text(json.dumps(document({"size": "2"}))[:-1])
    cluster.kill()
    node = drivers.start(interval=1, settings_file=path, settings=SIZE)
    assert str(path) in until(lambda: node.status("settings_file_error"))
    assert (node.settings(), node.status("settings_origin")) == ({"size": 1}, "defaults")

    cluster.resume()
    reaches(lambda: node.status("settings_file_error"), None)
    assert stored(path) == {}


@pytest.mark.parametrize("foreign", [document({"size": "2"}, "mail"), {"format": 2}], ids=["type", "format"])
def test_foreign_file_is_reported_and_left_alone(cluster: Cluster, drivers: Drivers, path: Path, foreign: Json) -> None:
    path.write_text(json.dumps(foreign))
    node = drivers.publish(settings_file=path, settings=SIZE)
    cluster.sql("SET CONFIG web size = 3 WAIT")
    assert str(path) in until(lambda: node.status("settings_file_error"))
    node.stop()
    assert json.loads(path.read_text()) == foreign


def test_failed_write_is_reported_until_one_succeeds(cluster: Cluster, drivers: Drivers, path: Path) -> None:
    path.parent.rmdir()
    node = drivers.publish(settings_file=path, settings=SIZE)
    cluster.sql("SET CONFIG web size = 2 WAIT")
    assert f"cannot write {path}" in until(lambda: node.status("settings_file_error"))
    path.parent.mkdir()
    cluster.sql("SET CONFIG web size = 3 WAIT")
    reaches(lambda: (stored(path), node.status("settings_file_error")), ({"size": "3"}, None))


@pytest.mark.parametrize(
    "variables",
    [{"UNUM_STATE_DIR": "{}", "STATE_DIRECTORY": "{}/absent"}, {"STATE_DIRECTORY": "{}:{}/absent"}],
    ids=["own", "systemd"],
)
def test_state_directory_gets_a_file_by_default(
    cluster: Cluster, drivers: Drivers, path: Path, variables: dict[str, str]
) -> None:
    environment = {name: value.replace("{}", str(path.parent)) for name, value in variables.items()}
    node = drivers.publish(environment=environment, settings=SIZE)
    cluster.sql("SET CONFIG web size = 2 WAIT")
    node.stop()
    digest = hashlib.sha256(drivers.endpoints()[0].encode()).hexdigest()
    assert stored(path.with_name(f"unum-settings-web-{digest[:16]}.json")) == {"size": "2"}

"""`node_info`, compared with that of the replica, whose Rust collector reads the same host."""

from datetime import timedelta

import pytest
from support import python, until

from unum_client._node.system import Bound, Bounds, read_bounds

STANDARD = "hostname os kernel arch cores cpu_limit memory_limit pids_limit"
WITH_PSUTIL = "physical_cores memory_total swap_total disk_total"


def info(client, node_type):
    rows = client.query("SELECT * FROM last_known.node_info WHERE node_type = ?", [node_type]).rows
    return rows[0] if rows else None


def test_standard_library_reports_the_process(client, name, prelude):
    program = """
sys.modules["psutil"] = None
ballast, files = b"x" * 100_000_000, [open(os.devnull) for _ in range(50)]
new_node(version="1.2").start().push_now()
"""
    with python("-c", prelude + program) as process:
        assert process.wait() == 0
    own, replica = info(client, name), until(lambda: info(client, "unum"))
    assert {column: own[column] for column in STANDARD.split()} == {
        column: replica[column] for column in STANDARD.split()
    }
    assert abs(own["booted_at"] - replica["booted_at"]) <= timedelta(seconds=2)
    assert replica["started_at"] - timedelta(seconds=2) <= own["started_at"] <= own["collected_at"]
    assert 100e6 < own["process_memory"] < 1e9 and 50 < own["process_open_files"] < 100
    assert own["process_cpu"] > 0 and own["process_threads"] > 1
    assert (own["id"], own["ip"], own["version"], own["disk"]) == ("a", "127.0.0.1", "1.2", None)


def test_psutil_adds_the_host(client, new_node, name):
    new_node(interval=0.3).start()
    own = until(lambda: (row := info(client, name)) and row["net"] is not None and row)
    replica = until(lambda: info(client, "unum"))
    for column in WITH_PSUTIL.split():
        assert own[column] == replica[column], column
    assert 0 <= own["cpu"] <= 100
    for column in "memory", "disk":
        assert own[column] == pytest.approx(replica[column], abs=20), column


V1 = {
    "cpu/a/cpu.cfs_quota_us": "50000",
    "cpu/a/cpu.cfs_period_us": "100000",
    "cpu/a/b/cpu.cfs_quota_us": "-1",
    "cpuacct/a/cpuacct.usage": "3000000000",
    "memory/a/b/memory.limit_in_bytes": "1000",
    "memory/a/b/memory.usage_in_bytes": "700",
    "memory/a/b/memory.stat": "inactive_file 1\ntotal_inactive_file 100",
    "memory/memory.limit_in_bytes": "9223372036854771712",
    "pids/a/pids.max": "64",
}
V2 = {
    "a/cpu.max": "50000 100000",
    "a/cpu.stat": "usage_usec 3000000\nuser_usec 1",
    "a/b/cpu.max": "max 100000",
    "a/memory.max": "2000",
    "a/memory.current": "900",
    "a/b/memory.max": "1000",
    "a/b/memory.current": "700",
    "a/b/memory.stat": "anon 600\ninactive_file 100",
    "a/pids.max": "64",
    "a/b/pids.max": "max",
}


@pytest.mark.parametrize(("own", "files"), [("3:pids:/a/b\n2:memory:/a/b\n1:cpu,cpuacct:/a/b", V1), ("0::/a/b", V2)])
def test_tightest_cgroup_limits_apply(tmp_path, own, files):
    for path, text in files.items():
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).write_text(text + "\n")
    assert read_bounds(own, str(tmp_path)) == Bounds(Bound(0.5, 3.0), Bound(1000, 600), 64)
    assert read_bounds("", str(tmp_path)) == Bounds(None, None, None)

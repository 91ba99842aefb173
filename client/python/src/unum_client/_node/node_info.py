"""The row of `node_info`. Its columns mean the same as those of the agent and the Rust SDK."""

import importlib
import os
import platform
import socket
import time
from contextlib import suppress
from datetime import UTC, datetime

from .._mapping.kinds import FLOAT64, TEXT, TIMESTAMP, UINT64
from .host import Host, percent
from .system import Bound, count_open_files, read_bounds, read_process, read_text

# Rates over a shorter time are noise.
RATE_PERIOD_MIN_S = 0.2

_NAMES = {
    TEXT: "node_type id ip hostname os kernel arch version",
    FLOAT64: "cpu net memory disk load1 load5 load15 cpu_iowait net_recv net_sent cpu_limit process_cpu",
    UINT64: "memory_total memory_used swap_total swap_used disk_total disk_used cores physical_cores uptime_s "
    "memory_limit pids_limit process_memory process_open_files process_threads",
    TIMESTAMP: "booted_at started_at",
}
COLUMNS = {name: data_type for data_type, names in _NAMES.items() for name in names.split()}


class NodeInfo:
    """Rates cover the time since the previous reading."""

    def __init__(self) -> None:
        # Imported by the caller's thread. A fork during an import would leave the child a locked module.
        try:
            self._host: Host | None = Host(importlib.import_module("psutil"))
        except ImportError:
            self._host = None
        self._facts: dict[str, object] = {}
        self._row: dict[str, object] = {}
        self._at = self._cpu_s = 0.0
        self._cgroup_cpu: Bound | None = None

    def read(self) -> dict[str, object]:
        """Returns every column except the node's identity."""
        now = time.monotonic()
        if self._row and now - self._at < RATE_PERIOD_MIN_S:
            return self._row
        self._facts = self._facts or _facts()
        seconds = now - self._at if self._row else None
        row = self._facts | (self._host.read(seconds) if self._host else {})
        row |= self._process(seconds) | self._cgroup(seconds)
        # Windows has no load average, and a sandbox can hide it.
        with suppress(AttributeError, OSError):
            row |= zip(("load1", "load5", "load15"), os.getloadavg(), strict=True)
        self._at = now
        self._row = {name: round(value, 2) if isinstance(value, float) else value for name, value in row.items()}
        return self._row

    def _process(self, seconds: float | None) -> dict[str, object]:
        row: dict[str, object] = {}
        booted_s = _booted_s()
        if booted_s and (process := read_process()):
            started_s = booted_s + process.started_s
            row = {
                "booted_at": datetime.fromtimestamp(booted_s, UTC),
                "uptime_s": max(0, int(time.time() - booted_s)),
                "started_at": datetime.fromtimestamp(started_s, UTC),
                "process_memory": process.memory,
                "process_threads": process.threads,
                "process_open_files": count_open_files(),
            }
            # The first reading covers the life of the process, so that a short-lived one reports its usage too.
            seconds = seconds or max(time.clock_gettime(time.CLOCK_BOOTTIME) - process.started_s, RATE_PERIOD_MIN_S)
        elif self._host:
            row = self._host.process()
        before_s, self._cpu_s = self._cpu_s, time.process_time()
        return row | {"process_cpu": percent(self._cpu_s - before_s, seconds or 0)}

    def _cgroup(self, seconds: float | None) -> dict[str, object]:
        """Within a cgroup's limit, usage is relative to that limit."""
        cpu, memory, pids = read_bounds(read_text("/proc/self/cgroup"))
        before, self._cgroup_cpu = self._cgroup_cpu, cpu
        row: dict[str, object] = {"cpu_limit": cpu and cpu.limit, "memory_limit": memory and memory.limit}
        if cpu and cpu.used is not None and cpu.limit < (os.cpu_count() or 0):
            used_s = cpu.used - before.used if before and before.used is not None else None
            busy = percent(max(0, used_s), cpu.limit * seconds) if used_s is not None and seconds else None
            # A group can briefly exceed its quota.
            row["cpu"] = busy and min(busy, 100.0)
        if memory and memory.limit < os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE"):
            row |= {"memory_total": memory.limit, "memory_used": memory.used}
            row["memory"] = percent(memory.used or 0, memory.limit)
        return row | {"pids_limit": pids}


def _facts() -> dict[str, object]:
    name = platform.system()
    try:
        release = platform.freedesktop_os_release()
        name += f" ({release['NAME']} {release.get('VERSION_ID', '')}".rstrip() + ")"
    except OSError:
        # Only Linux has that file.
        name = f"macOS {version}" if (version := platform.mac_ver()[0]) else name
    facts = {"os": name, "kernel": platform.release(), "arch": platform.machine()}
    return {**facts, "hostname": socket.gethostname(), "cores": os.cpu_count()}


def _booted_s() -> int | None:
    return int(time.time() - time.clock_gettime(time.CLOCK_BOOTTIME)) if hasattr(time, "CLOCK_BOOTTIME") else None

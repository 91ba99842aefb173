"""Linux's files about this process and its cgroups. Elsewhere, everything here is unknown."""

import os
from collections.abc import Iterator
from pathlib import Path, PurePosixPath
from typing import NamedTuple

CGROUPS = "/sys/fs/cgroup"
# cgroup v1 reports "unlimited" as a huge number.
UNLIMITED_FROM = 1 << 62


def read_text(path: str | Path) -> str:
    """Returns "" for a file that this system lacks or hides."""
    try:
        with open(path, "rb", buffering=0) as file:
            return file.read().decode(errors="replace").strip()
    except OSError:
        return ""


class Bound(NamedTuple):
    """A cgroup's limit and usage: cores and CPU seconds, or bytes."""

    limit: float
    used: float | None


class Bounds(NamedTuple):
    cpu: Bound | None
    memory: Bound | None
    pids: int | None


def read_bounds(own: str, mounted: str = CGROUPS) -> Bounds:
    """The tightest limits on the path from the cgroups in `own`, the text of /proc/self/cgroup, to the root."""
    lines = (line.split(":", 2) for line in own.splitlines())
    paths = {name: line[2] for line in lines if len(line) == 3 for name in line[1].split(",")}

    def groups(controller: str) -> Iterator[tuple[str, str]]:
        """Yields the mount and the path of each group."""
        root = f"{mounted}/{controller}" if controller in paths else mounted
        if (path := paths.get(controller, paths.get(""))) is not None:
            names = [name for name in PurePosixPath(path).parts[1:] if name != ".."]
            yield from ((root, "/".join(names[:depth])) for depth in range(len(names), -1, -1))

    if "cpu" in paths:
        accounted = f"{mounted}/cpuacct" if paths.get("cpuacct") == paths["cpu"] else None
        cpus = (_cpu_v1(f"{root}/{path}", accounted and f"{accounted}/{path}") for root, path in groups("cpu"))
    else:
        cpus = (_cpu_v2(f"{root}/{path}") for root, path in groups("cpu"))
    memories = (_memory(f"{root}/{path}", is_v1="memory" in paths) for root, path in groups("memory"))
    pids = (_number(read_text(f"{root}/{path}/pids.max")) for root, path in groups("pids"))
    return Bounds(
        min(filter(None, cpus), key=lambda bound: bound.limit, default=None),
        min(filter(None, memories), key=lambda bound: bound.limit, default=None),
        min(filter(None, pids), default=None),
    )


def _number(text: str) -> int | None:
    return int(text) if text.isdecimal() and int(text) < UNLIMITED_FROM else None


def _named(path: str, name: str) -> int | None:
    lines = (line.partition(" ") for line in read_text(path).splitlines())
    return next((_number(value) for key, _, value in lines if key == name), None)


def _cpu_v1(group: str, accounted: str | None) -> Bound | None:
    quota = _number(read_text(f"{group}/cpu.cfs_quota_us"))
    if not quota or not (period := _number(read_text(f"{group}/cpu.cfs_period_us"))):
        return None
    used_ns = _number(read_text(f"{accounted}/cpuacct.usage")) if accounted else None
    return Bound(quota / period, None if used_ns is None else used_ns / 1e9)


def _cpu_v2(group: str) -> Bound | None:
    quota, _, period = map(_number, read_text(f"{group}/cpu.max").partition(" "))
    if not quota or not period:
        return None
    used_us = _named(f"{group}/cpu.stat", "usage_usec")
    return Bound(quota / period, None if used_us is None else used_us / 1e6)


def _memory(group: str, *, is_v1: bool) -> Bound | None:
    v1 = ("memory.limit_in_bytes", "memory.usage_in_bytes", "total_inactive_file")
    limit_file, usage_file, cache = v1 if is_v1 else ("memory.max", "memory.current", "inactive_file")
    limit = _number(read_text(f"{group}/{limit_file}"))
    if not limit or (usage := _number(read_text(f"{group}/{usage_file}"))) is None:
        return None
    return Bound(limit, max(0, usage - (_named(f"{group}/memory.stat", cache) or 0)))


class Process(NamedTuple):
    memory: int
    threads: int
    # Seconds from the host's boot to the start of the process.
    started_s: float


def read_process() -> Process | None:
    # The fields after the command's name, which can hold spaces and parentheses. proc(5) numbers the first one 3.
    fields = dict(enumerate(read_text("/proc/self/stat").rpartition(")")[2].split(), 3))
    if 24 not in fields:
        return None
    memory = int(fields[24]) * os.sysconf("SC_PAGE_SIZE")
    return Process(memory, int(fields[20]), int(fields[22]) / os.sysconf("SC_CLK_TCK"))


def count_open_files() -> int | None:
    try:
        # Since Linux 6.2, the directory's size is the number of its entries. Listing it takes one more.
        return os.stat("/proc/self/fd").st_size or len(os.listdir("/proc/self/fd")) - 1
    except OSError:
        return None

"""The columns of `node_info` that need psutil.

It avoids the functions of psutil that keep state between calls, such as `cpu_percent`, which the program may use too.
"""

import os
import time
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import PurePath
from typing import Any

from .system import read_text

# How often the disks are listed and the network devices classified again.
DEVICES_INTERVAL_S = 60.0
NETWORK_DEVICES = "/sys/class/net"

# Virtual devices whose traffic also passes through another device, by their type on Linux or their name elsewhere.
_CARRIED = (
    *("bareudp", "bond", "bridge", "geneve", "gre", "gretap", "hsr", "ipvlan", "macvlan", "vlan", "vxlan"),
    *("wireguard", "wwan", "gif", "stf", "utun"),
)
_IMAGES = ("cramfs", "erofs", "iso9660", "squashfs", "udf")
# Prefixes of the file systems for which another host or process answers.
_CAN_HANG = ("9p", "afs", "ceph", "cifs", "fuse", "gfs2", "glusterfs", "lustre", "nfs", "ocfs2", "smb", "virtiofs")


def percent(part: float, whole: float) -> float | None:
    return 100 * part / whole if whole > 0 else None


class Host:
    def __init__(self, psutil: Any) -> None:
        self._psutil = psutil
        self._cpu_times: dict[str, float] = {}
        self._traffic: dict[str, Any] = {}
        self._listed_at: float | None = None
        self._disks: list[Any] = []
        self._interfaces: list[str] = []
        self._physical_cores: int | None = None

    def read(self, seconds: float | None) -> dict[str, object]:
        """`seconds` is the time since the previous reading, if there was one."""
        is_due = self._listed_at is None or time.monotonic() - self._listed_at >= DEVICES_INTERVAL_S
        if is_due:
            self._listed_at = time.monotonic()
        return self._read(
            lambda: self._cores(is_due),
            self._cpu,
            self._memory,
            self._swap,
            lambda: self._network(is_due, seconds),
            lambda: self._disk(is_due),
        )

    def process(self) -> dict[str, object]:
        """The process's own columns, on systems other than Linux."""
        return self._read(self._boot, self._process)

    def _read(self, *readers: Callable[[], dict[str, object]]) -> dict[str, object]:
        row: dict[str, object] = {}
        for reader in readers:
            # A sandbox can deny any of these, whose columns are then NULL.
            with suppress(OSError, RuntimeError, self._psutil.Error):
                row |= reader()
        return row

    def _cores(self, is_due: bool) -> dict[str, object]:
        if is_due:
            self._physical_cores = self._psutil.cpu_count(logical=False)
        return {"physical_cores": self._physical_cores}

    def _cpu(self) -> dict[str, object]:
        before, self._cpu_times = self._cpu_times, self._psutil.cpu_times()._asdict()
        # Linux also counts the time of guests as user time.
        spent = {name: max(0, self._cpu_times[name] - s) for name, s in before.items() if not name.startswith("guest")}
        total, iowait = sum(spent.values()), spent.get("iowait")
        busy = total - spent.get("idle", 0) - (iowait or 0)
        return {"cpu": percent(busy, total), "cpu_iowait": None if iowait is None else percent(iowait, total)}

    def _memory(self) -> dict[str, object]:
        memory = self._psutil.virtual_memory()
        used = memory.total - memory.available
        return {"memory": percent(used, memory.total), "memory_total": memory.total, "memory_used": used}

    def _swap(self) -> dict[str, object]:
        swap = self._psutil.swap_memory()
        return {"swap_total": swap.total, "swap_used": swap.used}

    def _network(self, is_due: bool, seconds: float | None) -> dict[str, object]:
        before, now = self._traffic, self._psutil.net_io_counters(pernic=True, nowrap=False)
        self._traffic = now
        if is_due:
            # A container has no hardware, and counts its virtual devices.
            self._interfaces = list(filter(_is_hardware, now)) or list(filter(_has_own_traffic, now))
        if not seconds or not before:
            return {}
        pairs = [(now[name], before[name]) for name in self._interfaces if name in now and name in before]
        received = sum(max(0, new.bytes_recv - old.bytes_recv) for new, old in pairs) / seconds
        sent = sum(max(0, new.bytes_sent - old.bytes_sent) for new, old in pairs) / seconds
        return {"net": received + sent, "net_recv": received, "net_sent": sent}

    def _disk(self, is_due: bool) -> dict[str, object]:
        if is_due:
            self._disks = self._local_disks()
        total = used = 0
        free: dict[str, int] = {}
        for disk in self._disks:
            # The disk may have been unmounted, or be hidden from this user.
            with suppress(OSError):
                usage = self._psutil.disk_usage(disk.mountpoint)
                # The datasets of a ZFS pool share its free space.
                storage = disk.device.split("/")[0] if disk.fstype == "zfs" else disk.device
                total += usage.used if storage in free else usage.total
                used += usage.used
                free.setdefault(storage, usage.free)
        if not total:
            return {}
        return {"disk": percent(used, used + sum(free.values())), "disk_total": total, "disk_used": used}

    def _local_disks(self) -> list[Any]:
        """One mount of each local disk that can be measured without waiting for another host or process."""
        mounts = self._psutil.disk_partitions(all=True)
        unsafe = [
            mount.mountpoint for mount in mounts if mount.fstype.startswith(_CAN_HANG) and mount.mountpoint != "/"
        ]
        disks: dict[str, Any] = {}
        for mount in sorted(self._psutil.disk_partitions(), key=lambda mount: len(mount.mountpoint)):
            is_image = mount.fstype in _IMAGES or mount.device.startswith("/dev/loop")
            if not is_image and not any(PurePath(mount.mountpoint).is_relative_to(path) for path in unsafe):
                disks.setdefault(mount.device, mount)
        return list(disks.values())

    def _boot(self) -> dict[str, object]:
        booted_s = self._psutil.boot_time()
        return {"booted_at": datetime.fromtimestamp(booted_s, UTC), "uptime_s": max(0, int(time.time() - booted_s))}

    def _process(self) -> dict[str, object]:
        process = self._psutil.Process()
        return {
            "started_at": datetime.fromtimestamp(process.create_time(), UTC),
            "process_memory": process.memory_info().rss,
            "process_threads": process.num_threads(),
            "process_open_files": process.num_fds() if os.name == "posix" else None,
        }


def _is_hardware(interface: str) -> bool:
    if os.path.isdir(NETWORK_DEVICES):
        return os.path.lexists(f"{NETWORK_DEVICES}/{interface}/device")
    return interface.rstrip("0123456789") in ("en", "eth")


def _has_own_traffic(interface: str) -> bool:
    directory = f"{NETWORK_DEVICES}/{interface}"
    kinds = [line.removeprefix("DEVTYPE=") for line in read_text(f"{directory}/uevent").splitlines()]
    kinds = kinds or [interface.rstrip("0123456789")]
    is_loopback = interface.rstrip("0123456789") == "lo" or interface.startswith("Loopback")
    is_stacked = any(os.path.lexists(f"{directory}/{entry}") for entry in ("bridge", "master", "tun_flags"))
    return not (is_loopback or is_stacked or any(kind in _CARRIED for kind in kinds))

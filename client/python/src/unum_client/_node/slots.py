"""Numbers for the workers of one service, assigned with file locks on their host.

Asking the cluster for a free number would fail in an outage, and each refusal would be recorded as a conflict between
two publishers. The kernel frees a lock however its process ends, and a forked child does not inherit a POSIX lock.

A slot's file holds its instance ID for as long as its node may exist. The successor of a killed worker therefore gets
the lease at once, and the other workers can tell that a node without a successor must be removed.
"""

import hashlib
import os
import socket
import stat
import threading
from collections.abc import Iterator
from pathlib import Path

if os.name == "posix":
    import fcntl

SLOTS_MAX = 1000
INSTANCE_BYTES = 16

# A process can take its own POSIX lock again, and loses it by closing any descriptor of the file.
_held: set[Path] = set()
_held_lock = threading.Lock()


def _after_fork() -> None:
    global _held, _held_lock
    _held, _held_lock = set(), threading.Lock()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)


class Slot:
    """A locked slot."""

    def __init__(self, path: Path, descriptor: int) -> None:
        self.number = int(path.name)
        self._path, self._descriptor = path, descriptor

    def instance(self) -> str:
        """Returns the instance ID, and records that the node may exist."""
        stored = os.pread(self._descriptor, INSTANCE_BYTES, 0)
        if not stored:
            stored = os.urandom(INSTANCE_BYTES)
            os.pwrite(self._descriptor, stored, 0)
        # Containers that got the file with their image must not pass for one instance.
        return hashlib.sha256(stored + os.fsencode(socket.gethostname())).hexdigest()[: 2 * INSTANCE_BYTES]

    def touch(self) -> None:
        """Keeps cleaners of temporary files away."""
        os.utime(self._path, follow_symlinks=False)

    def close(self, *, is_removed: bool) -> None:
        with _held_lock:
            try:
                if is_removed:
                    os.ftruncate(self._descriptor, 0)
            finally:
                os.close(self._descriptor)
                _held.discard(self._path)


class Slots:
    """The slots of the service that `name` identifies."""

    def __init__(self, name: str) -> None:
        digest = hashlib.sha256(name.encode()).hexdigest()[:16]
        self.directory = Path(os.environ.get("TMPDIR") or "/tmp").absolute() / f"unum-workers-{os.geteuid()}-{digest}"

    def take(self) -> Slot:
        """Locks the first free slot."""
        self.directory.mkdir(mode=0o700, exist_ok=True)
        self._check_private()
        for number in range(SLOTS_MAX):
            if slot := _try_lock(self.directory / str(number)):
                return slot
        raise OSError(f"all {SLOTS_MAX} slots in {self.directory} are taken")

    def abandoned(self) -> Iterator[Slot]:
        """Locks each slot whose worker ended without removing its node. The caller closes it."""
        self._check_private()
        for path in self.directory.iterdir():
            if path.name.isdecimal() and path.stat().st_size and (slot := _try_lock(path)):
                # Its worker may have ended cleanly just now.
                if path.stat().st_size:
                    yield slot
                else:
                    slot.close(is_removed=True)

    def _check_private(self) -> None:
        """Another user can create the directory, also after it was deleted under a running worker."""
        found = self.directory.lstat()
        if not stat.S_ISDIR(found.st_mode) or found.st_uid != os.geteuid() or found.st_mode & 0o077:
            raise PermissionError(f"{self.directory} is not a private directory of this user")


def _try_lock(path: Path) -> Slot | None:
    with _held_lock:
        if path in _held:
            return None
        descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o600)
        try:
            fcntl.lockf(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError as error:
            os.close(descriptor)
            if isinstance(error, BlockingIOError | PermissionError):
                return None
            raise
        _held.add(path)
        return Slot(path, descriptor)

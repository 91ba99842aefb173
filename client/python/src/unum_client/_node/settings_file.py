"""The file that keeps the cluster's last values for a start during an outage. The Rust SDK has the same format."""

import hashlib
import json
import os
import stat
import tempfile
import threading
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any, NamedTuple

from .problems import SETTINGS_FILE, Problems
from .setting import Setting
from .text import decode_file

FORMAT = 1
FILE_BYTES_MAX = 16 << 20
# How long a starting node waits for the cluster before it uses the file.
FILE_DELAY_S = 1.0


def default_path(node_type: str, endpoints: Iterable[str]) -> Path | None:
    """The file in the environment's state directory. Its name keeps one cluster's values from another's nodes."""
    directory = os.environ.get("UNUM_STATE_DIR") or os.environ.get("STATE_DIRECTORY", "").partition(":")[0]
    if not directory:
        return None
    digest = hashlib.sha256("\n".join(sorted(endpoints)).encode()).hexdigest()
    return Path(directory, f"unum-settings-{node_type}-{digest[:16]}.json")


class DamagedError(ValueError):
    """The next write replaces the file."""


class ForeignError(ValueError):
    """The file belongs to another program or version, and is never replaced."""


class Update(NamedTuple):
    texts: dict[str, str]
    rejected: frozenset[str]


class SettingsFile:
    """Reads and writes on a thread of its own, so that a slow disk delays neither pushes nor settings.

    Unless `save` is called within `FILE_DELAY_S`, `on_load` gets the file's values, or None without a usable file.
    """

    def __init__(
        self,
        path: Path,
        node_type: str,
        settings: Mapping[str, Setting[Any]],
        problems: Problems,
        on_load: Callable[[dict[str, str] | None], object],
    ) -> None:
        self._path = path
        self._node_type = node_type
        self._settings = settings
        self._problems = problems
        self._on_load = on_load
        self._thread = threading.Thread(target=self._run, name="unum settings file", daemon=True)
        # Guards the following.
        self._changed = threading.Condition()
        self._unsaved: Update | None = None
        self._is_closed = False

    def start(self) -> None:
        self._thread.start()

    def close(self, timeout_s: float) -> None:
        """Waits for the last write."""
        with self._changed:
            self._is_closed = True
            self._changed.notify()
        if self._thread.is_alive():
            self._thread.join(timeout_s)

    def _load(self) -> dict[str, str] | None:
        try:
            texts = _read(self._path, self._node_type)
        except FileNotFoundError:
            return None
        except (OSError, ValueError) as error:
            self._report("read", error)
            return None
        return {key: text for key, text in texts.items() if self._may_store(key, text)}

    def save(self, rejected: frozenset[str]) -> None:
        """Has the running values written, without waiting for it."""
        texts = {}
        for key, setting in self._settings.items():
            text = setting._text_unless_default()
            if text is not None and self._may_store(key, text):
                texts[key] = text
        with self._changed:
            self._unsaved = Update(texts, rejected)
            self._changed.notify()

    def _may_store(self, key: str, text: str) -> bool:
        return key in self._settings and not self._settings[key]._is_secret(key, text)

    def _is_of_another_version(self, key: str, text: str, rejected: frozenset[str]) -> bool:
        """A deploy that has removed the key or rejects its value may be rolled back."""
        return key not in self._settings or (key in rejected and self._may_store(key, text))

    def _run(self) -> None:
        # The cluster comes first. The file may have a value that crashes the program, and was rolled back since.
        update = self._take_unsaved(FILE_DELAY_S)
        if update is None and not self._is_closed:
            self._on_load(self._load())
            update = self._take_unsaved()
        saved = None
        while update is not None:
            if update != saved:
                saved = update if self._try_update(update) else None
            update = self._take_unsaved()

    def _take_unsaved(self, timeout_s: float | None = None) -> Update | None:
        with self._changed:
            self._changed.wait_for(lambda: self._unsaved is not None or self._is_closed, timeout_s)
            update = self._unsaved
            self._unsaved = None
            return update

    def _try_update(self, update: Update) -> bool:
        try:
            self._update(update)
        except (OSError, ValueError) as error:
            self._report("write", error)
            return False
        self._problems.end(SETTINGS_FILE)
        return True

    def _update(self, update: Update) -> None:
        try:
            old = _read(self._path, self._node_type)
        except (FileNotFoundError, DamagedError) as error:
            _write(self._path, self._node_type, update.texts)
            if isinstance(error, DamagedError):
                self._problems.warn(f"replaced the damaged settings file {self._path}: {error}")
            return
        kept = {key: text for key, text in old.items() if self._is_of_another_version(key, text, update.rejected)}
        if kept | update.texts != old:
            _write(self._path, self._node_type, kept | update.texts)

    def _report(self, action: str, error: Exception) -> None:
        cause = error.strerror if isinstance(error, OSError) else error
        self._problems.begin(SETTINGS_FILE, f"cannot {action} {self._path}: {cause}", kind=action)


def _read(path: Path, node_type: str) -> dict[str, str]:
    found = path.stat()
    if not stat.S_ISREG(found.st_mode):
        raise ForeignError("it is not a regular file")
    if found.st_size > FILE_BYTES_MAX:
        raise ForeignError(f"it has {found.st_size} bytes; the limit is {FILE_BYTES_MAX}")
    try:
        content = decode_file(path.read_bytes())
    except ValueError as error:
        raise DamagedError(str(error)) from None
    try:
        document = json.loads(content)
    except (ValueError, RecursionError) as error:
        raise DamagedError(f"it is not valid JSON: {error}") from None
    if not isinstance(document, dict) or document.get("format") != FORMAT:
        raise ForeignError(f"it is not a settings file of format {FORMAT}")
    if (owner := document.get("node_type")) != node_type:
        raise ForeignError(f"it belongs to node type {owner!r:.100}; give each type its own file")
    texts = document.get("values")
    if not isinstance(texts, dict) or not all(isinstance(text, str) for text in texts.values()):
        raise DamagedError('its "values" are not an object of strings')
    return texts


def _write(path: Path, node_type: str, texts: Mapping[str, str]) -> None:
    document = {"format": FORMAT, "node_type": node_type, "values": texts}
    content = json.dumps(document, indent=2, sort_keys=True).encode() + b"\n"
    if len(content) > FILE_BYTES_MAX:
        raise ValueError(f"the values take {len(content)} bytes; the limit is {FILE_BYTES_MAX}")
    # A symbolic link may lead to the volume that outlives the container.
    path = Path(os.path.realpath(path))
    descriptor, temporary = tempfile.mkstemp(dir=path.parent, prefix=f"{path.name}.", suffix=".new")
    try:
        with open(descriptor, "wb") as file:
            file.write(content)
            file.flush()
            os.fsync(descriptor)
        os.replace(temporary, path)
    except OSError:
        os.unlink(temporary)
        raise

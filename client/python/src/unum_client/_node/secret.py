"""The key with which a replica decrypts secrets for this node."""

import base64
import hashlib
import os
from contextlib import suppress
from pathlib import Path

from .text import decode_file

KEY_FILE = "secrets.key"
KEY_BYTES = 32
# Precedes an X25519 private key in PKCS #8 (RFC 8410), the format in which the agent keeps this file.
PKCS8_HEAD = bytes.fromhex("302e020100300506032b656e04220420")

# Stands in where no file can be kept. Forked workers share it if their parent imported the package.
_PROCESS_KEY = os.urandom(KEY_BYTES)


def opening_key(directory: Path | None) -> str:
    """Derives the key from the file in `directory`, which it creates if necessary, or else from a random one.

    The replica sees the result. It must not learn the file's own key, which an agent may use too.
    """
    if directory and not (directory / KEY_FILE).exists():
        _create(directory / KEY_FILE)
    material = _read(directory / KEY_FILE) if directory else _PROCESS_KEY
    return base64.b64encode(hashlib.sha256(b"unum opening key v1" + material).digest()).decode()


def _read(path: Path) -> bytes:
    """The file's text without whitespace, so that the key survives a change of its encoding or line endings."""
    return b"".join(decode_file(path.read_bytes()).encode().split())


def _create(path: Path) -> None:
    """If processes race, the first one wins and all of them read its key."""
    key = base64.b64encode(PKCS8_HEAD + os.urandom(KEY_BYTES))
    new = path.with_name(f"{path.name}.{os.urandom(8).hex()}.new")
    descriptor = os.open(new, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    try:
        with open(descriptor, "wb") as file:
            file.write(b"-----BEGIN PRIVATE KEY-----\n%b\n-----END PRIVATE KEY-----\n" % key)
            file.flush()
            os.fsync(descriptor)
        with suppress(FileExistsError):
            os.link(new, path)
    finally:
        new.unlink()

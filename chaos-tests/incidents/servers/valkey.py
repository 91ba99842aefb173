"""Valkey, without persistence."""

from pathlib import Path
from typing import ClassVar

from ..sessions import HOST, Session, ValkeySession
from .base import USERS, Server


class Valkey(Server):
    DEFAULT_PREFIX = Path("/opt/unum-databases/valkey-server-9")
    NODE_TYPE = "redis"
    ADMIN = "default"
    HAS_TABLES = False
    PING = "PING"
    IDLE_TRANSACTION: ClassVar = ["MULTI"]
    SETTINGS_BEFORE: ClassVar = {"client-query-buffer-limit": "2gb", "maxmemory-samples": "6"}
    SETTINGS_AFTER: ClassVar = {"repl-timeout": "120", "proto-max-bulk-len": "1gb"}
    EVIDENCE_SETTINGS: ClassVar = {"logfile": "valkey.log"}

    def create(self) -> None:
        self._call("mkdir", self.data)
        lines = [
            f"bind {HOST}",
            'save ""',
            "enable-debug-command local",
            "user unum on >unum +info +client|list +slowlog|get +config|get",
            *[f"user {user} on nopass ~* &* +@all" for user in USERS],
        ]
        (self.data / "valkey.conf").write_text("\n".join(lines) + "\n")
        (self.data / "password").touch(0o600)
        (self.data / "password").write_text("unum")

    def start(self) -> None:
        settings = {"port": self.port, "dir": self.data, **self.node.settings}
        options = [word for key, value in settings.items() for word in (f"--{key}", value)]
        self._serve(self.prefix / "bin/valkey-server", self.data / "valkey.conf", *options)

    def connect(self, user: str, app: str, database: str = "shop") -> Session:
        return ValkeySession(self.port, user, app)

    def change_setting(self, name: str, value: str) -> None:
        self.admin(f"CONFIG SET {name} {value}")

    def agent_source(self) -> str:
        return f'{super().agent_source()}\npassword = {{ file = "{self.data}/password" }}'

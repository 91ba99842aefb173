"""The requests with which a node asks for its settings."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from .lease import ATTEMPT_TIMEOUT_S, Api
from .options import Options
from .problems import Problems
from .secret import KEY_FILE, opening_key
from .tables import to_json


class ConfigRequests:
    def __init__(self, api: Api, options: Options, problems: Problems) -> None:
        self._api = api
        self._certs = options.certs
        self._problems = problems

    def watch_body(self, node: Mapping[str, str]) -> bytes:
        return to_json({"node": node, "in_memory": True, **self._opening_key()})

    def read(self, node: Mapping[str, str], keys: Sequence[str]) -> dict[str, Any]:
        """Asks the replica that has just answered the registration for the current values."""
        body = to_json({"node": node, "keys": keys, **self._opening_key()})
        return self._api.attempt(self._api.transport.preferred, "/v1/config/read", body, ATTEMPT_TIMEOUT_S)

    def _opening_key(self) -> dict[str, str]:
        certs = self._certs
        if certs is None:
            return {}
        try:
            key = opening_key(certs if isinstance(certs, Path) else None)
        except OSError as error:
            remedy = f"create it with `openssl genpkey -algorithm x25519 -out {KEY_FILE}`"
            cause = f"cannot keep {KEY_FILE} in {certs} ({error.strerror})"
            self._problems.note(f"{cause}, so secret settings must be set again after a restart; {remedy}")
            key = opening_key(None)
        except ValueError as error:
            effect = "secret settings must be set again after a restart"
            self._problems.note(f"{effect}, because the node cannot read {KEY_FILE} in {certs}: {error}")
            key = opening_key(None)
        return {"opening_key": key}

"""Statements with a WAIT clause, whose time the replica adds to their timeout.

The replica sends nothing while it waits, so a second request checks that it has not frozen or become unreachable.
"""

import re
import threading
from collections.abc import Mapping
from typing import Any

from ._interrupt import Interrupt
from ._literals import without_quoted
from ._transport import NoResponseError, NotConnectedError, Transport, read_json
from .errors import Error

# The server's limit, and its default for a configuration change.
WAIT_MAX_S = 3600

_WAIT = re.compile(r"(?<![\w.])WAIT(?![\w.]|\s*=)", re.IGNORECASE)
_PROBE = b'{"sql": "SELECT 1", "consistency": "stale"}'


def has_wait(sql: str) -> bool:
    """A false match is harmless, because the replica still applies the statement's timeout."""
    return _WAIT.search(without_quoted(sql)) is not None


def post_and_wait(
    transport: Transport, replica: int, body: bytes, headers: Mapping[str, str], timeout_s: float
) -> dict[str, Any]:
    """Makes one attempt, which lasts for as long as the replica responds."""
    interrupt = Interrupt()
    probe = threading.Thread(target=_probe, args=(transport, replica, timeout_s, interrupt), name="unum wait")
    probe.daemon = True
    try:
        probe.start()
    except RuntimeError:
        # Python 3.12 starts no thread during its exit, and a frozen replica must not delay that by an hour.
        wait_s = 0
    else:
        wait_s = WAIT_MAX_S
    try:
        with (
            interrupt.request() as attach,
            transport.post(replica, "/v1/query", body, headers, timeout_s + wait_s, on_connect=attach) as response,
        ):
            return read_json(response)
    except NoResponseError:
        if not interrupt.is_set:
            raise
        host, port = transport.addresses[replica]
        raise NoResponseError(f"{host}:{port} stopped responding during WAIT") from None
    finally:
        interrupt.set()


def _probe(transport: Transport, replica: int, timeout_s: float, interrupt: Interrupt) -> None:
    # The pause and the probe share the timeout, so a frozen replica is left as soon as for any other statement.
    interrupt.sleep(timeout_s / 2)
    while not interrupt.is_set:
        try:
            with transport.post(replica, "/v1/query", _PROBE, {}, timeout_s / 2) as response:
                read_json(response)
        except Error as error:
            # A refusal, too, shows that the replica runs.
            if isinstance(error, NoResponseError) or (isinstance(error, NotConnectedError) and error._may_pass):
                interrupt.set()
        interrupt.sleep(timeout_s / 2)

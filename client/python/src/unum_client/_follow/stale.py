"""Reads a followed query once from a replica's own state, for a follower that starts while there is no quorum."""

import json
import logging
from typing import Any

from .._backoff import JITTER
from .._transport import CLUSTER_HEADER, Transport, read_json
from ..errors import Error
from .events import stale_snapshot
from .result import LiveResult, advance
from .stream import Request

_LOG = logging.getLogger("unum_client")

PROBE_TIMEOUT_S = 0.25
PROBE = json.dumps({"sql": "SELECT 1", "timeout_ms": round(1000 * PROBE_TIMEOUT_S)}).encode()
# An unreachable replica delays the next one by this much.
PROBE_ATTEMPT_TIMEOUT_S = 1.0


def read_without_quorum(request: Request) -> LiveResult[Any] | None:
    """Tries each replica once. Returns None if one of them has a quorum, or none has a result."""
    transport = request.transport()
    replicas = len(transport.addresses)
    for replica in JITTER.sample(range(replicas), replicas):
        try:
            return None if _has_quorum(transport, replica) else _read_stale(request, transport, replica)
        except Exception:  # noqa: BLE001 - the follower's stream reports what is wrong
            _LOG.debug("cannot read a stale result from %s", transport.addresses[replica], exc_info=True)
    return None


def _has_quorum(transport: Transport, replica: int) -> bool:
    """A follower with a quorum only has a slow query, which must not run twice."""
    try:
        with transport.post(replica, "/v1/query", PROBE, {}, PROBE_ATTEMPT_TIMEOUT_S, grace=0):
            return True
    except Error as error:
        if error.status in (503, 504):
            return False
        raise


def _read_stale(request: Request, transport: Transport, replica: int) -> LiveResult[Any]:
    body = json.dumps(json.loads(request.body) | {"consistency": "stale"}).encode()
    with transport.post(replica, "/v1/query", body, {}, request.timeout_s) as response:
        cluster = response.headers.get(CLUSTER_HEADER)
        outcome = advance(None, stale_snapshot(read_json(response)), cluster, request.row).outcome
    if isinstance(outcome, Error):
        raise outcome
    return outcome

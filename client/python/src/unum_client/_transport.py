"""HTTP requests with TLS and authentication."""

import base64
import json
import os
import re
import socket
import ssl
import threading
import weakref
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from http.client import BadStatusLine, HTTPConnection, HTTPException, HTTPResponse, HTTPSConnection
from pathlib import Path
from typing import Any, NoReturn
from urllib.parse import urlsplit

from . import _close_on_fork, errors
from ._diagnostic import decode_diagnostic
from ._keep_alive import Connection, KeepAlive, is_reusable_after

DEFAULT_PORT = 7401
CONNECT_TIMEOUT_S = 3.0
# Lets the replica time out first, because its error names the cause.
GRACE_S = 1.0
PROBLEM_BYTES_MAX = 1 << 20
REASON_BYTES_MAX = 500
CLUSTER_HEADER = "Unum-Cluster"
PACE_HEADER = "Unum-Pace-Percent"
# Follows the low byte of the packet length: its high bytes, sequence number 0 and protocol version 10.
MYSQL_GREETING = "\0\0\0\n"

CERTIFICATE_FILES = ("replicas-authority.pem", "certificate.pem", "key.pem")
# The dashes around a PEM label, as either byte order of UTF-16 contains them.
UTF_16_DASHES = b"-\0-\0-\0-\0-"

# The errors of a connection that its peer has closed.
_CLOSED = (ConnectionError, ssl.SSLEOFError, ssl.SSLZeroReturnError)

_ERRORS = {400: errors.ProgrammingError, 413: errors.DataError, 500: errors.InternalError}
# The MySQL error numbers that have a more specific class than their HTTP status.
_ERRORS_BY_CODE: dict[int, type[errors.Error]] = {
    1290: errors.NotSupportedError,
    **dict.fromkeys((1048, 1062, 1364), errors.IntegrityError),
    **dict.fromkeys((1264, 1366, 1406), errors.DataError),
}

# The arguments of `Client` that apply the server's remedy, by MySQL error number.
_ARGUMENTS = {
    1045: 'to authenticate, pass certs="DIR" from `unum cert issue user/NAME --out DIR`, or certs, user and password',
    3024: "to wait longer, pass timeout=SECONDS to Client or connect",
}


class NotConnectedError(errors.OperationalError):
    """The request did not reach a replica's HTTP API."""

    # Whether a restarting replica, or a proxy without a backend, would cause it. A wrong certificate or port would not.
    _may_pass = False


class NoResponseError(errors.OperationalError):
    """The request was sent, and its response is missing or incomplete."""


def error_of(problem: Mapping[str, Any]) -> errors.Error:
    kind = _ERRORS_BY_CODE.get(problem.get("code", 0)) or _ERRORS.get(problem["status"], errors.OperationalError)
    error = kind(problem["detail"])
    error.status, error.code, error.sqlstate = problem["status"], problem.get("code"), problem.get("sqlstate")
    if "diagnostic" in problem:
        error.diagnostic = decode_diagnostic(problem["diagnostic"])
    if error.code in _ARGUMENTS:
        error.add_note(_ARGUMENTS[error.code])
    return error


def read_json(response: HTTPResponse) -> dict[str, Any]:
    body = bytearray()
    try:
        while piece := response.read1():
            body += piece
    except HTTPException:
        # A query that fails mid-stream appends its error, and leaves the response unterminated.
        _, found, problem = body.rpartition(b'\n],"error":')
        if found:
            raise error_of(json.loads(problem)) from None
        raise
    document: dict[str, Any] = json.loads(body)
    return document


def _address(endpoint: str, has_tls: bool) -> tuple[str, int]:
    # Checked first, because the parser's errors can quote a part of the password.
    if "@" in endpoint:
        remedy = f"use a Unum replica's HTTP address, HOST:{DEFAULT_PORT}, and pass user, password and certs separately"
        raise errors.InterfaceError(f"invalid endpoint: it must be written without credentials; {remedy}")
    try:
        url = urlsplit(endpoint if "://" in endpoint else f"//{endpoint}")
        port = url.port or DEFAULT_PORT
        (url.hostname or "").encode("idna")
    except ValueError as error:
        raise errors.InterfaceError(f"invalid endpoint: {error}; use HOST:PORT") from None
    if url.scheme not in ("", "http", "https"):
        remedy = f"use the HTTP address of a Unum replica, as in HOST:{DEFAULT_PORT}"
        raise errors.InterfaceError(f"invalid endpoint scheme {url.scheme}://; {remedy}")
    if not url.hostname or re.search(r"[\0- \x7f]", url.netloc) or url.path.strip("/") or url.query:
        raise errors.InterfaceError("invalid endpoint; use HOST:PORT, without a path")
    if url.scheme not in ("", "https" if has_tls else "http"):
        raise errors.InterfaceError(f"invalid endpoint {endpoint}; use https:// with certs, and http:// without")
    return url.hostname, port


def _tls_context(directory: Path, with_identity: bool) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    try:
        context.load_verify_locations(directory / "replicas-authority.pem")
        if with_identity:
            context.load_cert_chain(directory / "certificate.pem", directory / "key.pem")
    except OSError as error:
        for name in CERTIFICATE_FILES if with_identity else CERTIFICATE_FILES[:1]:
            if _is_utf_16(directory / name):
                cause = f"{name} is UTF-16; convert it to UTF-8, as with `iconv -f UTF-16 -t UTF-8`"
                raise errors.InterfaceError(f"cannot load certificates from {directory}: {cause}") from error
        remedy = (
            "pass a directory from `unum cert issue user/NAME --out DIR`: "
            "it needs replicas-authority.pem and, without a user, certificate.pem and key.pem"
        )
        raise errors.InterfaceError(f"cannot load certificates from {directory}: {error}; {remedy}") from error
    return context


def _is_utf_16(pem_file: Path) -> bool:
    """Only explains a failure. OpenSSL reads the files itself, and accepts any superset of ASCII."""
    try:
        return UTF_16_DASHES in pem_file.read_bytes()
    except OSError:
        return False


def _connect_remedy(error: OSError) -> str:
    if isinstance(error, ssl.SSLCertVerificationError):
        return "use this cluster's certs, and a host name that the replica's certificate lists"
    if isinstance(error, ssl.SSLError):
        return "check the port, and pass certs only for a cluster that uses TLS"
    return f"check that `unumd serve` is running, and that this is its --http-listen address (port {DEFAULT_PORT})"


def _rejection(error: Exception) -> str | None:
    """Explains an error which proves that no replica handled the request."""
    port = f"a Unum replica's --http-listen port ({DEFAULT_PORT} by default)"
    # The subclass RemoteDisconnected and a truncated status line prove nothing.
    if type(error) is BadStatusLine and not "HTTP/".startswith(error.args[0][:5]):
        cause = "is a MySQL port" if error.args[0][1:] == MYSQL_GREETING else "is not an HTTP/1.1 port"
        return f"this {cause}; use {port}"
    # In TLS 1.3, the server checks the certificate after the client has finished its handshake.
    if isinstance(error, ssl.SSLError) and re.search(r"ALERT_\w*(CERTIFICATE|UNKNOWN_CA)", str(error)):
        return f"the client certificate was rejected ({error.reason}); use valid certs of this cluster, and {port}"
    return None


def _delay_s(response: HTTPResponse) -> float:
    """The delay of `Retry-After`. A proxy's date is ignored."""
    text = response.headers.get("Retry-After", "").strip()
    # Every 503 has at least this value, even during an election, which is over sooner.
    is_default = response.status == 503 and text == "1"
    return float(text) if text.isdecimal() and not is_default else 0.0


class Transport:
    """The replicas of one cluster, its ID, and the highest revision that any of them has returned.

    With `defers_certs`, a certificate directory is not read before the first connection or `load_certs`.
    """

    def __init__(
        self,
        endpoints: str | Sequence[str],
        certs: str | os.PathLike[str] | ssl.SSLContext | None,
        user: str | None,
        password: str,
        *,
        defers_certs: bool = False,
    ) -> None:
        endpoints = endpoints.split(",") if isinstance(endpoints, str) else list(endpoints or ())
        if not endpoints:
            raise errors.InterfaceError("no endpoints; pass the HTTP address of at least one replica")
        if not all(isinstance(endpoint, str) for endpoint in endpoints):
            raise errors.InterfaceError('an endpoint is not a str; write each as "HOST:PORT"')
        if user is not None and not isinstance(password, str):
            raise errors.InterfaceError(f"the password is of type {type(password).__name__}; pass it as a str")
        if password and (certs is None or user is None):
            raise errors.InterfaceError(
                "a password requires a user and TLS; pass user and certs, a directory with replicas-authority.pem"
            )
        self.endpoints = [endpoint.strip() for endpoint in endpoints]
        self.addresses = [_address(endpoint, certs is not None) for endpoint in self.endpoints]
        self.preferred = 0
        self.revision = 0
        # The factor by which the cluster last asked to lengthen the time between pushes.
        self.pace = 1.0
        self.cluster: str | None = None
        self._lock = threading.Lock()
        if not isinstance(certs, ssl.SSLContext | None):
            # The files are read again later, when the working directory may have changed.
            certs = Path(certs).expanduser().absolute()
        self._certs, self._has_identity = certs, user is None
        self.has_certs = False
        self._loaded_times: dict[str, int] | None = None
        self._reload_error: str | None = None
        if defers_certs and not isinstance(certs, ssl.SSLContext | None):
            self._tls: ssl.SSLContext | None = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        else:
            self.load_certs()
        self._login = user, password
        credentials = base64.b64encode(f"{user}:{password}".encode()).decode()
        self._headers = {} if user is None else {"Authorization": f"Basic {credentials}"}
        _TRANSPORTS.add(self)

    def __reduce__(self) -> NoReturn:
        raise TypeError("a client cannot be pickled; create one in each process, or share it between threads")

    def load_certs(self) -> None:
        """Reads the certificate directory if it has changed. After an error, the previous certificates stay in use."""
        times = self._certs_changed_at()
        if times == self._loaded_times:
            return
        # A failure is retried, because a file that was being written can keep its change time.
        self._loaded_times = None
        certs = self._certs
        tls = certs if isinstance(certs, ssl.SSLContext | None) else _tls_context(certs, self._has_identity)
        with self._lock:
            self._tls = tls
            self._loaded_times = times
            self._reload_error = None
            self.has_certs = True

    def _certs_changed_at(self) -> dict[str, int]:
        """The change time of each certificate file that exists."""
        times: dict[str, int] = {}
        if not isinstance(self._certs, ssl.SSLContext | None):
            for name in CERTIFICATE_FILES:
                # `load_certs` reports a file that cannot be read.
                with suppress(OSError):
                    times[name] = (self._certs / name).stat().st_ctime_ns
        return times

    def unpin(self) -> None:
        """Forgets the cluster, so that the next one to serve a request is pinned."""
        with self._lock:
            self.cluster, self.revision = None, 0

    def unpinned_copy(self) -> "Transport":
        """A transport with the same endpoints and credentials, for whichever cluster they serve now."""
        user, password = self._login
        return Transport(self.endpoints, self._certs, user, password, defers_certs=True)

    def observe(self, revision: int, cluster: str | None = None) -> None:
        """Ignores a late response of a `cluster` that another thread has unpinned."""
        with self._lock:
            if cluster in (None, self.cluster):
                self.revision = max(self.revision, revision)

    def reset_after_fork(self) -> None:
        """A parent's thread may have held the lock, or one inside the TLS context."""
        self._lock = threading.Lock()
        self._loaded_times = None

    @contextmanager
    def post(
        self,
        replica: int,
        path: str,
        body: bytes,
        headers: Mapping[str, str],
        timeout: float,
        *,
        grace: float = GRACE_S,
        on_connect: Callable[[socket.socket], object] | None = None,
        keep_alive: KeepAlive | None = None,
        connection: Connection | None = None,
    ) -> Iterator[HTTPResponse]:
        """Makes one attempt and yields its successful response.

        The attempt has its own connection, unless it is given `keep_alive`. The request must then be safe to repeat.
        A `connection` from `connect` is used instead of a new one, and closed like it.
        """
        host, port = self.addresses[replica]
        pinned = {} if self.cluster is None else {CLUSTER_HEADER: self.cluster}

        def send(http: HTTPConnection) -> HTTPResponse:
            http.sock.settimeout(timeout + grace)
            if on_connect:
                on_connect(http.sock)
            # A replica stops reading a large request that it has rejected. Its response gives the reason.
            with suppress(*_CLOSED):
                http.request("POST", path, body, {**self._headers, **pinned, **headers})
            return http.getresponse()

        response = None
        try:
            if keep_alive and (connection := keep_alive.take(replica, self._tls)):
                try:
                    response = send(connection.http)
                except _CLOSED:
                    # A replica may close an idle connection at any time, so this is not a failure.
                    connection.http.close()
                    connection = None
            connection = connection or self.connect(replica, timeout)
            response = response or send(connection.http)
            with response:
                self._check_cluster(response, f"{host}:{port}")
                self._check(response)
                yield response
                is_reusable = is_reusable_after(response)
            if keep_alive and is_reusable:
                keep_alive.keep(connection)
                connection = None
        except (OSError, HTTPException, ValueError) as error:
            if why := _rejection(error):
                if self._reload_error:
                    why += f"; {self._reload_error}"
                raise NotConnectedError(f"cannot connect to {host}:{port}: {why}") from None
            remedy = f"check that the replica runs and that this is its HTTP port ({DEFAULT_PORT} by default)"
            raise NoResponseError(f"no complete response from {host}:{port}: {error!r:.200}; {remedy}") from error
        finally:
            if connection:
                connection.http.close()

    def connect(self, replica: int, timeout: float, *, closes_on_fork: bool = False) -> Connection:
        host, port = self.addresses[replica]
        try:
            self.load_certs()
        except errors.InterfaceError as error:
            if not self.has_certs:
                raise
            self._reload_error = str(error)
        tls = self._tls
        http = HTTPSConnection(host, port, context=tls) if tls else HTTPConnection(host, port)
        http.timeout = min(timeout, CONNECT_TIMEOUT_S)
        try:
            if closes_on_fork:
                http.sock = _close_on_fork.connect(host, port, tls, http.timeout)
            else:
                http.connect()
        except OSError as error:
            http.close()
            failure = NotConnectedError(f"cannot connect to {host}:{port}: {error}; {_connect_remedy(error)}")
            failure._may_pass = isinstance(error, ssl.SSLEOFError) or not isinstance(error, ssl.SSLError)
            raise failure from error
        return Connection(http, replica, tls)

    def _check_cluster(self, response: HTTPResponse, address: str) -> None:
        """Pins the first cluster that serves a request, because its revisions are meaningless in any other."""
        # A proxy's own responses have no ID.
        cluster = response.headers.get(CLUSTER_HEADER)
        with self._lock:
            if self.cluster is None and (response.status == 200 or "Unum-Revision" in response.headers):
                self.cluster = cluster
            known = self.cluster
        if cluster is not None and known is not None and cluster != known:
            raise errors.OtherClusterError(
                f"{address} belongs to cluster {cluster}, but this client is pinned to cluster {known}; "
                "check the endpoints, or after a restore, create a new client"
            )

    def _check(self, response: HTTPResponse) -> None:
        self.observe(int(response.headers.get("Unum-Revision", 0)), response.headers.get(CLUSTER_HEADER))
        if (percent := response.headers.get(PACE_HEADER, "")).isdecimal():
            self.pace = max(1.0, float(percent) / 100)
        if response.status == 200:
            return
        if response.headers.get_content_type() == "application/problem+json":
            error = error_of(json.loads(response.read(PROBLEM_BYTES_MAX)))
            error._delay_s = _delay_s(response)
            raise error
        detail = f"HTTP status {response.status} {response.reason}"
        if response.status == 400 and response.headers.get_content_type() == "text/plain":
            # A replica's other ports name the right one.
            detail += f": {response.read1(REASON_BYTES_MAX).decode(errors='replace').strip()!r}"
        elif response.status == 413:
            detail += "; a proxy limits the request size, so raise its limit (in nginx, client_max_body_size)"
        elif response.status == 504:
            detail += "; a proxy timed out, so check the replica and the proxy's timeout (in nginx, proxy_read_timeout)"
        else:
            detail += f"; check that the endpoint leads to a replica's HTTP port ({DEFAULT_PORT} by default)"
        # A proxy may have forwarded the request before it failed.
        raise NoResponseError(detail) if response.status >= 500 else errors.InterfaceError(detail)


_TRANSPORTS: weakref.WeakSet[Transport] = weakref.WeakSet()


def _after_fork() -> None:
    for transport in _TRANSPORTS:
        transport.reset_after_fork()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)

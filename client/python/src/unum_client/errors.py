"""The exception hierarchy of PEP 249."""

from ._diagnostic import Diagnostic


class Warning(UserWarning):
    """A warning about a call or its result, such as a node that is down."""


class Error(Exception):
    """An error. Those from the server have an HTTP `status`, a MySQL `code`, an `sqlstate` and a `diagnostic`."""

    status: int | None = None
    code: int | None = None
    sqlstate: str | None = None
    diagnostic: Diagnostic | None = None
    # How long the replica wants to be left alone.
    _delay_s = 0.0


class InterfaceError(Error):
    """The client is misconfigured or closed."""


class DatabaseError(Error):
    """A request failed."""


class DataError(DatabaseError):
    """A value cannot be sent or does not fit its column, or a request is too large."""


class OperationalError(DatabaseError):
    """The cluster is unavailable, access is denied, another publisher holds the lease, or a WAIT did not succeed."""


class OutcomeUnknownError(OperationalError):
    """A push or change may have been applied, or may still be. Check before repeating it."""


class OtherClusterError(OperationalError):
    """The replicas belong to another cluster than before, as after a restore. Create a new client to use it."""


class IntegrityError(DatabaseError):
    """A write would repeat a primary key, or leave a NOT NULL column without a value."""


class InternalError(DatabaseError):
    """The server failed."""


class ProgrammingError(DatabaseError):
    """The statement or the pushed input is invalid."""


class NotSupportedError(DatabaseError):
    """Unum does not run this kind of statement, such as an INSERT into a pushed table."""

"""Query, push to and watch a Unum cluster. `unum_client.dbapi` is the DB-API 2.0 interface."""

from ._client import Ack, Client, Result
from ._values import Column, Row
from ._watch import Batch
from .dbapi import connect
from .errors import (
    DatabaseError,
    DataError,
    Error,
    InterfaceError,
    OperationalError,
    OutcomeUnknownError,
    ProgrammingError,
)

__all__ = [
    "Ack",
    "Batch",
    "Client",
    "Column",
    "DataError",
    "DatabaseError",
    "Error",
    "InterfaceError",
    "OperationalError",
    "OutcomeUnknownError",
    "ProgrammingError",
    "Result",
    "Row",
    "connect",
]

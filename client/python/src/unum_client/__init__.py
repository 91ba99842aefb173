"""A client of Unum clusters.

`Node` publishes a program's tables and settings. `Client` queries, pushes and watches. Both can follow a query.
`unum_client.dbapi` is the DB-API 2.0 interface.
"""

from ._client import Ack, Client, Result
from ._diagnostic import Diagnostic
from ._follow import Follower, LiveResult
from ._node import Histogram, Node, NodeStatus, Setting, SettingsOrigin
from ._values import Column, Row
from ._watch import Batch
from .dbapi import connect
from .errors import (
    DatabaseError,
    DataError,
    Error,
    InterfaceError,
    NotSupportedError,
    OperationalError,
    OtherClusterError,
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
    "Diagnostic",
    "Error",
    "Follower",
    "Histogram",
    "InterfaceError",
    "LiveResult",
    "Node",
    "NodeStatus",
    "NotSupportedError",
    "OperationalError",
    "OtherClusterError",
    "OutcomeUnknownError",
    "ProgrammingError",
    "Result",
    "Row",
    "Setting",
    "SettingsOrigin",
    "connect",
]

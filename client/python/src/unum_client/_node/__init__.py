"""A long-running publisher, on the protocol of docs/PROTOCOL.md."""

from .node import Node
from .publisher import NodeStatus
from .setting import Setting

__all__ = ["Node", "NodeStatus", "Setting"]

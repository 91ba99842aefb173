"""A long-running publisher, on the protocol of docs/reference/PROTOCOL.md."""

from .histogram import Histogram
from .node import Node
from .setting import Setting
from .status import NodeStatus, SettingsOrigin

__all__ = ["Histogram", "Node", "NodeStatus", "Setting", "SettingsOrigin"]

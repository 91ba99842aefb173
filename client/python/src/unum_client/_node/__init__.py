"""A long-running publisher, on the protocol of docs/PROTOCOL.md."""

from .histogram import Histogram
from .node import Node
from .setting import Setting
from .status import NodeStatus, SettingsOrigin

__all__ = ["Histogram", "Node", "NodeStatus", "Setting", "SettingsOrigin"]

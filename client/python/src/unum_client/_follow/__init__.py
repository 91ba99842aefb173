"""Keeps the result of a query current in the background, over `/v1/follow`."""

from .follower import Follower
from .result import LiveResult
from .stream import Request

__all__ = ["Follower", "LiveResult", "Request"]

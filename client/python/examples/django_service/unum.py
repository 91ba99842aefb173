"""The node and its settings. Importing this module starts nothing."""

import os

from unum_client import Node, Setting

greeting = Setting("Hello")
endpoints = os.environ.get("UNUM_HTTP_ENDPOINTS", "127.0.0.1:7401")
node = Node(endpoints, "web", "web_1", certs=os.environ.get("UNUM_CERTS"), workers=True)
node.setting("greeting", greeting)

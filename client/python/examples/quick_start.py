"""Publishes a table and a setting until it is killed. docs/START.md quotes it."""

import time
from dataclasses import dataclass

from unum_client import Node, Setting


@dataclass
class Queue:
    name: str
    depth: int


queues = [Queue("mail", 3)]

level = Setting("info", choices=["debug", "info", "warn"])
node = Node("127.0.0.1:7401,127.0.0.1:7411,127.0.0.1:7421", "web", "web_2")
node.table("queues", lambda: queues, row=Queue)
node.setting("log.level", level)
node.start()

while True:
    print(f"log.level is {level.get()}; {node.status()}", flush=True)
    time.sleep(5)

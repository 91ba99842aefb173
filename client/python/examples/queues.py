"""From a dataclass in memory to a query and a SET CONFIG."""

from dataclasses import dataclass

from unum_client import Client, Node, Setting


@dataclass
class Queue:
    name: str
    depth: int


queues = [Queue("mail", 12), Queue("video", 3)]
level = Setting("info", choices=["debug", "info", "warn"])

node = Node("127.0.0.1:7401", "web", "web_1")
node.table("queues", lambda: queues, row=Queue)
node.setting("log.level", level)
node.start()

node.push_now()
client = Client("127.0.0.1:7401")
result = client.query("SELECT name, depth FROM cluster_queues WHERE node_id = 'web_1' AND depth > 10")
print(result.decode(Queue))  # [Queue(name='mail', depth=12)]

client.query("SET CONFIG web log.level = 'debug' WAIT")
print(level.get())  # debug

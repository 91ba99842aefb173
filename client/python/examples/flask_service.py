"""A Flask service with a table and a setting. The lines that Unum adds end with `# +`. `.ci/outside` runs it.

Run `gunicorn -w 4 flask_service:app` in this directory.
"""

import os  # +
from collections import Counter

from flask import Flask

from unum_client import Node, Setting  # +

app = Flask(__name__)
visits = Counter(world=0)


def visit_rows() -> list[dict[str, object]]:  # +
    return [{"name": name, "total": total} for name, total in visits.copy().items()]  # +


greeting = Setting("Hello", validate=lambda text: len(text) <= 20)  # +
endpoints = os.environ.get("UNUM_HTTP_ENDPOINTS", "127.0.0.1:7401")  # +
node = Node(endpoints, "web", "web_1", certs=os.environ.get("UNUM_CERTS"), workers=True)  # +
node.table("visits", visit_rows, key=["name"], counters=["total"])  # +
node.setting("greeting", greeting)  # +


@app.get("/")
@app.get("/<name>")
def greet(name: str = "world") -> dict[str, str]:
    visits[name] += 1
    return {"message": f"{greeting.get()}, {name}"}  # +

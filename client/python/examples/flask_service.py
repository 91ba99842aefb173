"""A Flask service whose workers publish a table and a setting. Run `gunicorn -w 4 flask_service:app` here."""

from collections import Counter

from flask import Flask

from unum_client import Node, Setting

app = Flask(__name__)
visits: Counter[str] = Counter()

greeting = Setting("Hello", validate=lambda text: len(text) <= 20)
node = Node("127.0.0.1:7401", "web", "web_1", workers=True)
node.table("visits", lambda: [{"name": name, "total": total} for name, total in visits.copy().items()])
node.setting("greeting", greeting)


@app.get("/<name>")
def greet(name: str) -> dict[str, str]:
    visits[name] += 1
    return {"message": f"{greeting.get()}, {name}"}

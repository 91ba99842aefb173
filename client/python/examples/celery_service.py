"""A Celery worker with a setting. docs/reference/PYTHON.md quotes it.

Set CELERY_BROKER_URL, and run `celery -A celery_service worker` in this directory.
"""

# Celery has no type annotations, and the linters run without it.
# mypy: disable-error-code="import-not-found, import-untyped, untyped-decorator"

import os

from celery import Celery, signals

from unum_client import Node, Setting

app = Celery("celery_service")

greeting = Setting("Hello")
endpoints = os.environ.get("UNUM_HTTP_ENDPOINTS", "127.0.0.1:7401")
node = Node(endpoints, "web", "web_1", certs=os.environ.get("UNUM_CERTS"), workers=True)
node.setting("greeting", greeting)


@signals.worker_process_init.connect
def start_node(**_: object) -> None:
    node.start()


@signals.worker_process_shutdown.connect
def stop_node(**_: object) -> None:
    node.stop()


@app.task
def greet() -> str:
    return greeting.get()

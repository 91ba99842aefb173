"""A web service whose counters let a rollout judge its settings. It stops on Ctrl-C.

python measured_service.py 127.0.0.1:7401 web_1 1.0 127.0.0.1:8080
"""

import asyncio
import sys
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from datetime import timedelta

import uvicorn
from fastapi import FastAPI
from fastapi.responses import PlainTextResponse

from unum_client import Node, Setting


@dataclass
class Requests:
    requests: int = 0
    errors: int = 0
    seconds: float = 0.0


endpoints, node_id, version, address = sys.argv[1:]
delay, page_size = Setting(timedelta(milliseconds=40)), Setting(20)
counters = Requests()

node = Node(endpoints, node_type="web", id=node_id, version=version, interval=1)
node.table("http", lambda: [replace(counters)], requests="requests", failures="errors", seconds="seconds")
node.setting("delay", delay).setting("page_size", page_size)
latency = node.histogram("latency")


@asynccontextmanager
async def lifespan(_: FastAPI) -> AsyncIterator[None]:
    async with node:
        yield


app = FastAPI(lifespan=lifespan)


@app.get("/")
async def page() -> PlainTextResponse:
    started = time.monotonic()
    await asyncio.sleep(delay.get().total_seconds())
    has_failed = page_size.get() <= 0

    seconds = time.monotonic() - started
    counters.requests += 1
    counters.errors += has_failed
    counters.seconds += seconds
    latency.observe(seconds)
    return PlainTextResponse(version, status_code=500 if has_failed else 200)


host, port = address.rsplit(":", 1)
uvicorn.run(app, host=host, port=int(port), access_log=False)

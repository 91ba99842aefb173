"""A Starlette service with a setting. FastAPI takes the same lifespan. docs/reference/PYTHON.md quotes it.

Run `uvicorn --workers 4 asgi_service:app` in this directory.
"""

import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import PlainTextResponse
from starlette.routing import Route

from unum_client import Node, Setting

greeting = Setting("Hello")
endpoints = os.environ.get("UNUM_HTTP_ENDPOINTS", "127.0.0.1:7401")
node = Node(endpoints, "web", "web_1", certs=os.environ.get("UNUM_CERTS"), workers=True)
node.setting("greeting", greeting)


async def greet(request: Request) -> PlainTextResponse:
    return PlainTextResponse(greeting.get())


@asynccontextmanager
async def lifespan(app: Starlette) -> AsyncIterator[None]:
    async with node:
        node.withdraw_on_sigterm()
        yield


app = Starlette(routes=[Route("/", greet)], lifespan=lifespan)

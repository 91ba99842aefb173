"""A FastAPI service that publishes its pydantic models.

Run `uvicorn fastapi_service:app` in this directory.
"""

import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from decimal import Decimal
from uuid import UUID

from fastapi import FastAPI
from pydantic import AwareDatetime, BaseModel

from unum_client import Client, Node


class Address(BaseModel):
    city: str


class Order(BaseModel):
    id: UUID
    placed: AwareDatetime
    price: Decimal
    tags: list[str]
    items: dict[str, int]
    address: Address


orders: list[Order] = []
endpoints = os.environ.get("UNUM_HTTP_ENDPOINTS", "127.0.0.1:7401")
client = Client(endpoints, certs=os.environ.get("UNUM_CERTS"))
node = Node(endpoints, "web", "web_1", certs=os.environ.get("UNUM_CERTS"), interval=1, workers=True)

node.table("orders", orders.copy, row=Order)


@asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncIterator[None]:
    async with node:
        node.withdraw_on_sigterm()
        yield


app = FastAPI(lifespan=lifespan)


@app.post("/orders")
def place(order: Order) -> None:
    orders.append(order)


@app.get("/orders")
def search(city: str, tag: str) -> list[Order]:
    """Searches the orders of all workers."""
    sql = "SELECT * FROM cluster_orders WHERE address->>'$.city' = ? AND JSON_CONTAINS(tags, ?)"
    return client.query(sql, [city, [tag]]).decode(Order)

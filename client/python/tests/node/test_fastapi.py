"""The manual's FastAPI service, on a real replica."""

import runpy
from contextlib import suppress
from datetime import datetime

import httpx
from support import PACKAGE, free_port, python, select, until

OSLO = {
    "id": "00000000-0000-0000-0000-000000000007",
    "placed": "2026-01-31T12:00:00.000004Z",
    "price": "19.99",
    "tags": ["gift", "express"],
    "items": {"tea": 2, "cup": 1},
    "address": {"city": "Oslo"},
}
BERN = OSLO | {"placed": "2026-01-31T13:00:00+02:00", "price": "100", "tags": ["gift"], "address": {"city": "Bern"}}


def test_models_are_published_filtered_and_decoded(client, name, endpoint, certs, tmp_path, monkeypatch):
    monkeypatch.setenv("UNUM_HTTP_ENDPOINTS", endpoint)
    monkeypatch.setenv("UNUM_CERTS", certs)
    code = (PACKAGE / "examples/fastapi_service.py").read_text()
    code = code.replace('"web"', repr(name)).replace('table("orders"', f"table({name!r}")
    (tmp_path / "service.py").write_text(code.replace("cluster_orders", f"cluster_{name}"))
    port = free_port()

    def is_serving():
        with suppress(httpx.ConnectError):
            return http.get("/openapi.json").is_success

    with (
        python("-m", "uvicorn", "service:app", "--port", port, cwd=tmp_path),
        httpx.Client(base_url=f"http://127.0.0.1:{port}", timeout=30, trust_env=False) as http,
    ):
        until(is_serving)
        for order in OSLO, BERN:
            http.post("/orders", json=order).raise_for_status()
        until(lambda: select(client, f"SELECT COUNT(*) FROM cluster_{name}") == [(2,)])
        assert http.get("/orders", params={"city": "Oslo", "tag": "express"}).json() == [OSLO]
        assert http.get("/orders", params={"city": "Bern", "tag": "express"}).json() == []

    table = f"cluster_{name}"
    earliest = datetime.fromisoformat("2026-01-31 11:00")
    assert select(client, f"SELECT MAX(price), MIN(placed), SUM(items->'$.tea') FROM {table}") == [(100, earliest, 4)]
    assert select(client, f"SELECT price FROM {table} WHERE tags->>'$[1]' = 'express'") == [(19.99,)]
    model = runpy.run_path(str(tmp_path / "service.py"))["Order"]
    assert client.query(f"SELECT * FROM {table} ORDER BY price").decode(model) == [model(**OSLO), model(**BERN)]

"""The manual's recipes for uvicorn, gunicorn, Django, Celery and pods, on a real replica."""

import asyncio
import os
import runpy
import shutil
import signal
import socket
import subprocess
import threading
import time
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection

import pytest
from support import FULL, PACKAGE, assert_nobody_is_paged, free_port, python, select, statuses, until

from unum_client import Node, Setting

REQUESTS = 100 if FULL else 20
WORKERS = 2


@pytest.fixture
def project(name, endpoint, certs, tmp_path, monkeypatch):
    """A copy of the examples, with the test's node type."""
    monkeypatch.setenv("UNUM_HTTP_ENDPOINTS", endpoint)
    monkeypatch.setenv("UNUM_CERTS", certs)
    directory = shutil.copytree(PACKAGE / "examples", tmp_path / "project")
    # Only the Flask example may read it.
    (directory / "gunicorn.conf.py").rename(directory / "flask.conf.py")
    for file in directory.rglob("*.py"):
        file.write_text(file.read_text().replace('"web", "web_1"', f'{name!r}, "web_1", stop_timeout=10'))
    return directory


@pytest.fixture
def serve(client, name, new_node, project, tmp_path):
    """Runs a module for a service whose greeting has been set to `Hi`."""
    with new_node(remove_on_stop=True).setting("greeting", Setting("Hello")).start(wait=30):
        client.query(f"SET CONFIG {name} greeting = 'Hi' WAIT")

    @contextmanager
    def run(*command):
        options = {"cwd": project, "stderr": subprocess.STDOUT, "start_new_session": True}
        with open(tmp_path / "log", "w") as log, python("-m", *command, stdout=log, **options) as server:
            server.log = (tmp_path / "log").read_text
            try:
                yield server
            finally:
                print(server.log())
                with suppress(ProcessLookupError):
                    os.killpg(server.pid, signal.SIGKILL)

    return run


def greet(port):
    def request():
        # A server that is starting or recycling a worker drops connections.
        with suppress(ConnectionError), closing(HTTPConnection("127.0.0.1", port, timeout=30)) as connection:
            connection.request("GET", "/")
            return connection.getresponse().read().decode()

    return until(request)


def change_greeting(client, name, workers):
    until(lambda: len(statuses(client, name)) == workers)
    client.query(f"SET CONFIG {name} greeting = 'Hey' WAIT")


def assert_clean_shutdown(client, name, server):
    until(lambda: len(statuses(client, name)) == WORKERS)
    server.terminate()
    server.wait(60)
    assert statuses(client, name) == {}
    assert_nobody_is_paged(client, name)
    assert "is read in forked process" not in server.log()


def test_recycled_uvicorn_workers_never_answer_with_the_default(client, name, serve):
    port = free_port()
    with serve("uvicorn", "asgi_service:app", "--port", port, "--workers", WORKERS, "--limit-max-requests=5") as server:
        while server.log().count("Application startup complete") < WORKERS + REQUESTS // 5:
            assert greet(port) == "Hi"
        change_greeting(client, name, WORKERS)
        assert greet(port) == "Hey"
        assert_clean_shutdown(client, name, server)


@pytest.mark.parametrize("service", ["asgi_service.py", "fastapi_service.py"])
def test_async_recipes_start_and_stop_the_node_off_the_event_loop(project, monkeypatch, service):
    def recorded(method):
        def call(node):
            threads.append(threading.current_thread())
            return method(node)

        return call

    threads = []
    for method in "start", "stop":
        monkeypatch.setattr(Node, method, recorded(getattr(Node, method)))
    monkeypatch.setattr(Node, "withdraw_on_sigterm", lambda _: None)
    module = runpy.run_path(str(project / service))

    async def serve():
        async with module["lifespan"](module["app"]):
            assert len(threads) == 1

    asyncio.run(serve())
    assert len(threads) == 2 and threading.current_thread() not in threads


GUNICORN = "gunicorn --no-control-socket -b 127.0.0.1:{port}"
SERVERS = {
    "starlette": ("uvicorn asgi_service:app --port {port}", 1),
    "starlette workers": ("uvicorn asgi_service:app --port {port} --workers 2", 2),
    "fastapi": ("uvicorn fastapi_service:app --port {port}", 1),
    "flask": (GUNICORN + " -w 2 -c flask.conf.py flask_service:app", 2),
    "flask threads": (GUNICORN + " -w 2 --threads 2 --preload -c flask.conf.py flask_service:app", 2),
    "django": (GUNICORN + " -w 2 django_service.wsgi", 2),
}


def running(client, name):
    return [node_id for node_id, status in statuses(client, name).items() if status == "up"]


def patch(file, old, new):
    assert old in file.read_text()
    file.write_text(file.read_text().replace(old, new))


@pytest.mark.parametrize("server", SERVERS)
def test_server_still_answers_after_it_has_left_the_results(client, name, serve, project, server):
    command, workers = SERVERS[server]
    # A loaded test machine can take longer than the default drain. The print shows that a worker has booted.
    for file in "asgi_service.py", "fastapi_service.py", "flask.conf.py", "django_service/wsgi.py":
        patch(project / file, "withdraw_on_sigterm()", "withdraw_on_sigterm(3); print('armed')")
    port = free_port()
    with serve(*command.format(port=port).split()) as process:
        until(lambda: len(running(client, name)) == process.log().count("armed") == workers)
        greet(port)
        process.terminate()
        until(lambda: not running(client, name))

        time.sleep(0.5)
        with closing(HTTPConnection("127.0.0.1", port, timeout=30)) as connection:
            connection.request("GET", "/openapi.json" if server == "fastapi" else "/")
            assert connection.getresponse().status == 200
        process.wait(60)
        assert statuses(client, name) == {}
        assert_nobody_is_paged(client, name)


def test_pod_withdraws_before_it_exits(client, name, serve, project, endpoint, monkeypatch):
    monkeypatch.setenv("UNUM_ENDPOINTS", endpoint)
    monkeypatch.setenv("POD_NAME", "pod_1")
    patch(project / "pod.py", '"web"', repr(name))
    patch(project / "pod.py", "withdraw_on_sigterm()", "withdraw_on_sigterm(3)")
    with serve("pod") as pod:
        until(lambda: running(client, name) and "log.level is" in pod.log())
        pod.terminate()
        until(lambda: statuses(client, name) == {"pod_1": "stopped"})
        assert pod.poll() is None
        assert pod.wait(60) == 0
    assert statuses(client, name) == {}


# Blocks its caller while the file `blocked` exists.
BLOCK = """
import time
from starlette.requests import Request
from starlette.responses import Response

def block():
    while os.path.exists("blocked"):
        time.sleep(0.05)

async def block_loop(request: Request):
    block()
    return Response()
"""
BLOCKING_ROUTES = {
    "starlette": ("asgi_service.py", 'app.router.add_route("/block", block_loop)'),
    "fastapi": ("fastapi_service.py", 'app.get("/block")(block_loop)'),
    "flask": ("flask_service.py", 'app.get("/block")(block)'),
}


@pytest.mark.parametrize("server", BLOCKING_ROUTES)
def test_blocked_worker_leaves_the_results_and_the_service_returns(client, name, serve, project, server):
    def processes():
        return set(select(client, "SELECT id, epoch FROM nodes WHERE node_type = ? AND status = 'up'", name))

    file, route = BLOCKING_ROUTES[server]
    with open(project / file, "a") as service:
        service.write(BLOCK + route)
    (project / "blocked").touch()
    command, workers = SERVERS[server]
    # gunicorn replaces a blocked worker itself.
    flags = ["--timeout=5"] if server == "flask" else []
    port = free_port()
    with serve(*command.format(port=port).split(), *flags):
        greet(port)
        before = until(lambda: len(now := processes()) == workers and now)
        with socket.create_connection(("127.0.0.1", port)) as connection:
            connection.sendall(b"GET /block HTTP/1.1\r\nHost: localhost\r\n\r\n")
            # This is less than the TTL of 15 s.
            until(lambda: before - processes(), timeout_s=10)
        (project / "blocked").unlink()
        until(lambda: len(processes()) == workers)


def test_django_runserver_has_the_settings_across_a_reload(client, name, serve, project):
    def edit_and_check_reload():
        (project / "django_service/urls.py").touch()
        return "changed, reloading" in server.log()

    with open(project / "django_service/settings.py", "a") as settings:
        settings.write("DEBUG = True\n")
    port = free_port()
    with serve("django", "runserver", "--settings=django_service.settings", f"127.0.0.1:{port}") as server:
        assert greet(port) == "Hi"
        change_greeting(client, name, 1)
        assert greet(port) == "Hey"
        until(edit_and_check_reload)
        until(lambda: server.log().count("Performing system checks") > 1)
        assert greet(port) == "Hey"
        until(lambda: statuses(client, name) == {"web_1-0": "up"})


def test_recycled_django_workers_of_gunicorn_never_answer_with_the_default(client, name, serve):
    port = free_port()
    flags = ["--no-control-socket", "-w", WORKERS, "-b", f"127.0.0.1:{port}", "--max-requests=5"]
    with serve("gunicorn", *flags, "django_service.wsgi") as server:
        assert {greet(port) for _ in range(REQUESTS)} == {"Hi"}
        change_greeting(client, name, WORKERS)
        assert greet(port) == "Hey"
        assert_clean_shutdown(client, name, server)


@pytest.fixture
def run_tasks(project, tmp_path, monkeypatch):
    """Starts a broker, and returns a function that gives the distinct results of some tasks."""
    port = free_port()
    for variable in "CELERY_BROKER_URL", "CELERY_RESULT_BACKEND":
        monkeypatch.setenv(variable, f"redis://127.0.0.1:{port}")

    def run(count):
        code = f"from celery_service import greet\nfor _ in range({count}): print(greet.delay().get(60))"
        with python("-c", code, cwd=project) as caller:
            results = caller.stdout.read().split()
        assert len(results) == count
        return set(results)

    command = ["redis-server", "--bind", "127.0.0.1", "--port", str(port), "--save", ""]
    with subprocess.Popen(command, cwd=tmp_path, stdout=subprocess.PIPE, text=True) as broker:
        assert any("Ready to accept" in line for line in broker.stdout)
        yield run
        broker.kill()


CELERY = ["celery", "-A", "celery_service", "worker", "--pool=prefork", "--without-mingle", "-c", WORKERS]


def test_recycled_celery_workers_never_run_a_task_with_the_default(client, name, serve, run_tasks):
    with serve(*CELERY, "--max-tasks-per-child=5") as server:
        assert run_tasks(REQUESTS) == {"Hi"}
        change_greeting(client, name, WORKERS)
        assert run_tasks(2) == {"Hey"}
        assert_clean_shutdown(client, name, server)


def test_celery_node_that_starts_at_import_is_reported(serve, run_tasks, project):
    with open(project / "celery_service.py", "a") as service:
        service.write("signals.worker_process_init.disconnect(start_node)\nnode.start()\n")
    with serve(*CELERY) as server:
        run_tasks(REQUESTS)
        assert 1 <= server.log().count("setting greeting is read in forked process") <= WORKERS

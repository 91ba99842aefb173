"""What is special about histograms in Python. The shared scenarios cover their buckets and limits."""

import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from decimal import Decimal
from http import HTTPStatus

import pytest
from support import python, sample, select, total


def counts(client, name, label):
    return select(client, f"SELECT {label}, count FROM cluster_{name} ORDER BY 1, le")


def test_values_and_labels_are_converted(client, new_node, name):
    node = new_node()
    histogram = node.histogram(name, labels=["value"], bounds=[1, 2])
    histogram.observe(timedelta(milliseconds=1500), value=200)
    histogram.observe(Decimal("0.5"), value=HTTPStatus.OK)
    histogram.observe(3, value="200")
    node.start(wait=30)
    assert counts(client, name, "value") == [("200", 1), ("200", 2), ("200", 3)]


def test_label_values_that_are_not_unicode_are_replaced(client, new_node, name):
    node = new_node()
    histogram = node.histogram(name, labels=["route"], bounds=[1])
    for route in "/\udc80", "/\udc81":
        histogram.observe(0, route=route)
    node.start(wait=30)
    assert counts(client, name, "route") == [("/?", 2)] * 2


@pytest.mark.parametrize(
    ("value", "labels", "cause"),
    [
        (None, {"route": "/"}, "NoneType"),
        ("1", {"route": "/"}, "not str"),
        (10**400, {"route": "/"}, "too large"),
        (1, {}, "expected the labels ['route'], but got []"),
        (1, {"route": "/", "code": 200}, "but got ['route', 'code']"),
    ],
    ids=["none", "text", "huge", "missing label", "unknown label"],
)
def test_invalid_observation_is_ignored_and_logged_once(client, new_node, name, caplog, value, labels, cause):
    node = new_node()
    histogram = node.histogram(name, labels=["route"], bounds=[1])
    histogram.observe(value, **labels)
    histogram.observe(value, **labels)
    histogram.observe(1, route="/")
    node.start(wait=30)
    assert counts(client, name, "route") == [("/", 1), ("/", 1)]
    [warning] = caplog.messages
    assert name in warning and cause in warning


def test_threads_lose_no_observation_while_the_node_pushes(client, new_node, name):
    node = new_node()
    histogram = node.histogram(name, labels=["route"], bounds=[1])
    barrier = threading.Barrier(4)

    def observe():
        barrier.wait()
        for number in range(20_000):
            histogram.observe(0, route=number // 10)

    node.start(wait=30)
    interval = sys.getswitchinterval()
    sys.setswitchinterval(1e-6)
    try:
        with ThreadPoolExecutor(4) as pool:
            calls = [pool.submit(observe) for _ in range(4)]
            while not all(call.done() for call in calls):
                node.push_now(timeout=30)
                assert node.status().table_errors == {}
    finally:
        sys.setswitchinterval(interval)
    node.push_now()
    assert select(client, f"SELECT SUM(count), COUNT(*) FROM cluster_{name} WHERE le = 1") == [(80_000, 1001)]


def test_forked_child_starts_at_zero_although_a_thread_holds_the_lock(client, name, prelude):
    program = f"""
import signal
node = new_node(workers=True, interval=600)
latency = node.histogram({name!r}, bounds=[1])
for _ in range(5):
    latency.observe(0)
node.start(wait=30)

is_held, has_forked = threading.Event(), threading.Event()

def hold_lock():
    with latency._lock:
        is_held.set()
        has_forked.wait()

threading.Thread(target=hold_lock).start()
is_held.wait()
if os.fork():
    has_forked.set()
    assert os.wait()[1] == 0
else:
    signal.alarm(20)
    node.start(wait=30)
latency.observe(0)
"""
    since = sample(client)
    with python("-c", prelude + program) as process:
        assert process.wait(30) == 0
    # Each of the seven observations is in both buckets.
    assert total(client, name, name, since, "count") == (14, False)

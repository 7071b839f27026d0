"""A log handler that blocks delays neither renewals nor deadlines."""

import logging
import socket
import threading
import time
from collections.abc import Iterator

import pytest
from conftest import Agent, eventually, outputs, script

import raftlock
from raftlock import _socket
from raftlock._log import flush_log, log_later


class Stuck(logging.Handler):
    """Blocks every thread but the test's own, until `free` is set."""

    def __init__(self) -> None:
        super().__init__()
        self.free = threading.Event()
        self.records: list[logging.LogRecord] = []

    def handle(self, record: logging.LogRecord) -> bool:
        if threading.current_thread() is not threading.main_thread():
            self.records.append(record)
            self.free.wait()
        return True


@pytest.fixture
def stuck() -> Iterator[Stuck]:
    logging.root.addHandler(handler := Stuck())
    yield handler
    handler.free.set()
    logging.root.removeHandler(handler)
    flush_log()


def test_losses_are_reported(client: raftlock.Client, stuck: Stuck) -> None:
    for name in "log/first", "log/second":
        held = client.lock(name)
        held.extend(0.01)
        assert held.lost.wait(30)
        eventually(lambda: stuck.records)


def test_a_session_resumes_at_the_level_debug(
    agent: Agent, stuck: Stuck, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.DEBUG)
    others = set(_socket._open)
    with raftlock.Client(agent.socket) as client, client.lock("log/debug", timeout=30) as held:
        for connection in _socket._open - others:
            connection.shutdown(socket.SHUT_RDWR)
        held.renew(timeout=30)
    stuck.free.set()
    eventually(lambda: {"raftlock", "hpack.hpack"} <= {record.name for record in stuck.records})


def test_lines_wait_in_order_up_to_a_limit(stuck: Stuck, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("raftlock._log.LINES_MAX", 3)
    for number in range(10):
        log_later(logging.WARNING, "%d", number)
        eventually(lambda: stuck.records)
    freed_at = time.time()
    stuck.free.set()
    eventually(lambda: len(stuck.records) == 5)
    *lines, last = stuck.records
    assert [line.getMessage() for line in lines] == ["0", "1", "2", "3"]
    assert all(line.created <= freed_at and line.pathname == __file__ for line in lines)
    assert last.getMessage().startswith("6 line(s) of this log were dropped")


FORKS = """
import logging, os, threading, time
from raftlock import _log
_log.FLUSH_TIMEOUT = 30
forked = []
def slow(record):
    while not forked:
        time.sleep(0.01)
    time.sleep(0.05)
    return True
_log.log.addFilter(slow)
for line in "first", "second":
    _log.log_later(logging.WARNING, line)
if os.fork():
    os.wait()
else:
    _log.log_later(logging.WARNING, "child")
forked.append(True)
"""


def test_each_process_writes_its_own_lines_before_it_exits() -> None:
    assert outputs(script(FORKS)) == ("", "child\nfirst\nsecond\n")


WORKER = """
import logging, multiprocessing, time
from raftlock import _log
_log.FLUSH_TIMEOUT = 30
_log.log.addFilter(lambda record: time.sleep(0.1) or True)
multiprocessing.get_context("fork").Process(target=_log.log_later, args=[logging.WARNING, "last"]).start()
"""


def test_a_child_of_multiprocessing_writes_its_lines() -> None:
    assert outputs(script(WORKER)) == ("", "last\n")


def test_a_handler_that_closes_a_client_does_not_wait_for_itself(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("raftlock._log.FLUSH_TIMEOUT", 60)
    closed = threading.Event()

    def close(record: logging.LogRecord) -> None:
        raftlock.Client().close()
        closed.set()

    monkeypatch.setattr("raftlock._log.log.handle", close)
    log_later(logging.WARNING, "lost")
    assert closed.wait(20)

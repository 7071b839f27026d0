"""A finalizer can give up a lock wherever the garbage collector runs it."""

import gc
import threading
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

import pytest
from conftest import Agent, eventually, outputs, script
from fake import story, want_lost
from tooz import coordination

import raftlock
from raftlock import redis_lock
from raftlock._clock import SECOND

Call = Callable[[], object]


def on_thread_of(owner: object, method: str, call: Call) -> None:
    """Make the call in whichever thread next uses this method, and wait for it."""
    done: Future[object] = Future()

    def interrupted(*args: Any) -> Any:
        delattr(owner, method)
        try:
            done.set_result(call())
        except BaseException as err:
            done.set_exception(err)
        return getattr(owner, method)(*args)

    setattr(owner, method, interrupted)
    done.result(30)


def left_inside(block: Any) -> Call:
    def rows() -> Iterator[None]:
        with block:
            yield

    generator = rows()
    next(generator)
    return generator.close


def take(kind: str, client: raftlock.Client, name: str) -> Call:
    """Take a lock, and return what its finalizer does."""
    match kind:
        case "block":
            return left_inside(client.lock(name))
        case "several":
            return left_inside(client.lock_all([name, name + "/2"]))
        case "checked release":
            held = client.lock(name)
            return lambda: held.valid() and held.release(timeout=None)
        case "discard":
            return client.lock(name, hold_at_least=3600).discard
        case "resign":
            election = raftlock.Election(client, name)
            election.campaign()
            return election.resign
        case "redis block" | "plain redis block":
            return left_inside(redis_lock.Lock(client, name, timeout=3600 if "plain" in kind else None))
        case "redis release":
            lock = redis_lock.Lock(client, name)
            lock.acquire()
            return lambda: lock.owned() and lock.release()
        case "tooz":
            driver = coordination.get_coordinator("raftlock://", b"test")
            driver.client = client
            return left_inside(driver.get_lock(name.encode()))
    job = raftlock.scheduled(name, at_least=0, at_most=60, socket=client._socket)(lambda: (yield))()
    next(job)
    return job.close


def finalize(where: str, held: raftlock.Lock, call: Call) -> None:
    session = held._session
    if where == "under the mutex":
        with session.mutex:
            call()
    elif where == "on the thread run":
        threading.Timer(0.02, held._hold.client.lock("finalizers/wake", shared=True).start_release).start()
        on_thread_of(session, "_send_or_wait", call)
    else:
        threading.Timer(0.02, session._watcher.set).start()
        on_thread_of(session.core, "check_deadlines", call)


PLACES = ["under the mutex", "on the thread run", "on the thread watch"]
KINDS = [
    "block", "several", "checked release", "discard", "resign",
    "redis block", "plain redis block", "redis release", "tooz", "scheduled",
]  # fmt: skip


@pytest.mark.parametrize("where", PLACES)
@pytest.mark.parametrize("kind", KINDS)
def test_a_release(client: raftlock.Client, kind: str, where: str, caplog: pytest.LogCaptureFixture) -> None:
    name = f"finalizers/{uuid.uuid4()}"
    with client.lock(name + "/other") as other:
        finalize(where, other, take(kind, client, name))
        client.lock(name, timeout=30).release()
    assert "continues in the background" not in caplog.text


@pytest.mark.parametrize("where", PLACES)
@pytest.mark.parametrize("leads", [False, True])
def test_a_close(agent: Agent, client: raftlock.Client, where: str, leads: bool) -> None:
    own, name = raftlock.Client(agent.socket, lease_on_exit=True, grace=60), f"finalizers/{uuid.uuid4()}"
    held, seen = own.lock(name), []

    def work(term: raftlock.Lock, ended: threading.Event) -> None:
        seen.append("leads")
        seen.append(ended.wait(60) and term.valid())

    with ThreadPoolExecutor() as pool:
        if leads:
            pool.submit(raftlock.Election(own, name + "/leader").run, work)
            eventually(lambda: seen)
        finalize(where, held, own.close)
        assert held.lost.wait(30)
        held.start_release()  # close waits for that if it runs on another thread
        client.lock(name, timeout=30).release()
    assert seen == (["leads", True] if leads else [])
    eventually(lambda: not any(thread.is_alive() for thread in held._session._threads))


def test_elsewhere_a_finalizer_waits_for_its_release() -> None:
    with story() as c:
        cycle: list[object] = [left_inside(c.lock("a"))]
        cycle.append(cycle)
        del cycle
        gc.collect()
        assert not c.agent.holder("a")


def test_a_handle_is_invalid_from_the_moment_of_its_release() -> None:
    with story() as c:
        outer, inner = c.lock("a"), c.lock("a", reentrant=True)
        with c.session.mutex:
            inner.release()
            assert (outer.valid(), inner.valid()) == (True, False)
        assert (outer.valid(), inner.valid()) == (True, False)


def test_a_loss_that_a_finalizer_has_seen_is_final() -> None:
    with story() as c:
        held, before = c.lock("a"), c.world.now
        with c.session.mutex:
            c.world.jump(10 * SECOND)
            assert not held.valid()
            c.core.holds.renew(before + 15 * SECOND, before)  # the renewal that it has interrupted
            assert not held.valid()
        want_lost(held)


def test_another_thread_ends_a_redis_block_only_by_closing_its_generator(client: raftlock.Client) -> None:
    lock = redis_lock.Lock(client, "finalizers/shared")
    close = left_inside(lock)
    with ThreadPoolExecutor(1) as pool:
        assert isinstance(pool.submit(lock.release).exception(), redis_lock.LockError)
        pool.submit(close).result()
        assert lock.acquire(blocking=False)
        assert not pool.submit(lock.owned).result()


AT_EXIT = """
import sys, threading, raftlock
socket, name, call, state = sys.argv[1:]
class Service:
    def __init__(self):
        self.client = raftlock.Client(socket, ttl=3600, lease_on_exit=state == "lease_on_exit")
        self.held = self.client.lock(name)
    def __del__(self):
        valid = self.held.valid()
        self.held.release(timeout=None) if call == "release" else self.client.close(timeout=3600)
        print(valid, self.held.valid())
raftlock._session.EXIT_TIMEOUT = 30
service = Service()
session = service.held._session
if state == "mutex taken":
    threading.Thread(target=session.mutex.acquire).start()
while not session.core.holds.next_check and state != "mutex taken":
    pass
"""


@pytest.mark.parametrize("call", ["release", "close"])
@pytest.mark.parametrize("state", ["lease_on_exit", "mutex taken"])
def test_at_the_exit_of_the_interpreter(agent: Agent, client: raftlock.Client, call: str, state: str) -> None:
    name = f"finalizers/{uuid.uuid4()}"
    assert outputs(script(AT_EXIT, agent.socket, name, call, state)) == ("True False\n", "")
    client.lock(name, timeout=30).release()

"""close frees no lock that another thread or task still uses. test_grace.py has managed work."""

import asyncio
import contextlib
import contextvars
import math
import threading
import time
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

import pytest
from conftest import Agent, eventually, outputs, script
from fake import story
from test_grace import hung_leader
from tooz import coordination

import raftlock
from raftlock import redis_lock, redis_lock_asyncio, testing
from raftlock._clock import SECOND
from raftlock._closing import _held


def elsewhere[R](call: Callable[..., R], *args: object) -> R:
    with ThreadPoolExecutor(1) as pool:
        return pool.submit(call, *args).result()


@pytest.fixture
def name() -> str:
    return f"close/{uuid.uuid4()}"


@contextlib.contextmanager
def thread_inside(block: Callable[[], Any]) -> Iterator[Future[None]]:
    """Keep another thread in a with block."""
    inside, leave = threading.Event(), threading.Event()

    def job() -> None:
        with block():
            inside.set()
            leave.wait(60)

    with ThreadPoolExecutor(1) as pool:
        try:
            running = pool.submit(job)
            assert inside.wait(30)
            yield running
        finally:
            leave.set()


def tooz_lock(own: raftlock.Client, name: str) -> Any:
    driver = coordination.get_coordinator("raftlock://", b"test")
    driver.client = own
    return driver.get_lock(name.encode())


BLOCKS: dict[str, Callable[[raftlock.Client, str], Any]] = {
    "lock": lambda own, name: own.lock(name),
    "lock_all": lambda own, name: own.lock_all([name + "/2", name]),
    "campaign": lambda own, name: raftlock.Election(own, name).campaign(),
    "redis": lambda own, name: redis_lock.Lock(own, name),
    "redis with a timeout": lambda own, name: redis_lock.Lock(own, name, timeout=3600),
    "tooz": tooz_lock,
}


@pytest.mark.parametrize("kind", BLOCKS)
def test_a_block_of_another_thread_keeps_its_lock(
    agent: Agent, client: raftlock.Client, name: str, kind: str
) -> None:
    own = raftlock.Client(agent.socket, grace=0)
    own.lock(name + "/own")
    with thread_inside(lambda: BLOCKS[kind](own, name)):
        own.close()
        own.close()
        assert client.get(name).held
        assert not client.get(name + "/own").held
    assert not client.get(name).held
    for session in own._sessions.sessions:
        session._watcher.set()
        assert session.core.ended.wait(30)


def test_a_kept_lock_is_renewed_and_its_handle_is_invalid() -> None:
    with story() as c:
        held = c.lock("a")
        elsewhere(held.__enter__)  # the block counts, and not who took the lock
        began = c.world.now
        c.close()
        assert c.world.now - began == 5 * SECOND
        c.world.run(60)
        assert c.agent.holder("a")
        assert (held.valid(), held.left(), held.lost.is_set()) == (False, 0, True)
        with pytest.raises(raftlock.LostError, match="its client was closed"):
            held.__exit__(None, None, None)
        assert not c.agent.holder("a")


@pytest.mark.parametrize("grace", [5, math.inf])
@pytest.mark.parametrize("in_block", [False, True])
def test_close_returns_at_the_release(grace: float, in_block: bool) -> None:
    with story(grace=grace) as c:
        held, seen = elsewhere(c.lock, "a"), []
        if in_block:
            elsewhere(held.__enter__)
        c.world.after(
            2, lambda: (seen.extend([held.valid(), c.agent.holder("a") != 0]), held.start_release())
        )
        began = c.world.now
        c.close()
        assert (seen, c.world.now - began) == ([False, True], 2 * SECOND)
        assert c.core.ended.is_set()


def test_bare_handles_are_freed_after_one_grace(caplog: pytest.LogCaptureFixture) -> None:
    with story() as c:
        handles, seen = [elsewhere(c.lock, name) for name in "abc"], []
        c.lock("own")
        elsewhere(handles[2].__enter__)
        c.world.after(4.9, lambda: seen.extend(c.agent.holder(it) != 0 for it in ("a", "b", "own")))
        began = c.world.now
        c.close()
        c.close()
        assert (seen, c.world.now - began) == ([True, True, False], 5 * SECOND)
        assert [c.agent.holder(name) != 0 for name in "abc"] == [False, False, True]
        handles[2].start_release()
    assert caplog.text.count("was not released within the grace") == 2
    assert caplog.text.count("'c' did not return within the grace") == 1


def test_locks_of_the_closing_thread_are_free_at_once() -> None:
    with story() as c:
        began = c.world.now
        c.lock("a")
        c.lock("a", reentrant=True)
        elsewhere(c.lock, "b").__enter__()
        c.close()
        assert (c.agent.leftovers(), c.world.now) == ([], began)


def test_close_frees_a_handle_of_an_earlier_job_of_its_thread() -> None:
    """asyncio.to_thread can run both calls in one thread, each in a context of its own."""

    def jobs() -> None:
        with story() as c:
            held = contextvars.Context().run(c.lock, "a")
            contextvars.Context().run(c.close)
            assert (held.valid(), c.agent.leftovers()) == (False, [])

    elsewhere(jobs)


@pytest.mark.parametrize("kind", ["redis", "tooz"])
def test_asking_an_adapter_does_not_free_its_lock(
    agent: Agent, client: raftlock.Client, name: str, kind: str
) -> None:
    own = raftlock.Client(agent.socket, grace=60)
    lock = BLOCKS[kind](own, name)
    is_owner = lock.owned if kind == "redis" else lock.is_still_owner
    assert lock.acquire()
    with ThreadPoolExecutor(1) as pool:
        closing = pool.submit(own.close)
        eventually(lambda: not is_owner())
        assert not is_owner()
        assert [hold.name for hold in _held(own._sessions.sessions[0])] == [name]
        with contextlib.suppress(redis_lock.LockNotOwnedError):
            lock.release()
        closing.result(30)
    assert not client.get(name).held


def test_a_lost_lock_ends_the_wait() -> None:
    with story() as c:
        elsewhere(lambda: c.lock("a", hold_at_most=1).__enter__())
        began = c.world.now
        c.close()
        assert c.world.now - began == SECOND


def test_close_ends_the_waits_while_a_block_runs(agent: Agent, client: raftlock.Client, name: str) -> None:
    own = raftlock.Client(agent.socket, grace=0)
    with thread_inside(lambda: own.lock(name)), ThreadPoolExecutor() as pool:
        waiting = pool.submit(own.lock, name)
        eventually(lambda: client.get(name).waiters)
        own.close()
        assert isinstance(waiting.exception(30), raftlock.SessionEndedError)
        assert not client.get(name).waiters


def test_a_block_outlasts_work_that_has_outlasted_the_grace(
    agent: Agent, client: raftlock.Client, name: str
) -> None:
    own = raftlock.Client(agent.socket, grace=0)
    elsewhere(own.lock, name + "/bare")
    with thread_inside(lambda: own.lock(name)):
        with hung_leader(own, name + "/leader"):
            own.close()
            assert client.get(name + "/bare").held
        eventually(lambda: not client.get(name + "/bare").held)
        assert client.get(name).held
    assert not client.get(name).held


def test_a_close_that_cannot_wait_keeps_the_same_rules(
    agent: Agent, client: raftlock.Client, name: str
) -> None:
    own = raftlock.Client(agent.socket, grace=0, ttl=2)
    bare = elsewhere(own.lock, name + "/bare")
    with thread_inside(lambda: own.lock(name)):
        with bare._session.mutex:
            own.close()
            assert not bare.valid()
        eventually(lambda: not client.get(name + "/bare").held)
        assert client.get(name).held
    assert bare._session.core.ended.wait(30)


@pytest.mark.parametrize("kind", ["lock", "lock_all", "redis"])
def test_a_block_of_another_task_keeps_its_lock(
    agent: Agent, client: raftlock.Client, name: str, kind: str
) -> None:
    own, seen = raftlock.AsyncClient(agent.socket, grace=60), []
    blocks: dict[str, Callable[[], Any]] = {
        "lock": lambda: own.lock(name),
        "lock_all": lambda: own.lock_all([name]),
        "redis": lambda: redis_lock_asyncio.Lock(own, name),
    }

    async def job(inside: asyncio.Event) -> None:
        async with blocks[kind]():
            inside.set()
            try:
                await asyncio.to_thread(eventually, lambda: not client.get(name + "/own").held)
            finally:
                await asyncio.sleep(0.05)
                seen.append(client.get(name).held)

    async def main() -> None:
        await asyncio.gather(own.lock(name + "/own"))  # it is taken in another task, but for this one
        task = asyncio.create_task(job(inside := asyncio.Event()))
        await inside.wait()
        await own.close()
        assert seen == [True]
        assert not client.get(name).held
        with pytest.raises((raftlock.LostError, redis_lock.LockNotOwnedError)):
            await task

    asyncio.run(asyncio.wait_for(main(), 30))


def test_a_blocking_close_does_not_wait_for_a_task_of_its_thread(
    agent: Agent, client: raftlock.Client, name: str
) -> None:
    own = raftlock.Client(agent.socket, grace=60)

    async def job() -> None:
        with pytest.raises(raftlock.LostError), own.lock(name):
            await asyncio.sleep(0)

    async def main() -> None:
        task, began = asyncio.create_task(job()), time.monotonic()
        await asyncio.sleep(0)
        own.close()
        assert time.monotonic() - began < 30
        assert client.get(name).held
        await task
        assert not client.get(name).held

    asyncio.run(main())


def test_the_test_agent_closes_without_waiting(name: str) -> None:
    with testing.Agent() as agent:
        own, began = agent.client(grace=60), time.monotonic()
        with thread_inside(lambda: own.lock(name)), hung_leader(own, name + "/leader"):
            agent.close_clients()
            assert time.monotonic() - began < 30
            assert not list(agent.client().locks())


PROGRAM = """
import sys
socket, name, how = sys.argv[1:]
if how == "gevent":
    from gevent import monkey
    monkey.patch_all()
import contextlib, os, signal, threading, time, raftlock
client = raftlock.Client(socket, ttl=3600, lease_on_exit=True, grace=0)
inside, leave = threading.Event(), threading.Event()
def job():
    with contextlib.suppress(raftlock.LostError), client.lock(name):
        inside.set()
        leave.wait()
threading.Thread(target=job).start()
inside.wait()
signal.signal(signal.SIGTERM, lambda *_: client.close())
signal.raise_signal(signal.SIGTERM) if how == "signal" else client.close()
if how != "signal":
    if not (child := os.fork()):
        time.sleep(0.1)
        client.close()
        os._exit(0)
    os.waitpid(child, 0)
print(raftlock.Client(socket).get(name).held)
leave.set()
"""


@pytest.mark.parametrize("how", ["signal", "fork", "gevent"])
def test_the_end_of_the_block_frees_the_lock_before_the_exit(
    agent: Agent, client: raftlock.Client, name: str, how: str
) -> None:
    process = script(PROGRAM, agent.socket, name, how)
    out, err = outputs(process)
    assert (out, process.returncode) == ("True\n", 0), err
    assert not client.get(name).held


GREENLETS = """
from gevent import monkey
monkey.patch_all()
import math, sys, gevent, raftlock
def job():
    with raftlock.Client(sys.argv[1], grace=math.inf) as client:
        handles = [client.lock(sys.argv[2], reentrant=True) for _ in range(2)]
job()
gevent.spawn(job).get()
"""


def test_locks_of_the_closing_greenlet_are_free_at_once(agent: Agent, name: str) -> None:
    process = script(GREENLETS, agent.socket, name)
    _, err = outputs(process, 30)
    assert process.returncode == 0, err

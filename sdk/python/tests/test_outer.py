"""A wait does not queue again after an outage that has cost its caller a lock of another client."""

import asyncio
import contextlib
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from conftest import eventually
from fake import FakeClient, story
from test_requeue import end_session

import raftlock
from raftlock import redis_lock, redis_lock_asyncio
from raftlock._clock import SECOND
from raftlock.testing import Agent


@pytest.fixture
def other(monkeypatch: pytest.MonkeyPatch) -> Iterator[FakeClient]:
    with story() as it:
        monkeypatch.setattr("raftlock._outer.running_sessions", lambda: [it.session])
        yield it


@contextlib.contextmanager
def outage(other: FakeClient, seconds: int = 60) -> Iterator[FakeClient]:
    """Make a client whose wait for "inner" is ended by an outage, which lasts this long for the other."""
    with story() as c:
        c.world.run((other.world.now - c.world.now) / SECOND)
        c.agent.stranger_takes("inner")
        c.world.after(3, lambda: (other.world.jump(seconds * SECOND), end_session(c)))
        yield c


@pytest.mark.parametrize("several", [False, True])
@pytest.mark.parametrize("when", ["before the call", "during the wait", "a moment later"])
def test_the_wait_fails(other: FakeClient, when: str, several: bool) -> None:
    other.lock("outer")
    if when == "before the call":
        other.world.jump(20 * SECOND)
    with outage(other, 0 if when == "a moment later" else 60) as c:
        c.world.after(3.01, lambda: other.world.jump(60 * SECOND))
        with pytest.raises(raftlock.SessionEndedError, match="lock 'outer' was lost: release it"):
            c.lock_all(["inner"]) if several else c.lock("inner")
        c.world.settle()
        assert not c.agent.holder("inner")


def test_an_outer_lock_that_survives(other: FakeClient) -> None:
    with other.lock("outer"), outage(other, 3) as c:
        assert c.lock("inner").valid()


def test_a_lock_of_another_thread(other: FakeClient) -> None:
    with ThreadPoolExecutor() as pool, outage(other) as c:
        pool.submit(other.lock, "outer").result()
        assert c.lock("inner").valid()


def test_a_lock_whose_maximum_time_has_ended(other: FakeClient) -> None:
    other.lock("outer", hold_at_most=1)
    with outage(other) as c:
        assert c.lock("inner").valid()


def test_a_lost_lock_whose_block_has_ended(other: FakeClient) -> None:
    with pytest.raises(raftlock.LostError), other.lock("outer"):
        other.world.jump(20 * SECOND)
    with outage(other) as c:
        assert c.lock("inner").valid()


def test_a_loss_in_an_earlier_outage(other: FakeClient) -> None:
    held = other.lock("outer")
    other.world.jump(20 * SECOND)
    other.world.run(5)
    assert not held.valid()
    with outage(other) as c:
        assert c.lock("inner").valid()


def test_an_election_goes_on(other: FakeClient) -> None:
    other.lock("outer")
    with outage(other) as c:
        assert raftlock.Election(c, "inner").campaign().valid()


@pytest.mark.parametrize("lost", [False, True])
def test_a_redis_lock_with_a_timeout(
    other: FakeClient, client: raftlock.Client, monkeypatch: pytest.MonkeyPatch, lost: bool
) -> None:
    acquire, requests = client.acquire, []

    def after_a_stop(**request: Any) -> raftlock.PlainLock:
        requests.append(request)
        if len(requests) == 1:
            raise raftlock.NoLeaderError("the agent is stopping")
        other.world.jump(60 * SECOND if lost else 0)
        return acquire(**request)

    monkeypatch.setattr(client, "acquire", after_a_stop)
    other.lock("outer")
    lock = redis_lock.Lock(client, "outer/redis", timeout=60)
    failing = pytest.raises(raftlock.NoLeaderError, match="lock 'outer' was lost: release it")
    with failing if lost else contextlib.nullcontext(), lock:
        assert not lost
    assert not lock.locked()


@pytest.mark.parametrize("redis", [False, True])
def test_only_the_task_that_lost_a_lock_fails(redis: bool) -> None:
    async def main(agent: Agent) -> list[Any]:
        first, second = agent.async_client(), agent.async_client()

        async def take(client: raftlock.AsyncClient, name: str) -> object:
            call = redis_lock_asyncio.Lock(client, name).acquire() if redis else client.lock(name)
            return await asyncio.wait_for(call, 60)

        async def nested() -> object:
            return await take(first, "outer"), await take(second, "inner")

        await agent.async_client().lock("inner")
        tasks = asyncio.gather(nested(), take(second, "inner"), return_exceptions=True)
        while (await first.get("inner")).waiters < 2:
            await asyncio.sleep(0.01)
        agent.expire()
        return await tasks

    with Agent() as agent:
        nested, single = asyncio.run(main(agent))
    assert isinstance(nested, raftlock.SessionEndedError | raftlock.LostError | raftlock.ExpiredError)
    assert single
    assert not isinstance(single, Exception)


def test_a_blocking_call_in_a_task_that_lost_a_lock() -> None:
    def expire(agent: Agent) -> None:
        reader = agent.client()
        eventually(lambda: reader.get("inner").waiters)
        agent.expire()

    async def main(agent: Agent) -> None:
        await agent.async_client().lock("outer")
        with pytest.raises((raftlock.SessionEndedError, raftlock.LostError, raftlock.ExpiredError)):
            agent.client().lock("inner", timeout=60)

    with Agent() as agent, ThreadPoolExecutor() as pool:
        pool.submit(agent.client().lock, "inner").result()
        pool.submit(expire, agent)
        asyncio.run(main(agent))

"""Tasks that share a thread do not re-enter each other's locks."""

import asyncio
from concurrent.futures import ThreadPoolExecutor

import pytest
from conftest import outputs, script

import raftlock


def nested(client):
    with client.lock("reentry", reentrant=True) as outer, client.lock("reentry", reentrant=True) as inner:
        return outer.token == inner.token


async def five_tasks(client):
    async def task():
        with client.lock("reentry", reentrant=True):
            await asyncio.sleep(0)
            return nested(client)

    first, *others = await asyncio.gather(*(task() for _ in range(5)), return_exceptions=True)
    assert first is True
    assert [type(err) for err in others] == [raftlock.InvalidError] * 4
    assert "another task of this thread holds it" in str(others[0])
    assert await asyncio.create_task(task())


def test_one_task_gets_in(client):
    asyncio.run(five_tasks(client))
    assert not client.get("reentry").held


def test_one_task_gets_into_the_lock_of_its_thread(client):
    with client.lock("reentry") as held:
        asyncio.run(five_tasks(client))
        assert nested(client)
        assert held.valid()
    assert not client.get("reentry").held


def test_a_callback_is_refused_and_the_thread_is_not(client):
    def callback(tried):
        with pytest.raises(raftlock.InvalidError):
            nested(client)
        tried.set_result(None)

    async def take():
        held, tried = client.lock("reentry"), asyncio.Future()
        tried.get_loop().call_soon(callback, tried)
        await asyncio.wait_for(tried, 30)
        return held

    with asyncio.run(take()):
        assert nested(client)


def test_the_next_call_of_to_thread_is_refused(client):
    async def main():
        asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(1))
        assert await asyncio.to_thread(nested, client)
        with await asyncio.to_thread(client.lock, "reentry"), pytest.raises(raftlock.InvalidError):
            await asyncio.to_thread(nested, client)

    asyncio.run(main())


def test_one_greenlet_gets_in(agent):
    text = """
import sys, gevent, raftlock
client = raftlock.Client(sys.argv[1])
def task():
    try:
        with client.lock("reentry", reentrant=True), client.lock("reentry", reentrant=True):
            gevent.sleep(0.01)
    except raftlock.InvalidError:
        return "refused"
print([it.get() for it in [gevent.spawn(task), gevent.spawn(task)]])
"""
    assert outputs(script(text, agent.socket)) == ("[None, 'refused']\n", "")

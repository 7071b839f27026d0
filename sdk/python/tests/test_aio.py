"""The client for asyncio, against a real agent."""

import asyncio
import threading

import pytest

import raftlock


def task(test):
    """Run a test in a loop, with a client of its own."""

    def run(agent, client):
        async def main():
            async with raftlock.AsyncClient(agent.socket) as aio:
                await test(aio, client)

        asyncio.run(main(), debug=True)

    return run


async def eventually(true):
    async with asyncio.timeout(30):
        while not true():
            await asyncio.sleep(0.01)


@task
async def test_lock_in_a_task(aio, client):
    async with aio.lock("aio", timeout=30, metadata={"job": "1"}) as held:
        info = await aio.get("aio")
        assert (info.holder.token, info.metadata) == (held.token, {"job": "1"})
        assert held.valid()
        assert not held.lost.is_set()
        with pytest.raises(raftlock.HeldError):
            await aio.try_lock("aio", timeout=30)
        await held.renew(ttl=20)
        await held.downgrade()
        await held.describe({"job": "2"})
        assert (held.shared, (await aio.get("aio")).metadata) == (True, {"job": "2"})
        await held.upgrade()
        assert not held.shared
        assert [i.name async for i in aio.locks(prefix="aio")] == ["aio"]
        assert (await aio.status()).has_quorum
    assert not client.get("aio").held
    with pytest.raises(raftlock.ReleasedError):
        held.token  # noqa: B018
    again = await aio.try_lock("aio", timeout=30)
    assert again.token > held._lock._hold.token
    await again.release()
    await again.release()


@task
async def test_waiting_tasks_take_no_threads(aio, client):
    order = []

    async def work():
        async with aio.lock("many", timeout=60) as held:
            order.append(held.token)

    async with aio.lock("many", timeout=30):
        before = threading.active_count()
        tasks = [asyncio.create_task(work()) for _ in range(100)]
        await eventually(lambda: client.get("many").waiters == 100)
        assert threading.active_count() <= before
    await asyncio.gather(*tasks)
    assert len(order) == 100
    assert order == sorted(order)


@task
async def test_tasks_that_give_up_leave_nothing_behind(aio, client):
    with client.lock("busy-aio", timeout=30):
        with pytest.raises(raftlock.WaitTimeout):
            await aio.lock("busy-aio", timeout=0.05)
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0.05):
                await aio.lock("busy-aio")
        waiting = asyncio.create_task(aio.lock("busy-aio"))
        await eventually(lambda: client.get("busy-aio").waiters == 1)
        waiting.cancel()
        with pytest.raises(asyncio.CancelledError):
            await waiting
        await eventually(lambda: client.get("busy-aio").waiters == 0)
    await eventually(lambda: not client.get("busy-aio").held)


@task
async def test_a_loss_cancels_the_block(aio, client):
    held = await aio.lock("lost-aio", timeout=30)

    async def work():
        async with held:
            end = raftlock.SessionEndedError("gone")
            await asyncio.to_thread(aio._client._sessions.sessions[0].stop, end)
            await asyncio.sleep(60)

    with pytest.raises(raftlock.LostError):
        await work()
    assert await held.lost.wait()
    assert asyncio.current_task().cancelling() == 0


@task
async def test_a_loss_cancels_the_block_of_several(aio, client):
    async def work():
        async with aio.lock_all(["lost-aio/a", "lost-aio/b"], timeout=30):
            end = raftlock.SessionEndedError("gone")
            await asyncio.to_thread(aio._client._sessions.sessions[0].stop, end)
            await asyncio.sleep(60)

    with pytest.raises(raftlock.LostError):
        await work()
    assert asyncio.current_task().cancelling() == 0


@task
async def test_a_block_that_takes_too_long_is_cancelled(aio, client):
    with pytest.raises(raftlock.LostError, match="hold_at_most"):
        async with aio.lock("long-aio", hold_at_most=0.5, timeout=30):
            await asyncio.sleep(60)
    await eventually(lambda: not client.get("long-aio").held)


@task
async def test_a_cancelled_block_stays_cancelled(aio, client):
    """Other code cancels the task, with or without a loss of the lock."""

    async def work(lose):
        async with aio.lock("cut", ttl=3, timeout=30):
            if lose:
                session = aio._client._sessions.sessions[0]
                with session.mutex:
                    session.core.finish(raftlock.SessionEndedError("gone"))
            asyncio.current_task().cancel()
            await asyncio.sleep(60)

    for lose in (False, True):
        with pytest.raises(asyncio.CancelledError):
            await asyncio.create_task(work(lose))
    await eventually(lambda: not client.get("cut").held)

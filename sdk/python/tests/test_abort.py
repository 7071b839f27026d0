"""Tasks that wait for a lock without a session."""

import asyncio
from concurrent.futures import ThreadPoolExecutor

from conftest import eventually

import raftlock


def test_waiters_leave_the_thread_pool_free_and_can_be_cancelled(agent, client):
    async def queue_has(waiters):
        await asyncio.to_thread(eventually, lambda: client.get("abort/a").waiters == waiters)

    async def main():
        asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(1))
        async with raftlock.AsyncClient(agent.socket) as tasks:
            first = await tasks.acquire("abort/a", "first")
            one, two = (asyncio.create_task(tasks.acquire("abort/a", owner, wait=60)) for owner in "12")
            await queue_has(2)
            one.cancel()
            await queue_has(1)
            await tasks.release("abort/a", "first", token=first.token)
            await tasks.release("abort/a", "2", token=(await two).token)

    asyncio.run(main())
    assert not client.get("abort/a").held

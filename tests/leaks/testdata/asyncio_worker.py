"""The worker for Python's AsyncClient. ../doc.go has the protocol."""

import asyncio
import contextlib
import os
import threading
from collections.abc import Awaitable, Callable

import raftlock
from raftlock.redis_lock_asyncio import Lock as RedisLock
from serving import HOUR, MOMENT, BrokenStep, expect, serve


class Caller:
    def __init__(self, socket: str, ttl: float) -> None:
        self.socket, self.ttl = socket, ttl
        self.client = raftlock.AsyncClient(socket, ttl=ttl)
        self.held: dict[str, raftlock.AsyncLock] = {}
        self.elections: list[asyncio.Task[None]] = []

    async def granted(self, name: str) -> None:
        async with self.client.lock(name, timeout=HOUR, hold_at_most=HOUR) as lock:
            assert lock.valid()

    async def refused(self, name: str) -> None:
        with expect(raftlock.HeldError):
            await self.client.try_lock(name)

    async def timeout(self, name: str) -> None:
        with expect(TimeoutError):
            await self.client.lock(name, timeout=MOMENT)

    async def cancelled(self, name: str) -> None:
        waiting = asyncio.create_task(self.granted(name))
        loop.call_later(MOMENT, waiting.cancel)
        with expect(asyncio.CancelledError):
            await waiting

    async def hold(self, name: str) -> None:
        self.held[name] = await self.client.lock(name)

    async def release(self, name: str) -> None:
        await self.held.pop(name).release(timeout=HOUR)

    async def queue(self, name: str) -> None:
        await self.granted(os.path.dirname(name))

    async def share(self, name: str) -> None:
        self.held[name] = await self.client.lock(os.path.dirname(name), shared=True)

    async def revoked(self, name: str) -> None:
        lock = self.held.pop(name)
        await lock.revoked.wait()
        await lock.release()

    async def lost(self, name: str) -> None:
        with expect(raftlock.LostError):
            async with self.held.pop(name):
                await asyncio.sleep(HOUR)

    async def overdue(self, name: str) -> None:
        told = asyncio.Event()

        async def work(_: raftlock.AsyncLock) -> None:
            try:
                await asyncio.sleep(HOUR)
            finally:
                told.set()

        running = asyncio.create_task(
            raftlock.AsyncElection(self.client, name, hold_at_most=MOMENT).run(work)
        )
        await told.wait()
        running.cancel()
        with expect(asyncio.CancelledError):
            await running

    async def failing(self, name: str) -> None:
        async def work(_: raftlock.AsyncLock) -> None:
            raise BrokenStep

        with expect(BrokenStep):
            await raftlock.AsyncElection(self.client, name).run(work)

    async def elect(self, name: str) -> None:
        async def work(_: raftlock.AsyncLock) -> None:
            await asyncio.sleep(0)

        self.elections.append(asyncio.create_task(raftlock.AsyncElection(self.client, name).run(work)))
        self.elections[-1].add_done_callback(lambda _: os._exit(1))

    async def closed(self, name: str) -> None:
        async with raftlock.AsyncClient(self.socket, ttl=self.ttl) as client:
            lock = await client.lock(name)
        assert not lock.valid()

    async def read(self, name: str) -> None:
        assert not (await self.client.get(name)).held

    async def several(self, name: str) -> None:
        async with self.client.lock_all([name + "a", name + "b"]) as (first, _):
            await first.downgrade()

    async def plain(self, name: str) -> None:
        lock = await self.client.acquire(name, name, ttl=self.ttl)
        await self.client.release(name, name, token=lock.token)

    async def watch(self, name: str) -> None:
        async with contextlib.aclosing(self.client.watch(prefix=name)) as changes:
            await anext(changes)

    async def scheduled(self, name: str) -> None:
        @raftlock.scheduled(name, at_least=MOMENT, at_most=HOUR, socket=self.socket)
        async def job() -> str:
            return raftlock.current_lock().name

        assert await job() == name

    async def redis(self, name: str) -> None:
        for timeout in (None, HOUR):  # with a session, and without
            async with RedisLock(self.client, name, timeout=timeout):
                assert not await RedisLock(self.client, name, timeout=timeout).acquire(blocking=False)


async def run(way: Callable[[str], Awaitable[None]], lanes: list[list[str]]) -> None:
    async def call_each(names: list[str]) -> None:
        for name in names:
            await way(name)

    for error in await asyncio.gather(*map(call_each, lanes), return_exceptions=True):
        if error:
            raise error


loop = asyncio.new_event_loop()
threading.Thread(target=loop.run_forever, daemon=True).start()
serve(Caller, lambda way, lanes: asyncio.run_coroutine_threadsafe(run(way, lanes), loop).result())

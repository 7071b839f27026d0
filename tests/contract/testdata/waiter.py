"""The waiter for Python, with threads and with asyncio. The package's comment has the protocol."""

import asyncio
import contextlib
import functools
import os
import sys
import threading
from collections.abc import Iterator
from typing import Any

import raftlock
from oslo_utils import netutils
from raftlock import redis_lock, redis_lock_asyncio
from raftlock.tooz_driver import Driver

ttl = int(sys.argv[1]) / 1000
returning = threading.Event()
OPTIONS: dict[str, dict[str, Any]] = {"shared": {"shared": True}, "permit": {"permits": 2}}


def say(*words: object) -> None:
    os.write(1, " ".join(map(str, words)).encode() + b"\n")


@contextlib.contextmanager
def reporting(name: str) -> Iterator[None]:
    outcome = "ok"
    try:
        yield
    except TimeoutError:
        outcome = "timeout"
    except (raftlock.SessionEndedError, raftlock.ExpiredError):
        outcome = "session ended"
    except Exception as err:
        outcome = "timeout" if isinstance(err.__cause__, TimeoutError) else repr(err)
    say("ended", name, outcome)


@functools.cache
def client_for(name: str) -> Any:
    if name == "tooz":
        return Driver(b"waiter", netutils.urlsplit("raftlock://"), {"ttl": [str(ttl)]})
    return (raftlock.AsyncClient if name.startswith("async-") else raftlock.Client)(ttl=ttl)


def taking(client: Any, name: str, limit: float | None) -> Any:
    """Call the client. A with block, or an async one, releases the result."""
    kind = name.removeprefix("async-")
    if kind == "lock_all":
        return client.lock_all([f"1/{name}", name], timeout=limit)
    if kind == "try_lock":
        return client.try_lock(name)
    return client.lock(name, timeout=limit, **OPTIONS.get(kind, {}))


def call(client: Any, name: str, limit: float | None) -> None:
    def work() -> None:
        say("start", name)
        returning.wait()

    def lead(*_: object) -> None:
        work()
        election.stop()

    with reporting(name):
        if name == "run":
            election = raftlock.Election(client, name)
            election.run(lead)
        elif name == "campaign":
            with raftlock.Election(client, name).campaign(timeout=limit):
                work()
        elif name == "holding":
            with client.lock(f"1/{name}"), client.lock(name):
                work()
        elif name == "tooz" or name.startswith("redis"):
            if name == "tooz":
                lock = client.get_lock(name.encode())
                acquired = lock.acquire(timeout=limit)
            else:
                lock = redis_lock.Lock(client, name, timeout=ttl if name.endswith("timeout") else None)
                acquired = lock.acquire(blocking_timeout=limit)
            if not acquired:
                raise TimeoutError
            work()
            lock.release()
        else:
            with taking(client, name, limit):
                work()


async def call_async(client: Any, name: str, limit: float | None) -> None:
    async def work() -> None:
        say("start", name)
        while not returning.is_set():
            await asyncio.sleep(0.05)

    async def lead(_: object) -> None:
        try:
            await work()
        finally:
            running.cancel()

    with reporting(name):
        if name == "async-run":
            running = asyncio.create_task(raftlock.AsyncElection(client, name).run(lead))
            with contextlib.suppress(asyncio.CancelledError):
                await running
        elif name == "async-campaign":
            async with await raftlock.AsyncElection(client, name).campaign(timeout=limit):
                await work()
        elif name == "async-holding":
            await client.lock(f"1/{name}")  # in a block, its loss would cancel the wait
            async with client.lock(name):
                await work()
        elif name.startswith("async-redis"):
            lock = redis_lock_asyncio.Lock(client, name, timeout=ttl if name.endswith("timeout") else None)
            if not await lock.acquire(blocking_timeout=limit):
                raise TimeoutError
            await work()
            await lock.release()
        else:
            async with taking(client, name, limit):
                await work()


loop = asyncio.new_event_loop()
threading.Thread(target=loop.run_forever).start()
for line in sys.stdin:
    if line == "return\n":
        returning.set()
        continue
    called, millis = line.split()
    arguments = client_for(called), called, int(millis) / 1000 or None
    if called.startswith("async-"):
        asyncio.run_coroutine_threadsafe(call_async(*arguments), loop)
    else:
        threading.Thread(target=call, args=arguments).start()
os._exit(0)

"""A driver for the Python SDK. With the argument "asyncio" it uses AsyncClient."""

import asyncio
import inspect
import os
import sys
import threading
from collections.abc import Awaitable
from typing import Any

import raftlock

# The most threads that asyncio's default executor has.
POOL_MAX = 32

with_asyncio = sys.argv[1:] == ["asyncio"]
loop = asyncio.new_event_loop()
threading.Thread(target=loop.run_forever, daemon=True).start()
locks: dict[str, raftlock.Lock | raftlock.AsyncLock] = {}


def finish(result: object) -> Any:
    """Return the result of a call. If it must be awaited, do that in the event loop."""

    async def wait(call: Awaitable[object]) -> object:
        return await call

    if inspect.isawaitable(result):
        return asyncio.run_coroutine_threadsafe(wait(result), loop).result()
    return result


async def fill_pool() -> None:
    for _ in range(POOL_MAX):
        loop.run_in_executor(None, threading.Event().wait)


for line in sys.stdin:
    answer = "ok"
    try:
        match line.split():
            case ["knows", command]:
                answer = "yes" if command == "busy" else "no"
            case ["busy"]:
                finish(fill_pool())
                answer = "busy"
            case ["open", socket, ttl_ms]:
                kind = raftlock.AsyncClient if with_asyncio else raftlock.Client
                client = kind(socket, ttl=int(ttl_ms) / 1000)
            case ["lock", name, wait_ms, _]:
                locks[name] = finish(client.lock(name, timeout=int(wait_ms) / 1000))
                answer = f"held {locks[name].token}"
            case ["check", name]:
                answer = "valid" if locks[name].valid() else "lost"
            case ["unlock", name]:
                finish(locks[name].release())
            case ["close"]:
                finish(client.close())
    except raftlock.RaftLockError as error:
        answer = f"failed {error}"
    print(answer, flush=True)
os._exit(0)  # a normal exit would wait for the full pool

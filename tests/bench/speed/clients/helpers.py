"""Python's guards and adapters, for tests/bench/speed. clients.go says how it is used."""

import asyncio
import contextlib
import itertools
import sqlite3
import sys
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import raftlock
from raftlock import redis_lock, redis_lock_asyncio
from raftlock.web_guard import ASGIGuard, WSGIGuard
from tooz import coordination

type Rows = dict[str, Callable[[], object]]

BATCH = range(20)
runner = asyncio.Runner()


def calls(work: Callable[[], object]) -> Callable[[], object]:
    return lambda: [work() for _ in BATCH]


def awaits(work: Callable[[], Awaitable[object]]) -> Callable[[], object]:
    async def batch() -> None:
        for _ in BATCH:
            await work()

    return lambda: runner.run(batch())


def enter(block: contextlib.AbstractContextManager[object]) -> None:
    with block:
        pass


async def async_enter(block: contextlib.AbstractAsyncContextManager[object]) -> None:
    async with block:
        pass


def guarded_writes(guard: raftlock.Guard, names: list[str]) -> Rows:
    for name in names:
        guard.check(name, 1)
    resources, tokens, pool = itertools.cycle(names), itertools.count(2), ThreadPoolExecutor(len(BATCH))

    def refused(*answer: Any) -> Any:
        sys.exit(f"the guard has refused a write: {answer}")

    async def send(message: Any) -> None:
        if message.get("status", 200) != 200:
            refused(message)

    async def app(_scope: Any, _receive: Any, answer: Callable[[Any], Awaitable[None]]) -> None:
        await answer({"type": "http.response.start", "status": 200, "headers": []})
        await answer({"type": "http.response.body", "body": b""})

    wsgi = WSGIGuard(lambda *_: [b""], guard, lambda _: next(resources))
    asgi = ASGIGuard(app, guard, lambda _: next(resources))
    scope = {"type": "http", "method": "PUT", "headers": [(b"raftlock-token", b"1")]}
    return {
        "check": calls(lambda: guard.check(next(resources), 1)),
        "writing": calls(lambda: enter(guard.writing(next(resources), 1))),
        "async writing": awaits(lambda: async_enter(guard.writing(next(resources), 1))),
        "writing among 20 threads": lambda: list(pool.map(lambda _: enter(guard.writing("one", 1)), BATCH)),
        "WSGIGuard": calls(lambda: wsgi({"REQUEST_METHOD": "PUT", "HTTP_RAFTLOCK_TOKEN": "1"}, refused)),
        "ASGIGuard": awaits(lambda: asgi(scope, asyncio.Future, send)),
        "writing with a higher token": calls(lambda: enter(guard.writing("rising", next(tokens)))),
    }


def guards(names: list[str], directory: Path) -> Rows:
    rows: Rows = {}
    for store, path in ("in memory", ":memory:"), ("with a file", str(directory / "tokens")):
        rows |= {f"{row}, {store}": work for row, work in guarded_writes(raftlock.Guard(path), names).items()}
    db, resources = sqlite3.connect(":memory:"), itertools.cycle(names)
    for name in names:
        raftlock.Guard.check_within(db, name, 1)
    return rows | {"check_within": calls(lambda: raftlock.Guard.check_within(db, next(resources), 1))}


def adapters(names: list[str], _directory: Path) -> Rows:
    client, async_client = raftlock.Client(), raftlock.AsyncClient()
    tooz = coordination.get_coordinator("raftlock://", b"bench")
    tooz.start()
    for name in names:
        held.append(lock := redis_lock.Lock(client, name))
        lock.acquire()
        held.append(other := tooz.get_lock(f"tooz/{name}".encode()))
        other.acquire()
    return {
        "redis_lock": calls(lambda: enter(redis_lock.Lock(client, "redis"))),
        "redis_lock with a timeout": calls(lambda: enter(redis_lock.Lock(client, "redis", timeout=60))),
        "redis_lock_asyncio": awaits(lambda: async_enter(redis_lock_asyncio.Lock(async_client, "redis"))),
        "tooz": calls(lambda: enter(tooz.get_lock(b"tooz"))),
        "scheduled": calls(raftlock.scheduled("job", at_least=0, at_most=60)(lambda: None)),
        "scheduled, skipped": calls(raftlock.scheduled(names[0], at_least=0, at_most=60)(lambda: None)),
    }


held: list[object] = []
file = Path(sys.argv[2])
chosen = {"guards": guards, "adapters": adapters}[sys.argv[1]](file.read_text().split(), file.parent)
print(*chosen, sep="\t", flush=True)
for line in sys.stdin:
    chosen[line.strip()]()
    print(flush=True)

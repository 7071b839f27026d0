"""The waiter for Python, with threads and with asyncio. The package's comment has the protocol.

Besides "lock" and "other", the outer lock of a call can be:

    scheduled      that of a scheduled job
    lasting        a second client's, whose lease outlasts every fault
    neighbour      a second client's, which another thread or task holds
    redis          the lock for redis-py, in the call's session
    redis-timeout  the same with a timeout, so without a session
"""

import asyncio
import contextlib
import functools
import os
import sys
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

import raftlock
from oslo_utils import netutils
from raftlock import redis_lock, redis_lock_asyncio
from raftlock.tooz_driver import Driver

ttl = int(sys.argv[1]) / 1000
HOUR = 3600
returning = threading.Event()
OPTIONS: dict[str, dict[str, Any]] = {"shared": {"shared": True}, "permit": {"permits": 2}}


def say(*words: object) -> None:
    os.write(1, " ".join(map(str, words)).encode() + b"\n")


@contextlib.contextmanager
def checking(name: str) -> Iterator[None]:
    try:
        yield
    except raftlock.RaftLockError as err:
        classes = {
            c: getattr(raftlock, f"{c.title()}Error") for c in ("busy", "unavailable", "lost", "drained")
        }
        say("checks", name, *(check for check, cls in classes.items() if isinstance(err, cls)))
        raise


@contextlib.contextmanager
def reporting(name: str) -> Iterator[None]:
    outcome = "ok"
    try:
        with checking(name):
            yield
    except TimeoutError as err:
        if isinstance(err, raftlock.RaftLockError):
            say("timeout", name, "queued" if err.queued else "unanswered", err)
        outcome = "timeout"
    except raftlock.SessionEndedError, raftlock.ExpiredError:
        outcome = "session ended"
    except raftlock.LostError:
        outcome = "lost"
    except asyncio.CancelledError:
        outcome = "cancelled"
    except Exception as err:
        print(name, repr(err), file=sys.stderr)
        outcome = "timeout" if isinstance(err.__cause__, TimeoutError) else type(err).__name__
    say("ended", name, outcome)


def kinds(name: str) -> tuple[str, str]:
    """Return the kind of a call, and that of its outer lock or ""."""
    kind, _, outer = name.removeprefix("async-").partition("-in-")
    return kind, outer


def ttl_of(kind: str) -> float:
    return HOUR if kind == "lasting" else ttl


def redis_timeout(kind: str) -> float | None:
    return ttl if kind == "redis-timeout" else None


@functools.cache
def client_for(name: str) -> Any:
    if name.startswith("tooz"):
        return Driver(b"waiter", netutils.urlsplit("raftlock://"), {"ttl": [str(ttl)]})
    return (raftlock.AsyncClient if name.startswith("async-") else raftlock.Client)(
        ttl=ttl_of(kinds(name)[0])
    )


# The second clients only hold locks, so the calls share them.
second = {seconds: raftlock.Client(ttl=seconds) for seconds in (ttl, HOUR)}
second_async = {seconds: raftlock.AsyncClient(ttl=seconds) for seconds in (ttl, HOUR)}


def taking(client: Any, name: str, limit: float | None) -> Any:
    """Call the client. A with block, or an async one, releases the result."""
    kind, outer = kinds(name)
    options = {"timeout": limit, "priority": 0 if outer else 3, "metadata": {"command": name}}
    if kind == "lock_all":
        return client.lock_all([f"1/{name}", name], **options)
    if kind == "periodic":
        return client.try_lock(name, timeout=limit, hold_at_least=ttl)
    if kind == "try_lock":
        return client.try_lock(name)
    return client.lock(name, **options, **OPTIONS.get(kind, {}))


def lose_and_retake(client: Any, name: str) -> None:
    def work_while(held: Callable[[], bool]) -> None:
        say("start", name)
        while held():
            time.sleep(0.1)

    def lead(term: raftlock.Lock, _: object) -> None:
        terms.append(term)
        if len(terms) == 1:
            work_while(term.valid)
        else:
            election.stop()

    terms: list[raftlock.Lock] = []
    if name == "run-loop":
        election = raftlock.Election(client, name)
        election.run(lead)
        assert len(terms) == 2
    elif name == "campaign-loop":
        election = raftlock.Election(client, name)
        work_while(election.campaign().valid)
        election.campaign().release()
    else:
        lock: Any = client.get_lock(name.encode()) if name == "tooz-loop" else redis_lock.Lock(client, name)
        assert lock.acquire()
        work_while(lock.is_still_owner if name == "tooz-loop" else lock.owned)
        assert lock.acquire()
        lock.release()


async def lose_and_retake_async(client: Any, name: str) -> None:
    async def lead(term: raftlock.AsyncLock) -> None:
        terms.append(term)
        if len(terms) == 1:
            say("start", name)
            await term.lost.wait()
        else:
            running.cancel()

    terms: list[raftlock.AsyncLock] = []
    election = raftlock.AsyncElection(client, name)
    if name == "async-run-loop":
        running = asyncio.create_task(election.run(lead))
        with contextlib.suppress(asyncio.CancelledError):
            await running
        assert len(terms) == 2
    elif name == "async-campaign-loop":
        await lead(await election.campaign())
        await (await election.campaign()).release()
    else:
        lock = redis_lock_asyncio.Lock(client, name)
        assert await lock.acquire()
        say("start", name)
        while await lock.owned():
            await asyncio.sleep(0.1)
        assert await lock.acquire()
        await lock.release()


def call(client: Any, name: str, limit: float | None) -> None:
    def work() -> None:
        say("start", name)
        returning.wait()

    def lead(*_: object) -> None:
        work()
        election.stop()

    kind, _ = kinds(name)
    with reporting(name):
        if kind.endswith("-loop"):
            lose_and_retake(client, name)
        elif kind == "scheduled":
            raftlock.scheduled(name, at_least=0, at_most=HOUR, timeout=None)(work)()
        elif kind == "run":
            election = raftlock.Election(client, name)
            election.run(lead)
        elif kind == "campaign":
            with raftlock.Election(client, name).campaign(timeout=limit):
                work()
        elif name == "tooz" or name.startswith("redis"):
            if name == "tooz":
                lock = client.get_lock(name.encode())
                acquired = lock.acquire(timeout=limit)
            else:
                lock = redis_lock.Lock(client, name, timeout=redis_timeout(kind))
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

    kind, _ = kinds(name)
    with reporting(name):
        if kind.endswith("-loop"):
            await lose_and_retake_async(client, name)
        elif kind == "scheduled":
            await raftlock.scheduled(name, at_least=0, at_most=HOUR, timeout=None)(work)()
        elif kind == "run":
            running = asyncio.create_task(raftlock.AsyncElection(client, name).run(lead))
            with contextlib.suppress(asyncio.CancelledError):
                await running
        elif kind == "campaign":
            async with await raftlock.AsyncElection(client, name).campaign(timeout=limit):
                await work()
        elif name.startswith("async-redis"):
            lock = redis_lock_asyncio.Lock(client, name, timeout=redis_timeout(kind))
            if not await lock.acquire(blocking_timeout=limit):
                raise TimeoutError
            await work()
            await lock.release()
        else:
            async with taking(client, name, limit):
                await work()


def nest(client: Any, name: str, limit: float | None) -> None:
    """Make the call under its outer lock, if it has one."""
    outer, lock = kinds(name)[1], f"outer/{name}"
    inner = functools.partial(call, client, name, limit)
    if not outer:
        inner()
    elif outer == "scheduled":
        raftlock.scheduled(lock, at_least=0, at_most=HOUR, timeout=None)(inner)()
    elif outer.startswith("redis"):
        with redis_lock.Lock(client, lock, timeout=redis_timeout(outer)):
            inner()
    else:
        with (client if outer == "lock" else second[ttl_of(outer)]).lock(lock):
            if outer == "neighbour":
                thread = threading.Thread(target=inner)
                thread.start()
                thread.join()
            else:
                inner()


async def nest_async(client: Any, name: str, limit: float | None) -> None:
    outer, lock = kinds(name)[1], f"outer/{name}"

    async def inner() -> None:
        await call_async(client, name, limit)

    async def take() -> raftlock.AsyncLock:
        holder: raftlock.AsyncClient = client if outer == "lock" else second_async[ttl_of(outer)]
        return await holder.lock(lock)  # in a block, its loss would cancel the wait

    if not outer:
        await inner()
    elif outer == "scheduled":
        await raftlock.scheduled(lock, at_least=0, at_most=HOUR, timeout=None)(inner)()
    elif outer.startswith("redis"):
        async with redis_lock_asyncio.Lock(client, lock, timeout=redis_timeout(outer)):
            await inner()
    else:
        held = await (asyncio.create_task(take()) if outer == "neighbour" else take())
        await inner()
        await held.release()


# The block of a lost outer lock raises. One line is enough for that.
threading.excepthook = lambda failure: print(repr(failure.exc_value), file=sys.stderr)
loop = asyncio.new_event_loop()
threading.Thread(target=loop.run_forever).start()
for line in sys.stdin:
    if line == "return\n":
        returning.set()
        continue
    called, millis = line.split()
    arguments = client_for(called), called, int(millis) / 1000 or None
    if called.startswith("async-"):
        asyncio.run_coroutine_threadsafe(nest_async(*arguments), loop)
    else:
        threading.Thread(target=nest, args=arguments).start()
os._exit(0)

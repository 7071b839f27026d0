"""Random programs in which threads or tasks share one lock object of an adapter, checked against a model.

The model knows who has the lock, and who has lost it without knowing. A caller is told that it has the
lock only if it does, and what a loser does never touches the lock of the next holder.
"""

import asyncio
import contextlib
import inspect
import random
from concurrent.futures import ThreadPoolExecutor

import pytest
import tooz
from conftest import SEEDS, eventually
from tooz import coordination

import raftlock
from raftlock import redis_lock, redis_lock_asyncio

REFUSALS = (redis_lock.LockError, tooz.ToozError)


def succeeds(caller, call):
    try:
        return caller(call) is not False
    except REFUSALS:
        return False


@contextlib.contextmanager
def threads():
    """Yield three callers. Each is a function that runs a call in that caller, and returns its result."""
    with ThreadPoolExecutor(1) as a, ThreadPoolExecutor(1) as b, ThreadPoolExecutor(1) as c:
        yield [lambda call, pool=pool: pool.submit(call).result(30) for pool in (a, b, c)]


@contextlib.contextmanager
def tasks():
    """Do the same with three tasks of one event loop."""

    async def serve(calls):
        while True:
            call, answer = await calls.get()
            try:
                result = call()
                answer.set_result(await result if inspect.isawaitable(result) else result)
            except Exception as err:
                answer.set_exception(err)

    def ask(calls, call):
        answer = loop.create_future()
        calls.put_nowait((call, answer))
        return loop.run_until_complete(asyncio.wait_for(answer, 30))

    with asyncio.Runner() as runner:
        loop, queues = runner.get_loop(), [asyncio.Queue() for _ in range(3)]
        _serving = [loop.create_task(serve(calls)) for calls in queues]
        yield [lambda call, calls=calls: ask(calls, call) for calls in queues]


class Redis:
    callers = staticmethod(threads)

    def __init__(self, socket, name, **options):
        self.client = raftlock.Client(socket)
        self.use(redis_lock.Lock(self.client, name, blocking=False, **options))
        self.enter, self.leave = self.lock.__enter__, lambda: self.lock.__exit__(None, None, None)

    def use(self, lock):
        self.lock, self.acquire, self.release, self.owned = lock, lock.acquire, lock.release, lock.owned

    def close(self):
        self.client.close()


class AsyncRedis(Redis):
    callers = staticmethod(tasks)

    def __init__(self, socket, name, **options):
        client = raftlock.AsyncClient(socket)
        self.client = client._client
        self.use(redis_lock_asyncio.Lock(client, name, blocking=False, **options))
        self.enter, self.leave = self.lock.__aenter__, lambda: self.lock.__aexit__(None, None, None)

        # As programs do. shield runs the call in another task.
        self.acquire = lambda: asyncio.wait_for(asyncio.shield(self.lock.acquire()), 30)
        self.release = lambda: asyncio.wait_for(asyncio.shield(self.lock.release()), 30)


class Tooz:
    callers = staticmethod(threads)

    def __init__(self, socket, name):
        coordinator = coordination.get_coordinator(f"raftlock://{socket}", b"model")
        coordinator.start()
        self.client, self.close = coordinator.client, coordinator.stop
        lock = self.lock = coordinator.get_lock(name.encode())
        self.acquire, self.release, self.owned = (
            lambda: lock.acquire(False),
            lock.release,
            lock.is_still_owner,
        )
        self.enter, self.leave = lock(False).__enter__, lambda: lock.__exit__(None, None, None)


def take_away(client, name):
    """End the hold behind the back of the lock object."""
    holder = client.get(name).holder
    if not holder.session:
        client.release(name, holder.owner, token=holder.token)
    for session in client._sessions.sessions:
        session.close(30)
    eventually(lambda: not client.get(name).held)


KINDS = {
    "redis": (Redis, {}),
    "redis-shared": (Redis, {"thread_local": False}),
    "redis-shared-timed": (Redis, {"thread_local": False, "timeout": 600}),
    "asyncio": (AsyncRedis, {}),
    "asyncio-timed": (AsyncRedis, {"timeout": 600}),
    "tooz": (Tooz, {}),
}


@pytest.mark.parametrize("seed", SEEDS[:10])
@pytest.mark.parametrize("kind", KINDS)
def test_no_caller_speaks_for_the_hold_of_another(agent, kind, seed):
    rand, name = random.Random(seed), f"model/{kind}/{seed}"
    make, options = KINDS[kind]
    holder, token = None, 0  # who has the lock
    ends = [[], [], []]  # for each caller, the calls that end what it has begun

    with contextlib.closing(make(agent.socket, name, **options)) as it, it.callers() as callers:
        for _ in range(60):
            who, step = rand.randrange(3), rand.choice(["begin", "begin", "end", "ask", "lose"])
            caller = callers[who]
            if step == "begin":
                begin, end = rand.choice([(it.acquire, it.release), (it.enter, it.leave)])
                assert succeeds(caller, begin) == (holder is None)
                if holder is None:
                    holder, before, token = who, token, caller(lambda: it.lock.fencing_token)
                    assert token > before
                    # A new acquire outside a with block replaces one that was lost.
                    ends[who] = [*ends[who], end] if it.leave in ends[who] else [end]
            elif step == "end" and ends[who]:
                assert succeeds(caller, ends[who].pop()) == (holder == who)
                holder = None if holder == who else holder
            elif step == "ask" and ends[who]:
                assert caller(it.owned) == (holder == who)
                assert succeeds(caller, lambda: it.lock.fencing_token) == (holder == who)
                if "timeout" in options:
                    assert succeeds(caller, it.lock.reacquire) == (holder == who)
            elif step == "lose" and holder is not None:
                take_away(it.client, name)
                holder = None
            found = it.client.get(name).holder
            assert (found and found.token) == (None if holder is None else token)


def test_a_task_that_got_no_lock_does_not_speak_for_the_holder(agent):
    with contextlib.closing(AsyncRedis(agent.socket, "model/refused")) as it, tasks() as (first, second, _):
        assert first(it.acquire)
        assert not second(it.acquire)
        for call in (it.owned, it.release, lambda: it.lock.fencing_token):
            assert not succeeds(second, call)
        assert succeeds(first, it.release)

"""The threads in which tasks make blocking calls, and releases whose caller has left."""

import asyncio
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Any

import pytest
from conftest import Agent, eventually

import raftlock
from raftlock import _calls, _threads
from raftlock.redis_lock_asyncio import Lock
from raftlock.web_guard import HEADER, ASGIGuard


class Gate:
    """Holds up the requests of one method until it is opened."""

    def __init__(self) -> None:
        self.method = ""
        self.opened = threading.Event()
        self.arrived: list[str] = []


@pytest.fixture
def gate(monkeypatch: pytest.MonkeyPatch) -> Iterator[Gate]:
    it, call_once = Gate(), _calls.call_once

    def held_up(path: str, method: str, *rest: Any) -> bytes:
        if method == it.method:
            it.arrived.append(method)
            assert it.opened.wait(30)
        return call_once(path, method, *rest)

    monkeypatch.setattr(_calls, "call_once", held_up)
    yield it
    it.opened.set()
    eventually(lambda: "raftlock-call" not in {thread.name for thread in threading.enumerate()})


@pytest.mark.usefixtures("patient")
def test_nothing_uses_the_default_executor(agent: Agent, tmp_path: Path) -> None:
    scheduled = raftlock.scheduled(lambda *_: "threads/job", at_least=0, at_most=60, socket=agent.socket)

    @scheduled
    async def divide(by: int) -> float:
        return 1 / by

    @scheduled
    async def count() -> AsyncIterator[int]:
        yield 1

    async def application(*_: object) -> None:
        raise KeyError("passed")

    async def main() -> None:
        await asyncio.get_running_loop().shutdown_default_executor()  # now each use of it raises
        async with raftlock.AsyncClient(agent.socket) as client:
            held = await client.acquire("threads/a", "me")
            for wait in (client.lock("threads/a", timeout=0), client.lock_all(["threads/a"], timeout=0)):
                with pytest.raises(raftlock.WaitTimeout, match="with token"):
                    await wait
            assert (await client.renew("threads/a", token=held.token)).token == held.token
            assert await client.check_token("threads/a", held.token)
            assert await client.ask_release("threads/a")
            assert [info.name async for info in client.locks(prefix="threads/")] == ["threads/a"]
            await client.release("threads/a", token=held.token)
            assert not (await client.get("threads/a")).held
            assert (await client.status()).has_quorum
            with pytest.raises(raftlock.InvalidError):
                await client.force_release("")
            async with Lock(client, "threads/redis", timeout=60) as lock, Lock(client, "threads/renewed"):
                assert all(
                    await asyncio.gather(lock.locked(), lock.owned(), lock.extend(1), lock.reacquire())
                )
        assert (await divide(1), [n async for n in count()]) == (1, [1])
        with pytest.raises(ZeroDivisionError):
            await divide(0)
        scope = {"type": "http", "method": "PUT", "headers": [(HEADER.encode(), b"1")]}
        with raftlock.Guard(tmp_path / "tokens") as guard, pytest.raises(KeyError, match="passed"):
            await ASGIGuard(application, guard, "a")(scope, None, None)

    asyncio.run(main())


def test_stuck_reads_delay_no_timeout_renewal_or_release(agent: Agent, gate: Gate) -> None:
    gate.method = "Get"

    async def main() -> None:
        async with raftlock.AsyncClient(agent.socket) as client:
            reads = asyncio.gather(*(client.get("threads/b", timeout=None) for _ in range(100)))
            held = await client.acquire("threads/b")
            await client.renew("threads/b", token=held.token)
            await client.release("threads/b", token=held.token)
            with pytest.raises(raftlock.WaitTimeout, match="earlier calls"):
                await client.get("threads/b", timeout=0.1)
            eventually(lambda: len(gate.arrived) == _threads.THREADS_MAX)
            gate.opened.set()
            assert [info.held for info in await reads] == [False] * 100

    asyncio.run(main())


def test_calls_in_a_row_reuse_their_threads(agent: Agent, monkeypatch: pytest.MonkeyPatch) -> None:
    started, start = [], threading.Thread.start

    def count(thread: threading.Thread) -> None:
        started.append(thread.name)
        start(thread)

    async def main() -> None:
        async with raftlock.AsyncClient(agent.socket) as client:
            for _ in range(200):
                held = await client.acquire("threads/reused")
                await client.release("threads/reused", token=held.token)
                await _threads.clean_up(lambda: None)

    monkeypatch.setattr(threading.Thread, "start", count)
    asyncio.run(main())
    assert started.count("raftlock-call") <= 20


def test_an_idle_thread_does_not_delay_the_exit() -> None:
    program = "from raftlock import _threads as t; t.IDLE_TIMEOUT = 3600; t.pool_for().submit(int).result()"
    subprocess.run([sys.executable, "-c", program], check=True, timeout=60)


def test_a_queue_that_moves_uses_up_no_timeout() -> None:
    now, queued = 0.0, threading.Event()

    def takes_a_minute(left: float | None) -> float | None:
        nonlocal now
        assert queued.wait(30)
        now += 60
        return left

    async def main() -> None:
        pool = _threads.Pool(1, lambda: now)
        calls = [pool.submit_within("get", takes_a_minute, 100) for _ in range(5)]
        queued.set()
        assert [await asyncio.wrap_future(call) for call in calls] == [100] * 5

    asyncio.run(main())


@pytest.mark.parametrize("verb", ["acquire", "renew"])
def test_nothing_overtakes_the_release_of_a_cancelled_task(agent: Agent, gate: Gate, verb: str) -> None:
    gate.method, name = "Release", f"late/{verb}"

    async def main() -> None:
        async with raftlock.AsyncClient(agent.socket) as one, raftlock.AsyncClient(agent.socket) as other:
            first = await one.acquire(name, "me")
            with pytest.raises(TimeoutError):
                async with asyncio.timeout(0):
                    await one.release(name, token=first.token)
            grant = {"token": first.token} if verb == "renew" else {"owner": "me"}
            with pytest.raises(raftlock.WaitTimeout, match="earlier release") as err:
                await getattr(other, verb)(name, **grant, timeout=0)
            assert err.value.applied == "no"
            with pytest.raises(raftlock.HeldError):
                await other.acquire(name, "another owner")
            asyncio.get_running_loop().call_later(0.05, gate.opened.set)
            second = await other.acquire(name, "me")
            assert second.token > first.token
            await other.release(name, "me", token=second.token)

    asyncio.run(main())


@pytest.mark.parametrize("error", [raftlock.WaitTimeout, KeyboardInterrupt])
def test_a_thread_that_gives_up_a_release_has_hung_up(tmp_path: Path, error: type[BaseException]) -> None:
    """That is how the agent knows that the release must not end a later hold."""
    path, accepted = str(tmp_path / "s"), []

    def accept() -> None:
        accepted.append(server.accept()[0])
        accepted[0].recv(1)
        if error is KeyboardInterrupt:
            signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)

    before = signal.signal(signal.SIGUSR1, signal.default_int_handler)
    with socket.create_server(path, family=socket.AF_UNIX) as server, raftlock.Client(path) as client:
        thread = threading.Thread(target=accept)
        thread.start()
        with pytest.raises(error):
            client.release("a", "me", token=1, timeout=30 if error is KeyboardInterrupt else 0)
        thread.join()
    signal.signal(signal.SIGUSR1, before)
    with accepted[0] as connection, pytest.raises(BrokenPipeError):
        connection.send(b"!")

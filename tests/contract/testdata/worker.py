"""The worker for Python's kinds of managed work. The package's comment has the protocol."""

import asyncio
import contextlib
import os
import queue
import sys
import threading
from collections.abc import Callable, Iterator
from typing import Any

import raftlock

kind, name = sys.argv[1:3]
ttl, grace, at_most = (int(millis) / 1000 for millis in sys.argv[3:6])
options: dict[str, Any] = {key: value for key, value in {"ttl": ttl, "grace": grace}.items() if value}
for_work: queue.SimpleQueue[str] = queue.SimpleQueue()
handles: list[Any] = []  # the last one is the work's
others: list[object] = []


def say(*words: object) -> None:
    os.write(1, " ".join(map(str, words)).encode() + b"\n")


@contextlib.contextmanager
def reporting(success: str, failure: str) -> Iterator[None]:
    try:
        yield
        say(success)
    except (Exception, asyncio.CancelledError) as err:
        if success == "done resign" and isinstance(err, TimeoutError):
            say("timeout resign")
        else:
            say(failure, repr(err))


@contextlib.contextmanager
def working(lock: object) -> Iterator[None]:
    handles.append(lock if kind.endswith(("lock", "with")) else raftlock.current_lock())
    say("start", handles[-1].token)
    try:
        yield
    finally:
        say("end")


def next_command() -> str:
    """Return the work's next command, or "" if there is none, or if it was carried out here."""
    line = "" if for_work.empty() else for_work.get()
    if line == "fail":
        raise RuntimeError("broken step")
    if line == "check":
        say("handle", "valid" if handles[-1].valid() else "invalid")
        return ""
    if not line.startswith("extend"):
        return line
    with reporting("done extend", "error"):
        raftlock.current_lock().extend(int(line.split()[1]) / 1000)
    return ""


def read_commands(start: Callable[[str], object]) -> None:
    for line in map(str.strip, sys.stdin):
        if line.startswith("work "):
            for_work.put(line.removeprefix("work "))
        else:
            start(line)
    os._exit(0)


def with_threads() -> None:
    client = raftlock.Client(**options)
    election = raftlock.Election(client, name, hold_at_most=at_most or None)
    calls: dict[str, Callable[[], None]] = {
        "stop": election.stop,
        "resign": election.resign,
        "release": lambda: handles[-1].release(),
        "close": client.close,
        "take other": lambda: others.append(client.lock("other")),
    }

    def call(command: str) -> None:
        with reporting(f"done {command}", "error"):
            calls[command]()

    def work(lock: object, ended: Any) -> None:
        with working(lock):
            while (command := next_command()) != "return":
                if command:
                    call(command)
                if ended.wait(0.05):
                    say("told")
                    ended = threading.Event()

    def job() -> None:
        work(None, threading.Event())

    def run() -> None:
        with reporting("ended", "ended"):
            if kind == "run":
                election.run(work)
            elif kind == "lock":
                lock = client.lock(name)
                work(lock, lock.lost)
                lock.release()
            elif kind == "with":
                with client.lock(name) as lock:
                    work(lock, lock.lost)
            else:
                raftlock.scheduled(name, at_least=0, at_most=at_most)(job)()

    threading.Thread(target=run).start()
    read_commands(lambda command: threading.Thread(target=call, args=[command]).start())


async def with_asyncio() -> None:
    client = raftlock.AsyncClient(**options)
    election = raftlock.AsyncElection(client, name, hold_at_most=at_most or None)

    async def call(command: str) -> None:
        with reporting(f"done {command}", "error"):
            if command == "stop":
                running.cancel()
            elif command == "release":
                await asyncio.to_thread(handles[-1].release)
            elif command == "take other":
                others.append(await client.lock("other"))
            else:
                # A task is cancelled when the lock of its block ends, even by its own close.
                with contextlib.suppress(*[asyncio.CancelledError] if kind == "async-with" else []):
                    await (election.resign() if command == "resign" else client.close())

    async def work(lock: object) -> None:
        with working(lock):
            while (command := next_command()) != "return":
                if command:
                    await call(command)
                try:
                    await asyncio.sleep(0.05)
                except asyncio.CancelledError:
                    say("told")

    async def job() -> None:
        await work(None)

    async def tell_at_loss(lock: raftlock.AsyncLock) -> None:
        await lock.lost.wait()
        say("told")

    async def run() -> None:
        with reporting("ended", "ended"):
            if kind == "async-run":
                await election.run(work)
            elif kind == "async-lock":
                lock = await client.lock(name)
                others.append(asyncio.create_task(tell_at_loss(lock)))
                await work(lock)
                await lock.release()
            elif kind == "async-with":
                async with await client.lock(name) as lock:
                    await work(lock)
            else:
                await raftlock.scheduled(name, at_least=0, at_most=at_most)(job)()

    running, loop = asyncio.create_task(run()), asyncio.get_running_loop()
    await asyncio.to_thread(read_commands, lambda line: asyncio.run_coroutine_threadsafe(call(line), loop))


if kind.startswith("async"):
    asyncio.run(with_asyncio())
else:
    with_threads()

"""The client for asyncio. It uses the same sessions; a call that waits blocks its task, not a thread."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import os
import time
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Coroutine, Generator, Iterable
from datetime import timedelta
from types import TracebackType
from typing import Any, Generic, TypeVar

from raftlock._client import DEFAULT_TTL, ORDINARY, Client
from raftlock._core.checks import check_ask
from raftlock._errors import HeldError, RaftLockError, WaitTimeout
from raftlock._event import Event
from raftlock._leaving import Leaving, give_up_time, reason_with_time
from raftlock._lock import GRACE, Lock, Steps, Wanted
from raftlock._plain import PlainLock
from raftlock._reads import LockInfo, Status
from raftlock._rpc import Rpc
from raftlock._several import Taking, start_releases
from raftlock._terms import Terms, make_terms
from raftlock._timeouts import ONE_TRY, time_left, time_limit
from raftlock._trace import ACQUIRE, RELEASE, Span, request_span
from raftlock._watch import Change

H = TypeVar("H", "AsyncLock", "AsyncLocks")

# AsyncClient.locks reads in a worker thread, and takes this many locks from it at a time.
LIST_AT_ONCE = 100


class AsyncClient:
    """The client for asyncio. Its methods do the same as those of Client.

        async with raftlock.AsyncClient() as client:
            async with client.lock("nightly-report", timeout=30) as held:
                await store.write(data, token=held.token)

    If a task is cancelled while it waits for a lock, its request is undone. Call the methods
    from tasks only. One client can serve several event loops.
    """

    def __init__(
        self,
        socket: str | os.PathLike[str] | None = None,
        *,
        ttl: float = DEFAULT_TTL,
        lease_on_exit: bool = False,
    ) -> None:
        self._client = Client(socket, ttl=ttl, lease_on_exit=lease_on_exit)

    def lock(
        self,
        name: str,
        *,
        ttl: float | None = None,
        timeout: float | None = None,
        priority: int = 0,
        metadata: dict[str, str] | None = None,
        shared: bool = False,
        permits: int | None = None,
        hold_at_least: float | timedelta = 0.0,
        hold_at_most: float | timedelta | None = None,
        reentrant: bool = False,
    ) -> Acquiring[AsyncLock]:
        """Take the lock as Client.lock does.

        Use the result in an async with block, or await it to get the handle without a block.
        With reentrant, only the task that holds the lock can take it again.
        """
        terms = make_terms(shared, permits, hold_at_least, hold_at_most)
        return Acquiring(self._acquire(name, False, ttl, timeout, priority, metadata, terms, reentrant))

    def try_lock(
        self,
        name: str,
        *,
        ttl: float | None = None,
        timeout: float | None = None,
        priority: int = 0,
        metadata: dict[str, str] | None = None,
        shared: bool = False,
        permits: int | None = None,
        hold_at_least: float | timedelta = 0.0,
        hold_at_most: float | timedelta | None = None,
        reentrant: bool = False,
    ) -> Acquiring[AsyncLock]:
        """Take the lock if it is free, else raise HeldError. Use the result as that of lock."""
        terms = make_terms(shared, permits, hold_at_least, hold_at_most)
        return Acquiring(self._acquire(name, True, ttl, timeout, priority, metadata, terms, reentrant))

    def lock_all(
        self,
        names: Iterable[str],
        *,
        ttl: float | None = None,
        timeout: float | None = None,
        priority: int = 0,
        metadata: dict[str, str] | None = None,
        shared: bool = False,
        permits: int | None = None,
        hold_at_least: float | timedelta = 0.0,
        hold_at_most: float | timedelta | None = None,
    ) -> Acquiring[AsyncLocks]:
        """Take several locks, all or none, as Client.lock_all does. Use the result as that of lock."""
        terms = make_terms(shared, permits, hold_at_least, hold_at_most)
        return Acquiring(self._acquire_all(names, ttl, timeout, priority, metadata, terms))

    async def acquire(
        self,
        name: str,
        owner: str,
        *,
        ttl: float = 30.0,
        wait: float = 0.0,
        priority: int = 0,
        metadata: dict[str, str] | None = None,
        shared: bool = False,
        permits: int | None = None,
        hold_at_least: float | timedelta = 0.0,
        timeout: float | None = 10.0,
    ) -> PlainLock:
        """Take a lock without a session, as Client.acquire does.

        It waits in a worker thread. If the task is cancelled, the thread goes on, so the owner may
        get the lock all the same.
        """
        return await asyncio.to_thread(
            self._client.acquire,
            name,
            owner,
            ttl=ttl,
            wait=wait,
            priority=priority,
            metadata=metadata,
            shared=shared,
            permits=permits,
            hold_at_least=hold_at_least,
            timeout=timeout,
        )

    async def renew(
        self,
        name: str,
        owner: str,
        *,
        ttl: float | None = None,
        token: int = 0,
        timeout: float | None = 10.0,
    ) -> PlainLock:
        """Renew a lock that was taken by acquire. See Client.renew."""
        return await asyncio.to_thread(self._client.renew, name, owner, ttl=ttl, token=token, timeout=timeout)

    async def release(
        self, name: str, owner: str, *, token: int = 0, timeout: float | None = 10.0
    ) -> PlainLock:
        """Release a lock that was taken by acquire. See Client.release."""
        return await asyncio.to_thread(self._client.release, name, owner, token=token, timeout=timeout)

    async def get(
        self, name: str, *, stale: bool = False, people: bool = False, timeout: float | None = 10.0
    ) -> LockInfo:
        """Read one lock, as Client.get does."""
        return await asyncio.to_thread(self._client.get, name, stale=stale, people=people, timeout=timeout)

    async def locks(
        self,
        *,
        prefix: str = "",
        pattern: str = "",
        owner: str = "",
        contested: bool = False,
        expiring: float | None = None,
        metadata: dict[str, str] | None = None,
        held: bool = False,
        people: bool = False,
        stale: bool = False,
        timeout: float | None = 10.0,
    ) -> AsyncIterator[LockInfo]:
        """Read the locks that are held or waited for, as Client.locks does."""
        found = self._client.locks(
            prefix=prefix,
            pattern=pattern,
            owner=owner,
            contested=contested,
            expiring=expiring,
            metadata=metadata,
            held=held,
            people=people,
            stale=stale,
            timeout=timeout,
        )
        while some := await asyncio.to_thread(lambda: list(itertools.islice(found, LIST_AT_ONCE))):
            for info in some:
                yield info

    async def watch(
        self, *, prefix: str = "", pattern: str = "", after: str = "", timeout: float | None = None
    ) -> AsyncGenerator[Change, None]:
        """Tell every change of some locks, as Client.watch does.

            async for change in client.watch(prefix="jobs/"):
                print(change.what, change.lock)

        Waiting takes no thread.
        """
        steps = self._client._follow(prefix, pattern, after, timeout)
        with contextlib.closing(steps):
            for step in steps:
                if isinstance(step, Change):
                    yield step
                elif step.rpc is None:
                    await asyncio.sleep(step.seconds)
                else:
                    await _readable(step.rpc, step.seconds)
                    step.rpc.wait(0)

    async def check_token(self, name: str, token: int, *, timeout: float | None = 10.0) -> bool:
        """Whether the lock is held with this token now. See Client.check_token."""
        return await asyncio.to_thread(self._client.check_token, name, token, timeout=timeout)

    async def ask_release(self, name: str, why: str = "", *, timeout: float | None = 10.0) -> bool:
        """Tell the holders of a lock that somebody wants it. See Client.ask_release."""
        return await asyncio.to_thread(self._client.ask_release, name, why, timeout=timeout)

    async def ask_release_within(self, name: str, within: float | timedelta, why: str = "") -> bool:
        """Ask the holders of a lock to release it, and wait for that. See Client.ask_release_within."""
        check_ask(name, why)
        seconds, leaving = give_up_time(within), Leaving(name)
        end = time.monotonic() + seconds
        async with contextlib.aclosing(self.watch(prefix=name, pattern=name, timeout=seconds)) as changes:
            async for change in changes:
                if leaving.must_ask(change):
                    left = end - time.monotonic()
                    await self.ask_release(name, reason_with_time(why, seconds), timeout=left)
                if leaving.over:
                    return True
        if not leaving.begun:
            raise WaitTimeout(f"ask for {name!r}: the agent did not say who holds the lock")
        return False

    async def force_release(self, name: str, why: str = "", *, timeout: float | None = 10.0) -> bool:
        """Take a lock away from its holders. See Client.force_release."""
        return await asyncio.to_thread(self._client.force_release, name, why, timeout=timeout)

    async def status(self, *, timeout: float | None = 10.0) -> Status:
        """Read what the agent knows about itself and its cluster."""
        return await asyncio.to_thread(self._client.status, timeout=timeout)

    async def close(self, *, timeout: float = GRACE) -> None:
        """End the sessions, as Client.close does."""
        await asyncio.to_thread(self._client.close, timeout=timeout)

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def _acquire(
        self,
        name: str,
        try_: bool,
        ttl: float | None,
        timeout: float | None,
        priority: int,
        metadata: dict[str, str] | None,
        terms: Terms = ORDINARY,
        reentrant: bool = False,
    ) -> AsyncLock:
        """Do what Client._acquire does, but wait without blocking the thread."""
        limit = time_limit(timeout)
        owner = asyncio.current_task()
        again = self._client._enter_again(name, terms, owner) if reentrant else None
        if again is not None:
            return AsyncLock(again)
        lock = self._client._handle(name, ttl, owner)
        try:
            with request_span(ACQUIRE) as span:
                self._client._request(lock, span, try_, priority, metadata, terms)
                await _wait_for_grant(lock, span, limit)
            return AsyncLock(lock)
        except BaseException as err:
            lock._undo()
            if isinstance(err, WaitTimeout) and err.queued:
                err.detail = await asyncio.to_thread(self._client._held_by, lock)
            raise

    async def _acquire_all(
        self,
        names: Iterable[str],
        ttl: float | None,
        timeout: float | None,
        priority: int,
        metadata: dict[str, str] | None,
        terms: Terms,
    ) -> AsyncLocks:
        """Do what Client.lock_all does, but wait without blocking the thread."""
        left, taking = time_left(timeout, self._client._clock), Taking(names)
        try:
            while (name := taking.next()) is not None:
                if not taking.locks:
                    held = await self._acquire(name, False, ttl, left(), priority, metadata, terms)
                    taking.locks[name] = held._lock
                    continue
                if name not in taking.pending:
                    self._client._try_together(taking, asyncio.current_task(), ttl, priority, metadata, terms)
                try:
                    with taking.finish_try(name) as (lock, span):
                        await _wait_for_grant(lock, span, left())
                except HeldError:
                    session, pause = taking.start_again(name)
                    await _wait(session.core.ended, pause)
            return AsyncLocks(AsyncLock(lock) for lock in taking.all())
        except BaseException:  # also a cancellation
            taking.give_back()
            raise


class Acquiring(Generic[H]):
    """The result of AsyncClient.lock, try_lock and lock_all.

    Await it, or use it in an async with block.
    """

    def __init__(self, acquire: Coroutine[Any, Any, H]) -> None:
        self._acquire: Coroutine[Any, Any, H] = acquire
        self._held: H | None = None

    def __await__(self) -> Generator[Any, None, H]:
        """Take the lock and return its handle."""
        return self._acquire.__await__()

    async def __aenter__(self) -> H:
        self._held = await self._acquire
        await self._held.__aenter__()
        return self._held

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        exc: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        assert self._held is not None
        await self._held.__aexit__(kind, exc, trace)


class AsyncLock:
    """A handle like Lock, for asyncio. AsyncClient.lock and try_lock return it.

    If the lock is lost while a task is in the handle's async with block, whatever the task
    awaits is cancelled, and the block raises LostError.
    """

    def __init__(self, lock: Lock) -> None:
        self._lock = lock
        self._block: _Block | None = None

    @property
    def name(self) -> str:
        """The lock's name."""
        return self._lock.name

    @property
    def token(self) -> int:
        """The fencing token, if the lock is held now. See Lock.token."""
        return self._lock.token

    def valid(self) -> bool:
        """Whether the lock is held now. Each call compares the clock with the deadline V."""
        return self._lock.valid()

    @property
    def lost(self) -> AsyncEvent:
        """An event that is set when the lock is lost, also if its session ended. See Lock.lost."""
        return AsyncEvent(self._lock.lost)

    @property
    def revoked(self) -> AsyncEvent:
        """An event that is set when an administrator takes the lock away. See Lock.revoked."""
        return AsyncEvent(self._lock.revoked)

    @property
    def asked(self) -> AsyncEvent:
        """An event that is set when somebody asks for the lock. See Lock.asked."""
        return AsyncEvent(self._lock.asked)

    @property
    def wanted(self) -> Wanted | None:
        """Who asked for the lock last, or took it away, and why. None if nobody did."""
        return self._lock.wanted

    @property
    def shared(self) -> bool:
        """Whether others can share the lock now."""
        return self._lock.shared

    @property
    def permit(self) -> int | None:
        """The number of the permit, from 0. None if the lock was taken without `permits`."""
        return self._lock.permit

    @property
    def deadline(self) -> float:
        """The deadline V, in seconds of CLOCK_BOOTTIME. See Lock.deadline."""
        return self._lock.deadline

    def left(self) -> float:
        """How many seconds the lock stays held if it is not renewed again. 0.0: it is not held."""
        return self._lock.left()

    async def renew(self, *, ttl: float | None = None, timeout: float | None = GRACE) -> None:
        """Change the TTL. See Lock.renew."""
        await _take_steps(self._lock._renewing(ttl, timeout))

    async def downgrade(self, *, timeout: float | None = GRACE) -> None:
        """Let others share the lock. See Lock.downgrade."""
        await _take_steps(self._lock._converting(True, timeout))

    async def upgrade(self, *, timeout: float | None = GRACE) -> None:
        """Make a shared lock exclusive, or raise HeldError at once. See Lock.upgrade."""
        await _take_steps(self._lock._converting(False, timeout))

    async def describe(self, metadata: dict[str, str], *, timeout: float | None = GRACE) -> None:
        """Replace the metadata of the lock. See Lock.describe."""
        await _take_steps(self._lock._describing(metadata, timeout))

    def discard(self) -> None:
        """Give the lock back as if it had never been granted. See Lock.discard."""
        self._lock.discard()

    def start_release(self) -> None:
        """Release the lock without waiting for the cluster. See Lock.start_release."""
        self._lock.start_release()

    async def release(self, *, timeout: float | None = GRACE) -> None:
        """Release the lock, as Lock.release does.

        If the task is cancelled while it waits for the answer, the release continues.
        """
        lock = self._lock
        if lock._forked():
            return
        try:
            with request_span(RELEASE) as span:
                await _take_steps(lock._releasing(span, timeout))
                lock._released(span, timeout)
        except BaseException:
            lock._start_release()  # in case the error came first, as in Lock.release
            raise

    async def __aenter__(self) -> AsyncLock:
        self._lock.__enter__()
        self._block = _Block(self._lock.lost)
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        exc: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        """Release the lock, as Lock.__exit__ does."""
        lock = self._lock
        if lock._forked():
            return
        if self._block is not None and self._block.leave(kind):
            kind = None  # only the loss cancelled the block, so LostError replaces the cancellation
        try:
            await self.release(timeout=lock._grace())
        except RaftLockError as err:
            lock._raise_or_log(kind, err)

    def __repr__(self) -> str:
        return f"<raftlock.AsyncLock {self.name!r}>"


class AsyncLocks(tuple[AsyncLock, ...]):
    """Handles of several locks, like Locks, for asyncio. AsyncClient.lock_all returns them."""

    __slots__ = ()

    def valid(self) -> bool:
        """Whether all locks are held now. See Lock.valid."""
        return all(lock.valid() for lock in self)

    async def release(self, *, timeout: float | None = GRACE) -> None:
        """Release all locks, each as AsyncLock.release does. If there are errors, raise one of them."""
        try:
            start_releases(lock._lock for lock in self)
            async with contextlib.AsyncExitStack() as stack:
                for lock in self:
                    stack.push_async_callback(lock.release, timeout=timeout)
        except BaseException:
            start_releases(lock._lock for lock in self)  # in case the error came first (Ctrl-C)
            raise

    async def __aenter__(self) -> AsyncLocks:
        for lock in self:
            await lock.__aenter__()
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        exc: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        """Release all locks, each as AsyncLock.__aexit__ does."""
        try:
            start_releases(lock._lock for lock in self)
            stack = contextlib.AsyncExitStack()
            for lock in self:
                stack.push_async_exit(lock)
            await stack.__aexit__(kind, exc, trace)
        except BaseException:
            start_releases(lock._lock for lock in self)  # in case the error came first (Ctrl-C)
            raise


class _Block:
    """The time that the current task spends in an async with block.

    If the lock is lost in that time, the task is cancelled, in the same way as
    asyncio.timeout cancels a task.
    """

    def __init__(self, lost: Event) -> None:
        task = asyncio.current_task()
        assert task is not None
        self._task = task
        self._cancelling = task.cancelling()
        self._cancelled = self._left = False
        self._lost = lost
        self._callback = _for_any_thread(self._cancel)
        lost.tell(self._callback)

    def _cancel(self) -> None:
        if not self._left and not self._cancelled:
            self._cancelled = True
            self._task.cancel()

    def leave(self, kind: type[BaseException] | None) -> bool:
        """Note that the block has ended. Return whether only the loss of the lock cancelled it."""
        self._left = True
        self._lost.forget(self._callback)
        only_loss = self._cancelled and self._task.uncancel() <= self._cancelling
        return only_loss and kind is asyncio.CancelledError


class AsyncEvent:
    """An event that tasks can wait for, like an asyncio.Event. Only this package sets it."""

    def __init__(self, event: Event) -> None:
        self._event = event

    def is_set(self) -> bool:
        """Whether the event is set."""
        return self._event.is_set()

    async def wait(self) -> bool:
        """Wait until the event is set, and return True."""
        is_set = asyncio.Event()
        callback = _for_any_thread(is_set.set)
        self._event.tell(callback)
        try:
            await is_set.wait()
        finally:
            self._event.forget(callback)
        return True


def _for_any_thread(call: Callable[[], object]) -> Callable[[], None]:
    """Return a function that any thread can use to run call in the loop that is running now."""
    loop = asyncio.get_running_loop()

    def callback() -> None:
        with contextlib.suppress(RuntimeError):  # the loop is closed, so no task waits
            loop.call_soon_threadsafe(call)

    return callback


async def _readable(rpc: Rpc, seconds: float) -> None:
    """Wait until the agent has sent something, or until the time is up."""
    loop, ready, fd = asyncio.get_running_loop(), asyncio.Event(), rpc.fileno()
    loop.add_reader(fd, ready.set)
    try:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await ready.wait()
    finally:
        loop.remove_reader(fd)


async def _wait(event: Event, timeout: float | None) -> bool:
    """Wait until the event is set or the timeout has passed. Return whether the event is set."""
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(timeout):
            await AsyncEvent(event).wait()
    return event.is_set()


async def _wait_for_grant(lock: Lock, span: Span, limit: float | None) -> None:
    """Do what Client._wait_for_grant does, but wait without blocking the thread."""
    hold = lock._hold
    if not await _wait(hold.decided, limit) and limit is not None and limit < ONE_TRY:
        await _wait(hold.tried, ONE_TRY - limit)
    lock._obtained(span)


async def _take_steps(steps: Steps) -> None:
    """Take the steps of a call of Lock, and wait without blocking the thread."""
    with contextlib.suppress(StopIteration):
        event, seconds = next(steps)
        while True:
            event, seconds = steps.send(await _wait(event, seconds))

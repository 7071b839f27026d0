"""The client for asyncio. It uses the same sessions; a call that waits blocks its task, not a thread."""

import asyncio
import contextlib
import itertools
import os
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterable
from concurrent.futures import Future
from datetime import timedelta

from raftlock._abort import Abort
from raftlock._acquire_trace import start_acquire
from raftlock._adapting import calling_task
from raftlock._aio_lock import Acquiring, AsyncLock, AsyncLocks, can_await, take_steps
from raftlock._checks import check_flags, check_name
from raftlock._client import DEFAULT_TTL, Client
from raftlock._errors import WaitTimeout
from raftlock._lock import GRACE, Lock
from raftlock._plain import PlainLock, check_plain, note_running_release
from raftlock._reads import LockInfo, Status
from raftlock._release_tracker import ReleaseTracker
from raftlock._rpc import Rpc
from raftlock._several import distinct_names
from raftlock._socket import socket_path
from raftlock._terms import Terms, make_options, make_terms
from raftlock._threads import clean_up, in_thread, pool_for, to_its_end
from raftlock._timeouts import ONE_TRY, try_limit
from raftlock._watch import Change
from raftlock._work import DEFAULT_GRACE

# AsyncClient.locks reads in a worker thread, and takes this many locks from it at a time.
LIST_AT_ONCE = 100


class AsyncClient:
    """The client for asyncio. Its methods do the same as those of Client.

        async with raftlock.AsyncClient() as client:
            async with client.lock("nightly-report", timeout=30) as held:
                await store.write(data, token=held.token)

    If a task is cancelled while it waits for a lock, its request is undone. Call the methods
    from tasks only. One client can serve several event loops. It never uses a loop's default thread
    pool, so a full pool does not delay it.
    """

    def __init__(
        self,
        socket: str | os.PathLike[str] | None = None,
        *,
        ttl: float | timedelta = DEFAULT_TTL,
        lease_on_exit: bool = False,
        grace: float | timedelta = DEFAULT_GRACE,
        program_name: str | None = None,
    ) -> None:
        self._client = Client(
            socket, ttl=ttl, lease_on_exit=lease_on_exit, grace=grace, program_name=program_name
        )

    def lock(
        self,
        name: str,
        *,
        ttl: float | timedelta | None = None,
        timeout: float | timedelta | None = None,
        priority: int = 0,
        metadata: dict[str, str] | None = None,
        shared: bool = False,
        permits: int | None = None,
        hold_at_least: float | timedelta = 0.0,
        hold_at_most: float | timedelta | None = None,
        reentrant: bool = False,
    ) -> Acquiring[AsyncLock]:
        """Take the lock as Client.lock does.

        Use the result in an async with block, await it to get the handle without a block, or
        make a task of it. With reentrant, only the task that took the lock can take it again.
        """
        terms = make_terms(shared, permits, hold_at_least, hold_at_most)
        return Acquiring(
            self._acquire(name, False, ttl, timeout, priority, metadata, terms, reentrant, calling_task())
        )

    def try_lock(
        self,
        name: str,
        *,
        ttl: float | timedelta | None = None,
        timeout: float | timedelta | None = None,
        priority: int = 0,
        metadata: dict[str, str] | None = None,
        shared: bool = False,
        permits: int | None = None,
        hold_at_least: float | timedelta = 0.0,
        hold_at_most: float | timedelta | None = None,
        reentrant: bool = False,
    ) -> Acquiring[AsyncLock]:
        """Take the lock if it is free, else raise BusyError. Await it or use `async with`."""
        terms = make_terms(shared, permits, hold_at_least, hold_at_most)
        timeout = try_limit(timeout, hold_at_least)
        return Acquiring(
            self._acquire(name, True, ttl, timeout, priority, metadata, terms, reentrant, calling_task())
        )

    def lock_all(
        self,
        names: Iterable[str],
        *,
        ttl: float | timedelta | None = None,
        timeout: float | timedelta | None = None,
        priority: int = 0,
        metadata: dict[str, str] | None = None,
        shared: bool = False,
        permits: int | None = None,
        hold_at_least: float | timedelta = 0.0,
        hold_at_most: float | timedelta | None = None,
    ) -> Acquiring[AsyncLocks]:
        """Take several locks, all or none, as Client.lock_all does. Await it or use `async with`."""
        terms = make_terms(shared, permits, hold_at_least, hold_at_most)
        return Acquiring(self._acquire_all(names, ttl, timeout, priority, metadata, terms, calling_task()))

    async def acquire(
        self,
        name: str,
        owner: str = "",
        *,
        ttl: float | timedelta = 30.0,
        wait: float | timedelta = 0.0,
        priority: int = 0,
        metadata: dict[str, str] | None = None,
        shared: bool = False,
        permits: int | None = None,
        hold_at_least: float | timedelta = 0.0,
        request_id: str = "",
        timeout: float | timedelta | None = 10.0,
    ) -> PlainLock:
        """Take a lock that nothing renews; most programs should use `lock` instead.

        It calls Client.acquire in a thread of its own. Cancelling the task removes the request
        from the queue, but can race with the grant, so the lock may be held until its TTL ends.
        """

        def call(abort: Abort) -> PlainLock:
            with abort.applying():
                return self._client.acquire(
                    name,
                    owner,
                    ttl=ttl,
                    wait=wait,
                    priority=priority,
                    metadata=metadata,
                    shared=shared,
                    permits=permits,
                    hold_at_least=hold_at_least,
                    request_id=request_id,
                    timeout=timeout,
                )

        return await in_thread(call)

    async def renew(
        self,
        name: str,
        owner: str = "",
        *,
        ttl: float | timedelta | None = None,
        token: int = 0,
        timeout: float | timedelta | None = 10.0,
    ) -> PlainLock:
        """Renew a lock that was taken by acquire. See Client.renew."""
        return await self._call(
            "renew", lambda left: self._client.renew(name, owner, ttl=ttl, token=token, timeout=left), timeout
        )

    async def release(
        self, name: str, owner: str = "", *, token: int = 0, timeout: float | timedelta | None = 10.0
    ) -> PlainLock:
        """Release a lock that was taken by acquire. See Client.release.

        If the task is cancelled, the release continues. Until it has ended, this process does not send an
        acquire or a renewal of the lock for that owner: such a call waits, within its own timeout.
        """
        check_plain(name, owner, None)
        owner = self._client._owner_of_grant(name, owner, token)
        release = self._submit(
            "release", lambda left: self._client.release(name, owner, token=token, timeout=left), timeout
        )
        note_running_release(socket_path(self._client._socket), name, owner, release)
        return await to_its_end(release)

    async def get(
        self,
        name: str,
        *,
        stale: bool = False,
        people: bool = False,
        timeout: float | timedelta | None = 10.0,
    ) -> LockInfo:
        """Read one lock, as Client.get does."""
        return await self._call(
            "get", lambda left: self._client.get(name, stale=stale, people=people, timeout=left), timeout
        )

    async def locks(
        self,
        *,
        prefix: str = "",
        pattern: str = "",
        owner: str = "",
        contested: bool = False,
        expiring: float | timedelta | None = None,
        metadata: dict[str, str] | None = None,
        held: bool = False,
        people: bool = False,
        stale: bool = False,
        timeout: float | timedelta | None = 10.0,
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
        while some := await self._call(
            "locks", lambda _: list(itertools.islice(found, LIST_AT_ONCE)), timeout
        ):
            for info in some:
                yield info

    async def watch(
        self,
        *,
        prefix: str = "",
        pattern: str = "",
        after: str = "",
        timeout: float | timedelta | None = None,
    ) -> AsyncGenerator[Change]:
        """Yield every change to the selected locks, as Client.watch does.

            async for change in client.watch(prefix="jobs/"):
                print(change.what, change.lock)

        The watch waits on the event loop, and uses no thread.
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

    async def check_token(self, name: str, token: int, *, timeout: float | timedelta | None = 10.0) -> bool:
        """Whether the lock is held with this token now. See Client.check_token."""
        return await self._call(
            "check_token", lambda left: self._client.check_token(name, token, timeout=left), timeout
        )

    async def ask_release(
        self, name: str, why: str = "", *, timeout: float | timedelta | None = 10.0
    ) -> bool:
        """Tell the holders of a lock that somebody wants it. See Client.ask_release."""
        return await self._call(
            "ask_release", lambda left: self._client.ask_release(name, why, timeout=left), timeout
        )

    async def ask_release_within(self, name: str, within: float | timedelta, why: str = "") -> bool:
        """Ask the holders of a lock to release it, and wait for that. See Client.ask_release_within."""
        tracker = ReleaseTracker(name, within, why)
        watch = self.watch(prefix=name, pattern=name, timeout=tracker.seconds)
        async with contextlib.aclosing(watch) as changes:
            async for change in changes:
                if tracker.must_ask(change):
                    await self.ask_release(name, tracker.why, timeout=tracker.time_left())
                if tracker.released:
                    break
        return tracker.result()

    async def force_release(
        self, name: str, why: str = "", *, timeout: float | timedelta | None = 10.0
    ) -> bool:
        """Take a lock away from its holders. See Client.force_release."""
        return await self._call(
            "force_release", lambda left: self._client.force_release(name, why, timeout=left), timeout
        )

    async def status(self, *, timeout: float | timedelta | None = 10.0) -> Status:
        """Read what the agent knows about itself and its cluster."""
        return await self._call("status", lambda left: self._client.status(timeout=left), timeout)

    async def close(self, *, timeout: float | timedelta = GRACE) -> None:
        """Do what Client.close does. That cancels each task that is inside a lock's async with block."""
        client = self._client
        if closer := client._start_close(timeout, can_await(client._sessions.sessions), blocks=False):
            await clean_up(lambda: client._finish_close(closer))

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    def _submit[R](
        self, kind: str, call: Callable[[float | None], R], timeout: float | timedelta | None
    ) -> Future[R]:
        """Start a blocking request in a thread. The call gets the seconds that are left of the timeout."""
        return pool_for(self._client._socket, kind).submit_within(kind, call, timeout)

    async def _call[R](
        self, kind: str, call: Callable[[float | None], R], timeout: float | timedelta | None
    ) -> R:
        return await asyncio.wrap_future(self._submit(kind, call, timeout))

    async def _name_holder(self, err: WaitTimeout, lock: Lock) -> None:
        """Do what Client._name_holder does. If many waits time out at once, some errors name nobody."""
        await take_steps(lock._leaving_queue())
        pool = pool_for(self._client._socket, "holder")
        holder = asyncio.wrap_future(pool.submit(lambda: self._client._held_by(lock)))
        try:
            await asyncio.wait([holder], timeout=ONE_TRY)
            if holder.done():
                err._set_detail(f"lock {lock.name!r} is held {holder.result()}")
        finally:
            holder.cancel()

    async def _acquire(
        self,
        name: str,
        try_: bool,
        ttl: float | timedelta | None,
        timeout: float | timedelta | None,
        priority: int,
        metadata: dict[str, str] | None,
        terms: Terms,
        reentrant: bool,
        caller: object = None,
    ) -> AsyncLock:
        """Do what Client._acquire does, but wait without blocking the thread."""
        check_name(name)
        check_flags(reentrant=reentrant)
        options = make_options(ttl, timeout, priority, metadata, terms)
        owner = asyncio.current_task()
        again = self._client._enter_again(name, terms, owner) if reentrant else None
        if again is not None:
            return AsyncLock(again)
        requeue = self._client._requeue(options, caller or owner, try_)
        trace = start_acquire([name], try_=try_, clock=self._client._clock)
        try:
            while True:
                lock = self._client._handle(name, options, owner, caller)
                try:
                    with trace.current(name):
                        self._client._request(lock, trace, try_, options)
                        await take_steps(lock._granting(requeue.left()))
                        requeue.check_outer_locks()
                        lock._obtained()
                    trace.waited(lock)
                    trace.held([lock])
                    return AsyncLock(lock)
                except BaseException as err:
                    lock._undo()
                    trace.waited(lock)
                    if isinstance(err, WaitTimeout) and err.queued:
                        await self._name_holder(err, lock)
                    if not requeue.should_retry(err, [lock]):
                        raise
                    await take_steps(requeue.pause(err, name))
        except BaseException as err:
            trace.failed(err)
            raise

    async def _acquire_all(
        self,
        names: Iterable[str],
        ttl: float | timedelta | None,
        timeout: float | timedelta | None,
        priority: int,
        metadata: dict[str, str] | None,
        terms: Terms,
        caller: object = None,
    ) -> AsyncLocks:
        """Do what Client.lock_all does, but wait without blocking the thread."""
        options = make_options(ttl, timeout, priority, metadata, terms)
        owner = asyncio.current_task()
        names, requeue = distinct_names(names), self._client._requeue(options, caller or owner)
        trace = start_acquire(names, try_=False, clock=self._client._clock)
        try:
            while True:
                taking = self._client._taking(names, options, owner, requeue.left, trace, caller)
                try:
                    await take_steps(taking.steps())
                    requeue.check_outer_locks()
                    return AsyncLocks(AsyncLock(lock) for lock in taking.all(terms.at_most))
                except BaseException as err:  # also a cancellation
                    handles = taking.give_back()
                    if isinstance(err, WaitTimeout) and err.queued:
                        await self._name_holder(err, taking.last)
                    if not requeue.should_retry(err, handles):
                        raise
                    await take_steps(requeue.pause(err, taking.last.name))
        except BaseException as err:
            trace.failed(err)
            raise


async def _readable(rpc: Rpc, seconds: float) -> None:
    """Wait until the agent has sent something, or until the time is up."""
    loop, ready, fd = asyncio.get_running_loop(), asyncio.Event(), rpc.fileno()
    loop.add_reader(fd, ready.set)
    timer = loop.call_later(seconds, ready.set)
    try:
        await ready.wait()
    finally:
        timer.cancel()
        loop.remove_reader(fd)

"""Lock handles and wait helpers for asyncio."""

import asyncio
import contextlib
import functools
import sys
from collections.abc import Callable, Coroutine, Generator, Iterable
from datetime import timedelta
from types import TracebackType
from typing import TYPE_CHECKING, Any

from raftlock._cancels import Cancels
from raftlock._errors import RaftLockError
from raftlock._event import Event
from raftlock._lock import GRACE, BaseHandle, Lock, Steps, enter
from raftlock._session import Session, can_wait
from raftlock._several import start_releases
from raftlock._timeouts import is_timeout, time_limit
from raftlock._trace import RELEASE, request_span


class Acquiring[H: (AsyncLock, AsyncLocks)](Coroutine[Any, Any, H]):
    """The result of AsyncClient.lock, try_lock and lock_all, and of AsyncElection.campaign.

    It is a coroutine that takes the lock once: await it, make a task of it, or use it in an async
    with block.
    """

    def __init__(self, acquire: Coroutine[Any, Any, H]) -> None:
        self._acquire: Coroutine[Any, Any, H] = acquire
        self._user: object = None  # the task or await expression that drives this coroutine
        self._held: H | None = None

    def _claim(self, user: object) -> None:
        if self._user is not None and self._user is not user:
            raise RuntimeError(
                "this call was awaited before; take the lock anew for each use,"
                " as in `async with client.lock(name):`"
            )
        self._user = user

    def __await__(self) -> Generator[Any, None, H]:
        """Take the lock and return its handle."""
        self._claim(object())
        return self._acquire.__await__()

    def send(self, value: Any) -> Any:
        self._claim(asyncio.current_task())
        return self._acquire.send(value)

    def throw(self, *error: Any) -> Any:
        return self._acquire.throw(*error)

    def close(self) -> None:
        self._acquire.close()

    if not TYPE_CHECKING:  # as in Lock

        def __call__(self, function):
            self.close()
            raise TypeError(
                "a lock is not a decorator; write `async with client.lock(name):` inside the function"
            )

    async def __aenter__(self) -> H:
        self._held = await self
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


class AsyncLock(BaseHandle):
    """A handle like Lock, for asyncio. AsyncClient.lock and try_lock return it.

    If the lock is lost during the handle's async with block, the task that entered the block is cancelled,
    and the block raises LostError. If another task continues the block, as in a streamed answer, only
    `token` and the end of the block report the loss.
    """

    def __init__(self, lock: Lock) -> None:
        super().__init__(lock._session, lock._hold, lock._entry)
        self._process = lock._process
        self._lock = lock  # the blocking form of this handle
        self._block: _Block | None = None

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

    async def renew(
        self, *, ttl: float | timedelta | None = None, timeout: float | timedelta | None = GRACE
    ) -> None:
        """Change the TTL. See Lock.renew."""
        await take_steps(self._renewing(ttl, timeout))

    async def downgrade(self, *, timeout: float | timedelta | None = GRACE) -> None:
        """Let others share the lock. See Lock.downgrade."""
        await take_steps(self._converting(True, timeout))

    async def upgrade(self, *, timeout: float | timedelta | None = GRACE) -> None:
        """Make a shared lock exclusive, or raise BusyError at once. See Lock.upgrade."""
        await take_steps(self._converting(False, timeout))

    async def describe(self, metadata: dict[str, str], *, timeout: float | timedelta | None = GRACE) -> None:
        """Replace the metadata of the lock. See Lock.describe."""
        await take_steps(self._describing(metadata, timeout))

    async def release(self, *, timeout: float | timedelta | None = GRACE) -> None:
        """Release the lock, as Lock.release does.

        If the task is cancelled while it waits for the answer, the release continues.
        """
        if self._forked():
            return
        try:
            limit = time_limit(timeout)
            if not can_await([self._session]):
                return self.start_release()
            with request_span(RELEASE) as span:
                await take_steps(self._releasing(span, limit))
                self._released(span, limit)
        except BaseException:
            if is_timeout(timeout):
                self.start_release()  # the exception may have come before the release was started
            raise

    async def __aenter__(self) -> AsyncLock:
        enter([self])
        self._block = _Block(self._lock.lost)
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        exc: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        """Release the lock, as Lock.__exit__ does."""
        if self._forked():
            return
        cut = self._leave_block(kind)  # if so, raise LostError in place of the cancellation
        await self._exit(cut, None if cut else kind)

    async def _exit(self, cut: bool, kind: type[BaseException] | None, *_: object) -> None:
        try:
            await self.release(timeout=self._grace())
        except RaftLockError as err:
            self._raise_or_log(kind, err, cut)

    def _leave_block(self, kind: type[BaseException] | None) -> bool:
        block, self._block = self._block, None
        return block is not None and block.leave(kind)


class AsyncLocks(tuple[AsyncLock, ...]):
    """Handles of several locks, like Locks, for asyncio. AsyncClient.lock_all returns them."""

    __slots__ = ()

    def valid(self) -> bool:
        """Whether all locks are held now. See Lock.valid."""
        return all(lock.valid() for lock in self)

    async def release(self, *, timeout: float | timedelta | None = GRACE) -> None:
        """Release all locks, each as AsyncLock.release does. If there are errors, raise one of them."""
        try:
            time_limit(timeout)
            start_releases(self)
            async with contextlib.AsyncExitStack() as stack:
                for lock in self:
                    stack.push_async_callback(lock.release, timeout=timeout)
        except BaseException:
            if is_timeout(timeout):
                start_releases(self)  # Ctrl-C may have come before the releases were started
            raise

    async def __aenter__(self) -> AsyncLocks:
        enter(self)
        if self:  # a tuple has no attributes, so the first handle keeps the block of all
            self[0]._block = _Block(*(lock._lock.lost for lock in self))
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        exc: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        """Release all locks, each as AsyncLock.__aexit__ does."""
        try:
            if cut := bool(self) and self[0]._leave_block(kind):
                kind = exc = trace = None
            start_releases(self)
            stack = contextlib.AsyncExitStack()
            for lock in self:
                stack.push_async_exit(functools.partial(lock._exit, cut))
            await stack.__aexit__(kind, exc, trace)
        except BaseException:
            start_releases(self)  # Ctrl-C may have come before the releases were started
            raise


class _Block:
    """Cancels the current task, as asyncio.timeout does, if a lock is lost during its async with block."""

    def __init__(self, *losses: Event) -> None:
        self.cancels = Cancels()
        self._cancelled = self._left = False
        self._losses = losses
        self._callback = _for_any_thread(self._cancel)
        for lost in losses:
            lost.tell(self._callback)

    def _cancel(self) -> None:
        if not self._left and not self._cancelled:
            self._cancelled = True
            self.cancels.cancel()

    def leave(self, kind: type[BaseException] | None) -> bool:
        """End the block. Return True if it was cancelled, and solely because a lock was lost."""
        self._left = True
        for lost in self._losses:
            lost.forget(self._callback)
        del self._callback  # it refers to this block
        self.cancels.close()
        return self._cancelled and kind is asyncio.CancelledError and not self.cancels.stopped()


class AsyncEvent:
    """An event that tasks can wait for, like an asyncio.Event. Only this package sets it."""

    def __init__(self, event: Event) -> None:
        self._event = event

    def is_set(self) -> bool:
        """Whether the event is set."""
        return self._event.is_set()

    async def wait(self) -> bool:
        """Wait until the event is set, and return True."""
        await _wait(self._event, None)
        return True


def can_await(sessions: Iterable[Session]) -> bool:
    """Like can_wait, for a coroutine. The garbage collector can close one where no event loop runs."""
    closing = isinstance(sys.exception(), GeneratorExit)
    return can_wait(sessions) and not (closing and asyncio._get_running_loop() is None)


def _for_any_thread(call: Callable[..., object], *args: object) -> Callable[[], None]:
    """Return a thread-safe callback that schedules `call` on the current event loop."""
    return functools.partial(_call_soon, asyncio.get_running_loop(), call, *args)


def _call_soon(loop: asyncio.AbstractEventLoop, call: Callable[..., object], *args: object) -> None:
    try:
        loop.call_soon_threadsafe(call, *args)
    except RuntimeError:
        pass  # the loop is closed, so no task waits


def _wake(woken: asyncio.Future[None]) -> None:
    if not woken.done():
        woken.set_result(None)


async def _wait(event: Event, timeout: float | None) -> bool:
    """Wait until the event is set or the timeout has passed. Return whether the event is set.

    This avoids asyncio.timeout, which depends on the task's count of cancellations.
    """
    loop = asyncio.get_running_loop()
    woken: asyncio.Future[None] = loop.create_future()
    timer = None if timeout is None else loop.call_later(timeout, _wake, woken)
    callback = _for_any_thread(_wake, woken)
    event.tell(callback)
    try:
        await woken
    finally:
        event.forget(callback)
        if timer is not None:
            timer.cancel()
    return event.is_set()


async def take_steps(steps: Steps) -> None:
    """Drive a Steps generator, awaiting each event that it yields."""
    try:
        event, seconds = next(steps)
        while True:
            event, seconds = steps.send(await _wait(event, seconds))
    except StopIteration:
        pass

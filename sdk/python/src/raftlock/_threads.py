"""The threads in which tasks make blocking calls.

Nothing in this package uses the event loop's default executor, because the application can fill it. These
threads end after a second without work. They are not daemon threads, so the process finishes its releases
before it exits.
"""

import asyncio
import sys
import threading
import time
from collections import OrderedDict
from collections.abc import Callable, Hashable
from concurrent.futures import Future
from contextvars import copy_context
from datetime import timedelta
from functools import partial
from typing import Any
from weakref import WeakValueDictionary

from raftlock._abort import Abort
from raftlock._errors import timed_out
from raftlock._process import this_process
from raftlock._timeouts import ONE_TRY, time_limit

# How many calls of one kind run at once. Each has a connection, and the agent limits those.
THREADS_MAX = 32
# In seconds: how long a thread waits for another call, and how often it checks if the process wants to exit.
IDLE_TIMEOUT = 1.0
EXIT_CHECK_EVERY = 0.02


class Pool:
    """Runs calls in the order of their submission, in at most `size` threads."""

    def __init__(self, size: int, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._size = size
        self._mutex = threading.RLock()  # guards the next three
        self._queue: OrderedDict[Future[Any], Callable[[], object]] = OrderedDict()
        self._threads = 0
        self._idle = 0  # how many of the threads wait for a call
        self._queued = threading.Condition(self._mutex)
        self._answered_at = 0.0  # when a call last ended with anything but a timeout

    def submit[R](self, call: Callable[[], R]) -> Future[R]:
        """Run the call in the caller's context. Cancelling the future removes a call that has not begun."""
        future: Future[R] = Future()
        future.add_done_callback(self._dequeue)
        with self._mutex:
            if len(self._queue) >= self._idle and self._threads < self._size:
                threading.Thread(target=self._work, name="raftlock-call", daemon=False).start()
                self._threads += 1
            self._queue[future] = partial(copy_context().run, call)
            self._queued.notify()
        return future

    def submit_within[R](
        self, doing: str, call: Callable[[float | None], R], timeout: float | timedelta | None
    ) -> Future[R]:
        """Submit a request to the agent. The call gets what the queue has left of the timeout.

        A timeout is for an agent that does not answer. So in the queue it counts from the last answer to an
        earlier call, and a large asyncio.gather succeeds.
        """
        limit, submitted_at = time_limit(timeout), self._clock()
        if limit is None:
            return self.submit(lambda: call(None))

        def waited() -> float:
            return self._clock() - max(submitted_at, self._answered_at)

        loop, future = asyncio.get_running_loop(), self.submit(lambda: call(max(limit - waited(), 0)))

        def expire() -> None:
            left = max(limit, ONE_TRY) - waited()
            if left > 0 and future in self._queue:
                # The steps are short because a timer keeps the call's result in memory.
                loop.call_later(min(left, ONE_TRY), expire)
            elif self._dequeue(future) and future.set_running_or_notify_cancel():
                future.set_exception(
                    timed_out(f"{doing}: the agent has not answered {self._size} earlier calls")
                )

        if self._threads >= self._size:  # else the call has a thread of its own
            loop.call_later(ONE_TRY, expire)
        return future

    def _dequeue(self, future: Future[Any]) -> bool:
        with self._mutex:
            return self._queue.pop(future, None) is not None

    def _work(self) -> None:
        while self._run_next():
            pass

    def _run_next(self) -> bool:
        """Run one call. Return False if none has come, and this thread ends."""
        with self._mutex:
            self._idle += 1
            end = time.monotonic() + (IDLE_TIMEOUT if self._idle <= THREADS_MAX else 0)
            while not self._queue and time.monotonic() < end and threading.main_thread().is_alive():
                self._queued.wait(EXIT_CHECK_EVERY)
            self._idle -= 1
            if not self._queue:
                self._threads -= 1
                return False
            future, call = self._queue.popitem(last=False)
        if future.set_running_or_notify_cancel():
            try:
                future.set_result(call())
            except BaseException as err:
                future.set_exception(err)
            if not isinstance(future.exception(), TimeoutError):
                self._answered_at = self._clock()
        return True


_pools: WeakValueDictionary[Hashable, Pool] = WeakValueDictionary()


def pool_for(*kind: Hashable, size: int = THREADS_MAX) -> Pool:
    """Return this process's pool for one kind of call. So reads, for example, never delay a renewal."""
    return _pools.setdefault((this_process(), kind), Pool(size))


def _unlimited() -> Pool:
    """Return the pool for calls that must not wait for each other."""
    return pool_for("unlimited", size=sys.maxsize)


async def to_its_end[R](call: Future[R]) -> R:
    """Wait for a call that must be made even if this task is cancelled."""
    waiting = asyncio.wrap_future(call)
    waiting.add_done_callback(lambda done: done.exception())  # else asyncio logs an error that nobody awaited
    await asyncio.wait([waiting])
    return waiting.result()


async def clean_up(call: Callable[[], object]) -> None:
    """Make a call at once, even if this task is cancelled."""
    await to_its_end(_unlimited().submit(call))


async def in_thread[R](call: Callable[[Abort], R], undo: Callable[[], object] | None = None) -> R:
    """Wait for a lock in a thread. With a limit, the waiters for one lock would block those for another.

    If the task is cancelled, the call's Abort is set, and undo runs in a thread after the call.
    """
    abort = Abort()
    waiting = _unlimited().submit(lambda: call(abort))
    try:
        return await asyncio.wrap_future(waiting)
    except asyncio.CancelledError:
        abort.set()
        if undo is not None:
            in_context = partial(copy_context().run, undo)
            waiting.add_done_callback(lambda _: _unlimited().submit(in_context))
        raise

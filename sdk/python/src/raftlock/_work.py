"""Managed work: a function that this package calls while it holds a lock (docs/work.md).

Elections and scheduled jobs, with threads or asyncio, all make a Work for each call of the function.
"""

import contextlib
import functools
import math
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextvars import ContextVar
from logging import WARNING

from raftlock._core.records import KEPT, State
from raftlock._errors import NotHeldError
from raftlock._event import Event
from raftlock._lock import Lock
from raftlock._log import log_later
from raftlock._reentry import loop_runs
from raftlock._session import OUTLASTS_GRACE, can_wait
from raftlock._timeouts import time_limit

# The default of how many seconds close and resign wait.
DEFAULT_GRACE = 5.0
# After how many seconds there is a warning about work that should have stopped, or whose result still runs.
OVERDUE_AFTER = 10.0

# The work that this thread or task belongs to, with the innermost last, and the thread that has begun it.
_running: ContextVar[tuple[tuple[Work, ...], int]] = ContextVar("raftlock work", default=((), 0))
_probe: ContextVar[object] = ContextVar("raftlock probe")


def running_work() -> tuple[Work, ...]:
    """Return the work that the caller belongs to."""
    works, thread = _running.get()
    return () if works and thread != threading.get_ident() and _is_only_inherited() else works


def _is_only_inherited() -> bool:
    """Whether the caller has its work only because that work has started this thread.

    In free-threaded Python, a thread begins with a copy of its starter's context. So a pool's thread would
    belong for ever to the job that first used it. A call of asyncio.to_thread brings a context of its own.
    """
    first = getattr(threading.current_thread(), "_context", None)
    if not sys.flags.thread_inherit_context or first is None or first.get(_running) is not _running.get():
        return False
    with _probe.set(mark := object()):
        return first.get(_probe) is mark or loop_runs()  # a loop's tasks have copies of the first context


def current_lock() -> Lock:
    """Return the lock of the scheduled job, or of the leader's work, that is calling.

        @raftlock.scheduled("nightly-report", at_least=300, at_most=3600)
        def report():
            store.write(data, token=raftlock.current_lock().token)

    It also works in the job's asyncio tasks and in asyncio.to_thread. Pass the handle to other threads
    yourself. Where threads inherit their context, do that in a pool's task that runs its own event loop too,
    because asyncio.to_thread would there find the lock of the job that started the pool's thread.

    It is a Lock in async code too: token, valid and extend do not block.

    Raises NotHeldError anywhere else.
    """
    if not (works := running_work()):
        raise NotHeldError("current_lock() needs a caller inside a scheduled job or an election's run")
    return works[-1].lock


class Work:
    """One call of the function. Call start before it, and end when it has returned.

    A thread of its own keeps the times, so that they also end while the work or its event loop is stuck.
    works is the client's set of running work.
    """

    def __init__(self, lock: Lock, works: set[Work]) -> None:
        self.lock = lock
        self.told = Event()  # the work must stop
        self.over = Event()  # it has returned, or its grace has ended
        self.freed = Event()  # it has returned, or its lock has ended; only its own thread sets this
        self.dismissed = False  # the client was closed, or somebody else has called resign
        self._works = works
        self.cancelled: Callable[[], bool] = lambda: False  # whether the caller has cancelled its task
        self._returned = False
        self._result_overdue_at = math.inf  # see awaits_result
        self._grace_ends = math.inf
        self._news = Event()  # wakes the thread
        self._thread = threading.Thread(target=self._supervise, name="raftlock-work", daemon=True)

    def start(self) -> None:
        """Begin to watch the lock."""
        self._works.add(self)
        self.lock._hold.on_end = self.tell
        self.lock.revoked.tell(self.tell)
        if not self.lock.valid():
            self.tell()
        self._thread.start()

    def end(self) -> None:
        """Note that the function has returned. The caller then releases the lock."""
        if self.lock._forked():
            return
        self._returned = True
        self._works.discard(self)
        if self._grace_ends < math.inf:
            self._release_if_kept()
        self.tell()  # whatever the function has left running
        self.over.set()
        if self._others_can_run() and self._thread.is_alive():
            self._thread.join()

    def _release_if_kept(self) -> None:
        session, hold = self.lock._session, self.lock._hold
        release = functools.partial(session.core.locking.release, hold, entry=KEPT)
        session.apply(lambda: KEPT in hold.entries and release(), (hold, KEPT))

    def awaits_result(self) -> None:
        """Note that the function has returned something that still runs, and so is part of the work."""
        self._result_overdue_at = time.monotonic() + OVERDUE_AFTER
        self._news.set()

    def keeps_lock(self) -> bool:
        """Whether the work still runs, and its lock is still taken."""
        return not self._returned and self.lock._hold.state is State.HELD

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Mark the code in this block as the work."""
        before = _running.set(((*running_work(), self), threading.get_ident()))
        try:
            yield
        finally:
            with contextlib.suppress(ValueError):  # a dropped coroutine is closed in another context
                _running.reset(before)

    def is_calling(self) -> bool:
        """Whether the caller is this work, and so must not wait for it."""
        return self in running_work() and not self.over.is_set()

    def can_be_awaited(self) -> bool:
        """Whether the caller may wait for `over`. The work itself may not, nor may some finalizers."""
        return self.over.is_set() or (not self.is_calling() and self._others_can_run())

    def _others_can_run(self) -> bool:
        return can_wait([self.lock._session]) and self._thread.ident != threading.get_ident()

    def tell(self) -> None:
        """Tell the work to stop. This does not block."""
        if not self.told.is_set():
            self.told.set()
        self._news.set()

    def stop_within(self, grace: float) -> None:
        """Tell the work to stop, and make its handle invalid if it has not returned after `grace` seconds."""
        self.dismissed = self.dismissed or not self.is_calling()
        self._grace_ends = min(self._grace_ends, time.monotonic() + grace)
        self.tell()

    def patience(self) -> float | None:
        """Return how long to wait for `over` after stop_within. The thread that sets it may be late."""
        return time_limit(max(self._grace_ends - time.monotonic(), 0) + 1)

    def end_grace(self) -> None:
        """Make the handle invalid, and keep the lock. Call this after a wait for `over`, which can fail."""
        if self.over.is_set() or self.lock._forked():
            return
        with self.lock._session.mutex:
            kept = not self._returned and self.lock._session.core.locking.keep(self.lock._hold)
        if kept:
            log_later(WARNING, OUTLASTS_GRACE, self.lock.name)
        self.over.set()

    def _supervise(self) -> None:
        try:
            self._keep_times()
        finally:
            self.over.set()  # even if this thread fails, close must not wait for ever

    def _keep_times(self) -> None:
        name, overdue_at = self.lock.name, math.inf
        said_revoked = said_overdue = False
        while True:
            self._news.clear()
            now, returned = time.monotonic(), self._returned
            if self.lock.revoked.is_set() and not said_revoked:
                said_revoked = True
                log_later(WARNING, "lock %r was %s; its work must stop", name, self.lock._hold.revocation())
            if now >= self._grace_ends:
                self.end_grace()
            if not (self.keeps_lock() or self.freed.is_set() or self.lock._forked()):
                self.freed.set()
            if returned:
                return
            if now >= self._result_overdue_at:
                self._result_overdue_at = math.inf
                log_later(
                    WARNING,
                    "the work under lock %r has returned a result that is still running after %g s; the lock"
                    " stays taken until it ends",
                    name,
                    OVERDUE_AFTER,
                )
            must_stop = self.told.is_set() or self.cancelled()
            overdue_at = min(overdue_at, now + OVERDUE_AFTER) if must_stop else math.inf
            if now >= overdue_at and not said_overdue:
                said_overdue = True
                log_later(
                    WARNING,
                    "the work under lock %r has not returned %g s after it had to stop",
                    name,
                    OVERDUE_AFTER,
                )
            # Nothing announces the cancellation of a task, so look every second.
            times = self._grace_ends, overdue_at, self._result_overdue_at
            self._news.wait(min([1.0, *(at - now for at in times if at > now)]))

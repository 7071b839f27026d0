"""Several locks that are taken together: all or none."""

import contextlib
import random
from collections.abc import Callable, Generator, Iterable
from datetime import timedelta
from types import TracebackType
from typing import TYPE_CHECKING

from raftlock._acquire_trace import AcquireTrace
from raftlock._checks import check_name
from raftlock._errors import HeldError, InvalidError, LostError, QueueFullError, RaftLockError
from raftlock._event import Event
from raftlock._lock import GRACE, BaseHandle, Lock, Steps, enter, refuse_async_with, refuse_decorating
from raftlock._timeouts import is_timeout, time_limit

# lock_all pipelines its try-acquires until the session has this many unanswered requests, then sends them one
# at a time. The value is far below UNANSWERED_MAX, to leave room for concurrent callers.
TRIES_MAX = 64

# The initial limit, in seconds, on how long lock_all keeps its locks while it waits for another.
KEEP_TIME = 0.5


class MultiAcquire:
    """One attempt of lock_all. The Go SDK uses the same algorithm.

    The call waits for one lock, then try-acquires the rest in batches. If a lock is busy, the call keeps only
    the locks that sort before it, and waits in that lock's queue. Queueing prevents starvation, and the
    sorted order prevents deadlock between lock_all callers.

    Other code may take the locks in another order. To break such deadlocks, the call keeps its locks only for
    a limited time while it waits, and doubles that time after each expiry. On expiry the call gives its locks
    back, but stays in the queue.

    After any exception, also Ctrl-C, the caller must call give_back.
    """

    def __init__(
        self,
        names: list[str],
        new_handle: Callable[[str], Lock],
        request: Callable[[Lock, bool], None],
        left: Callable[[], float | None],
        trace: AcquireTrace,
    ) -> None:
        """request(lock, try_) sends an acquire. left returns the seconds left of the timeout."""
        self._names = names
        self._order = sorted(self._names)
        self._new_handle = new_handle
        self._request = request
        self._left = left
        self._trace = trace
        self._held: dict[str, Lock] = {}
        self._pending: dict[str, Lock] = {}  # requested, and the answer was not read yet
        self.last: Lock  # the lock that was requested or awaited last

    def steps(self) -> Steps:
        """Take all locks."""
        name, expired = next(iter(self._order), None), 0
        while name is not None:
            self._give_back(self._order[self._order.index(name) :])
            self._send(name, try_=False)
            keep_time, left = KEEP_TIME * 2**expired * random.uniform(0.5, 1), self._left()
            limited = self._held and (left is None or keep_time < left)
            if limited and not (yield self.last._hold.decided, keep_time):
                self._give_back(list(self._held))
                expired += 1
                if expired > 1:
                    # Take this lock first from now on: competitors seem to, and would otherwise always win.
                    self._order.remove(name)
                    self._order.insert(0, name)
            yield from self._receive(name)
            name = yield from self._try_others()

    def _try_others(self) -> Generator[tuple[Event, float | None], bool, str | None]:
        """Try the locks that are missing. Return the first one that must be waited for, or None."""
        missing = [name for name in self._order if name not in self._held]
        for at, name in enumerate(missing):
            try:
                if name not in self._pending:
                    self._try_together(missing[at : at + TRIES_MAX])
                yield from self._receive(name)
            except HeldError, QueueFullError:
                return name
        return None

    def _try_together(self, names: list[str]) -> None:
        """Pipeline try-acquires (at least one, up to TRIES_MAX), so that they can share a Raft commit."""
        for name in names:
            self._send(name, try_=True)
            requests = self.last._session.core.requests
            if len(requests.unanswered) + len(requests.give_backs) >= TRIES_MAX:
                return

    def _send(self, name: str, *, try_: bool) -> None:
        self.last = self._pending[name] = self._new_handle(name)
        self._request(self.last, try_)

    def _receive(self, name: str) -> Steps:
        """Wait for a lock that was requested, or raise why it was not granted."""
        lock = self.last = self._pending[name]
        yield from lock._granting(self._left())
        self._trace.waited(lock)
        lock._obtained(hand_over=False)
        self._held[name] = lock
        del self._pending[name]

    def all(self, at_most: int) -> list[Lock]:
        """Return all locks, in the order of the names. Raises LostError if one was lost meanwhile.

        hold_at_most (at_most, in nanoseconds) counts from now, so that the wait does not use it up.
        """
        for session in dict.fromkeys(lock._session for lock in self._held.values()):
            holds = [lock._hold for lock in self._held.values() if lock._session is session]
            with session.mutex:  # in one step, so that a close finds all handed over, or none
                for hold in holds:
                    try:
                        session.core.locking.token(hold)
                    except RaftLockError as err:
                        raise LostError(f"lock {hold.name!r} was lost while the others were taken") from err
                for hold in holds:
                    hold.handed_over = True
                    if at_most:
                        session.core.holds.limit(hold, at_most, session.core.clock())
        self._trace.held(self._held.values())
        return [self._held[name] for name in self._names]

    def wait(self, event: Event, seconds: float | None) -> bool:
        """Block on an event that the steps have yielded."""
        return self.last._session.wait(event, seconds)

    def give_back(self) -> list[Lock]:
        """Give all locks back as if they had never been granted, and return their handles.

        This does not wait for the cluster.
        """
        handles = [*self._held.values(), *self._pending.values()]
        self._give_back(self._names)
        if handles:
            self._trace.waited(self.last)
        return handles

    def _give_back(self, names: list[str]) -> None:
        for name in names:
            if name in self._held:
                self._held[name]._undo()
                del self._held[name]
            if name in self._pending:
                self._pending[name]._undo()
                del self._pending[name]


def distinct_names(names: Iterable[str]) -> list[str]:
    """Check the names, and return each one once."""
    if isinstance(names, str):
        raise InvalidError(f"names must be a list of names, got the single name {names!r:.80}")
    if isinstance(names, bytes) or not (isinstance(names, Iterable) or hasattr(names, "__getitem__")):
        raise TypeError(f"names must be a list of names, got {names!r:.80}")
    listed = list(names)
    for name in listed:
        check_name(name, "each of names")
    return list(dict.fromkeys(listed))


def start_releases(locks: Iterable[BaseHandle]) -> None:
    """Send all releases before waiting for any of them."""
    for lock in locks:
        lock.start_release()


class Locks(tuple[Lock, ...]):
    """Handles of several locks. Client.lock_all returns them, in the order in which it got the names.

    You can use them in one with block: leaving the block releases all locks.
    """

    __slots__ = ()

    def valid(self) -> bool:
        """Whether all locks are held now. See Lock.valid."""
        return all(lock.valid() for lock in self)

    def release(self, *, timeout: float | timedelta | None = GRACE) -> None:
        """Release all locks, each as Lock.release does. If there are errors, raise one of them."""
        try:
            time_limit(timeout)
            start_releases(self)
            with contextlib.ExitStack() as stack:
                for lock in self:
                    stack.callback(lock.release, timeout=timeout)
        except BaseException:
            if is_timeout(timeout):
                start_releases(self)  # Ctrl-C may have come before the releases were started
            raise

    def __enter__(self) -> Locks:
        enter(self)
        return self

    if not TYPE_CHECKING:  # as in Lock

        def __call__(self, function):
            refuse_decorating(self)

        async def __aenter__(self):
            refuse_async_with(self)

        __aexit__ = None

    def __exit__(
        self,
        kind: type[BaseException] | None,
        exc: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        """Release all locks, each as Lock.__exit__ does."""
        try:
            start_releases(self)
            stack = contextlib.ExitStack()
            for lock in self:
                stack.push(lock)
            stack.__exit__(kind, exc, trace)
        except BaseException:
            start_releases(self)  # Ctrl-C may have come before the releases were started
            raise

"""Several locks that are taken together: all or none."""

from __future__ import annotations

import contextlib
import random
from collections.abc import Iterable, Iterator
from types import TracebackType
from typing import NamedTuple

from raftlock._clock import SECOND
from raftlock._core.core import REDIAL_MAX, REDIAL_MIN
from raftlock._errors import InvalidError, LostError, RaftLockError
from raftlock._lock import GRACE, Lock
from raftlock._session import Session
from raftlock._trace import Span, finishing

# lock_all sends tries together until the session has this many unanswered requests. Above that, it sends
# one at a time. The value is far below UNANSWERED_MAX, so that many callers do not reach that limit.
TRIES_MAX = 64


class PendingTry(NamedTuple):
    """A lock for which a try was sent, and the span of that request."""

    lock: Lock
    span: Span


class Taking:
    """The locks that a call of Client.lock_all has taken so far, and which ones it requests next.

    The call waits for a lock only while it has none, and then tries the others, many at a time. If one
    of those is held, it gives all of them back, and waits for that one. So nobody waits for a lock while
    it holds another one, and two callers that want the same locks never wait for each other.

    After any exception, also Ctrl-C, the call must give all back.
    """

    def __init__(self, names: Iterable[str]) -> None:
        if isinstance(names, str):
            raise InvalidError("lock_all takes a list of names, and not a text")
        self.locks: dict[str, Lock] = {}
        self.pending: dict[str, PendingTry] = {}  # tries that were sent, and whose answer was not read yet
        self._names = list(dict.fromkeys(names))
        self._order = sorted(self._names)
        self._rounds = 0

    def next(self) -> str | None:
        """Return the name of the lock to get next, or None if all are taken."""
        return self._order[len(self.locks)] if len(self.locks) < len(self._order) else None

    def together(self) -> Iterator[str]:
        """Yield the names of the locks to try now: the next one, and more while their session has room.

        The caller must put each one into pending before it takes the next.
        """
        for name in self._order[len(self.locks) : len(self.locks) + TRIES_MAX]:
            yield name
            requests = self.pending[name].lock._session.core.requests
            if len(requests.unanswered) + len(requests.give_backs) >= TRIES_MAX:
                return

    @contextlib.contextmanager
    def finish_try(self, name: str) -> Iterator[PendingTry]:
        """Wrap the wait for a try: end its span, and record the lock as taken unless the block raises."""
        pending = self.pending[name]
        with finishing(pending.span):
            yield pending
        self.locks[name] = pending.lock
        del self.pending[name]

    def start_again(self, held: str) -> tuple[Session, float]:
        """Give all locks back, because somebody else holds this one. It is requested first from now on.

        Returns how many seconds to pause, and a session whose end ends the pause. Without pauses, two
        callers that each have the lock that the other one tries could give them back and take them
        again in step, for ever.
        """
        session = self.pending[held].lock._session
        self.give_back()
        self._order = [held, *(name for name in self._order if name != held)]
        longest = min(REDIAL_MAX, REDIAL_MIN << min(self._rounds, 5)) if self._rounds else 0
        self._rounds += 1
        return session, random.uniform(0, longest / SECOND)

    def all(self) -> list[Lock]:
        """Return all locks, in the order of the names. Raises LostError if one was lost meanwhile."""
        for name, lock in self.locks.items():
            try:
                _ = lock.token
            except RaftLockError as err:
                raise LostError(f"lock {name!r} was lost while the others were taken") from err
        return [self.locks[name] for name in self._names]

    def give_back(self) -> None:
        """Give all locks back as if they had never been granted. This does not wait for the cluster."""
        for name, lock in list(self.locks.items()):
            lock._undo()
            del self.locks[name]
        for name, pending in list(self.pending.items()):
            pending.lock._undo()
            pending.span.abandon()
            del self.pending[name]


def start_releases(locks: Iterable[Lock]) -> None:
    """Request the releases of several locks at once, so that nobody waits for one after another."""
    for lock in locks:
        lock.start_release()


class Locks(tuple[Lock, ...]):
    """Handles of several locks. Client.lock_all returns them, in the order in which it got the names.

    You can use them in a with block: leaving the block releases all locks.
    """

    __slots__ = ()

    def valid(self) -> bool:
        """Whether all locks are held now. See Lock.valid."""
        return all(lock.valid() for lock in self)

    def release(self, *, timeout: float | None = GRACE) -> None:
        """Release all locks, each as Lock.release does. If there are errors, raise one of them."""
        try:
            start_releases(self)
            with contextlib.ExitStack() as stack:
                for lock in self:
                    stack.callback(lock.release, timeout=timeout)
        except BaseException:
            start_releases(self)  # in case the error came first (Ctrl-C)
            raise

    def __enter__(self) -> Locks:
        for lock in self:
            lock.__enter__()
        return self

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
            start_releases(self)  # in case the error came first (Ctrl-C)
            raise

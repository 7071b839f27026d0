"""How a client ends its sessions, without freeing a lock that is still in use (docs/work.md)."""

import threading
import time
from collections.abc import Callable
from datetime import timedelta
from functools import partial

from raftlock._clock import SECOND
from raftlock._core.records import Hold
from raftlock._core.ttls import NEVER
from raftlock._reentry import Entrant
from raftlock._session import Session
from raftlock._timeouts import end_time, time_limit
from raftlock._work import Work


class Closer:
    """One call of close. Make it in the calling thread or task.

    grace_ends is in nanoseconds of the sessions' clock. blocks: the call blocks the caller's thread.
    """

    def __init__(self, grace_ends: int, timeout: float | timedelta, *, blocks: bool) -> None:
        self._caller = Entrant()
        self._grace_ends = grace_ends
        self._timeout = timeout
        self._blocks = blocks

    def start(self, sessions: list[Session]) -> None:
        """Make all handles invalid, and free the caller's locks. The sessions' threads can do the rest."""
        for session in sessions:
            session.apply(partial(session.core.close_gently, self._is_own, self._grace_ends))

    def finish(self, sessions: list[Session]) -> None:
        """Do what start does. Then wait for the other users until the grace ends, and for the cluster."""
        self.start(sessions)
        for session in sessions:
            for hold in _held(session):
                if hold.dismissed is not None and self._can_wait_for(hold):
                    session.wait(hold.dismissed, self._grace_left(session))
            session.end_grace()
        end, in_use = end_time(self._timeout), [session for session in sessions if _held(session)]
        end_sessions([session for session in sessions if session not in in_use], self._timeout)
        for session in in_use:
            with session.mutex:
                releases = [request.done for request in session.core.requests.unanswered.values()]
                cancels = [cancel.done for cancel in session.core.requests.give_backs.values()]
            for done in (*releases, *cancels):
                session.wait(done, _patience(session, end))

    def finish_after(self, works: list[Work], sessions: list[Session]) -> None:
        """Keep all locks taken while these works keep theirs. Meanwhile no thread keeps the process alive."""

        def finish_if_last() -> None:
            if all(work.freed.is_set() for work in works):
                try:
                    in_background(self.finish, sessions)
                except RuntimeError:  # no thread can start, as at the exit
                    self.finish(sessions)

        for session in sessions:
            with session.mutex:
                session.core.closing.keep_all()
        for work in works:
            work.freed.tell(finish_if_last)

    def _is_own(self, hold: Hold, entry: object) -> bool:
        if (user := _user(hold, entry)) is not None:
            return user.thread is self._caller.thread and not user.excludes(self._caller)
        return any(task is not None and self._caller.is_task(task()) for task in (hold.owner, hold.caller))

    def _can_wait_for(self, hold: Hold) -> bool:
        """Whether the lock's users run meanwhile. The other tasks of a blocked thread do not."""
        users = (_user(hold, entry) for entry in hold.entries)
        return not (self._blocks and any(user and user.is_task_of(self._caller.thread) for user in users))

    def _grace_left(self, session: Session) -> float | None:
        if self._grace_ends >= NEVER:
            return None
        return time_limit(max(0, self._grace_ends - session.core.clock()) / SECOND)


def _user(hold: Hold, entry: object) -> Entrant | None:
    """Return who has entered the handle's with block, or else who has got the handle from Client."""
    user = hold.blocks.get(entry) or hold.entrants.get(entry)
    return user if isinstance(user, Entrant) else None


def _held(session: Session) -> list[Hold]:
    with session.mutex:
        return session.core.closing.held()


def _patience(session: Session, end: float) -> float:
    """Return how many seconds to wait for the cluster. After a TTL, the lease has ended anyway."""
    return max(0.0, min(end - time.monotonic(), session.core.ttls.current / SECOND))


def abandon(sessions: list[Session]) -> None:
    """Give up all locks of these sessions, and leave the rest to their threads."""
    for session in sessions:
        session.abandoned = True
        session.start_close()


def end_sessions(sessions: list[Session], timeout: float | timedelta) -> None:
    """Give up all locks of these sessions, and wait for the cluster."""
    end = end_time(timeout)
    for session in sessions:
        session.start_close()
    for session in sessions:
        session.close(_patience(session, end))


def in_background(close: Callable[..., None], *args: object) -> None:
    """Call close in a new thread."""
    # It is no daemon: with lease_on_exit, an exit that cut it short would leave the locks taken.
    threading.Thread(target=close, args=args, name="raftlock-close", daemon=False).start()

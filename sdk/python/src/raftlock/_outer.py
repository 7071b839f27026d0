"""The locks that a caller holds, through any client, while it waits for another."""

import contextlib
import sys
import threading
from collections.abc import Iterator
from contextvars import ContextVar

from raftlock._clock import Clock
from raftlock._errors import LostError, RaftLockError, also
from raftlock._session import running_sessions
from raftlock._work import running_work

_campaigning: ContextVar[bool] = ContextVar("raftlock campaign", default=False)


@contextlib.contextmanager
def campaigning() -> Iterator[None]:
    """Mark the waits in this block as an election's, which go on whatever other clients have lost."""
    before = _campaigning.set(True)
    try:
        yield
    finally:
        with contextlib.suppress(ValueError):  # a dropped coroutine is closed in another context
            _campaigning.reset(before)


def _current_task() -> object:
    """Return the task that runs now, or None. A program without asyncio must not pay for importing it."""
    try:
        return sys.modules["asyncio"].current_task()
    except KeyError, AttributeError, RuntimeError:  # not imported, being imported, or no event loop
        return None


class OuterLocks:
    """The locks of a waiting thread or task, of that task's thread, and of the job that it belongs to.

    Make it when the wait begins, because nothing remembers a session that has ended.
    """

    def __init__(self, caller: object, clock: Clock) -> None:
        self._callers = caller, _current_task() or caller, threading.current_thread()
        self._works = running_work()
        self._sessions = [] if _campaigning.get() else running_sessions()
        self._began = clock()

    def lost(self) -> str | None:
        """Return the name of one that was lost to an outage or a pause, and is not released yet."""
        jobs = [work.lock._hold.caller for work in self._works if not work.over.is_set()]
        callers = [*self._callers, *(caller() for caller in jobs if caller)]
        for session in self._sessions:
            with session.mutex:
                now = session.core.clock()
                for caller in callers:
                    if name := session.core.holds.lapsed(caller, self._began, now):
                        return name
        return None


def name_lost_lock(err: BaseException, name: str) -> BaseException:
    """Add to a wait's error which lost lock kept it from queueing again, and return it as a LostError."""
    if isinstance(err, RaftLockError) and name not in err._lost_locks:
        err._lost_locks += (name,)
        err._set_detail(f"{err.detail}; lock {name!r} was lost: release it before you wait again")
    return also(LostError, err)

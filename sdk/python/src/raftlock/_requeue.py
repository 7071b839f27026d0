"""Decides whether a lock call queues again after its lease has ended."""

from raftlock._calls import Calls
from raftlock._errors import (
    ExpiredError,
    LostError,
    NotFoundError,
    NotWaitingError,
    SessionEndedError,
    UnavailableError,
    also,
    timed_out,
)
from raftlock._event import Event
from raftlock._lock import Lock, Steps
from raftlock._outer import OuterLocks, name_lost_lock
from raftlock._session import Session
from raftlock._timeouts import ONE_TRY, time_left

# The pause before each repeated request, in seconds.
REQUEUE_PAUSE = 0.05

# An error with one of these as its root cause says that the session, the wait or an unused grant has
# ended. Any other cause is a refusal, a revocation, or a failure of this process.
_LEASE_ENDS = (ExpiredError, LostError, NotFoundError, NotWaitingError, SessionEndedError)


class Requeue:
    """One call of lock, try_lock or lock_all. Its timeout covers all its attempts."""

    def __init__(
        self, client: Calls, sessions: list[Session], limit: float | None, try_: bool, caller: object
    ) -> None:
        self.left = time_left(limit, client._clock)
        self._one_try_left = time_left(ONE_TRY, client._clock)  # even a call with timeout=0 has this time
        self._client = client
        self._try = try_
        self._was_queued = False
        # The caller may hold locks with other TTLs. The client forgets a session once it has ended.
        self._sessions = [s for s in sessions if s.core.requests.refusal is None]
        self._outer = OuterLocks(caller, client._clock)
        self._retried: BaseException | None = None  # what ended the previous attempt

    def should_retry(self, err: BaseException, handles: list[Lock]) -> bool:
        """Whether to try again after an attempt with these handles failed with err.

        If a lost lock prevents that, err gets its name and becomes a LostError.
        """
        cause = err
        while isinstance(cause, _LEASE_ENDS) and cause.__cause__ is not None:
            cause = cause.__cause__
        if not isinstance(cause, _LEASE_ENDS) or self._client._closed:
            return False
        self._was_queued = self._was_queued or any(lock._hold.was_queued for lock in handles)
        allowed = all(map(self._allows, handles))  # first, because a held lock can be lost at any moment
        # If the caller has lost another lock, raise, so that it does not go on without it.
        for session in (*(lock._session for lock in handles), *self._sessions):
            if lost := _just_lost(session):
                name_lost_lock(err, lost)
                return False
        if not allowed and not isinstance(err, LostError):
            also(UnavailableError, err)
        return allowed

    def check_outer_locks(self) -> None:
        """Call this after each wait: an outage can end an attempt first, and another lock a moment later."""
        if self._retried is not None and (lost := self._outer.lost()):
            raise name_lost_lock(self._retried, lost)

    def _allows(self, lock: Lock) -> bool:
        hold = lock._hold
        with lock._session.mutex:
            if hold.stop_at < hold.lease_end:
                return False  # hold_at_most is so short that it would end the next grant too
            if self._try and hold.token:
                return False  # a retry could be refused because of this grant's own minimum time
            if lock._session.core.holds.any_held():
                return False  # it shares the lease that has ended
        return True

    def pause(self, err: BaseException, name: str) -> Steps:
        """Wait until the next attempt, or raise WaitTimeout if there is no time left for one.

        Raises err if the caller has lost an outer lock of another client.
        """
        if lost := self._outer.lost():
            yield Event(), 0  # that lock's async with block cancels the task first, and raises LostError
            raise name_lost_lock(err, lost)
        if self.left() == 0 and self._one_try_left() == 0:
            detail = f"lock {name!r}: the lease ended during the wait"
            late = timed_out(detail, applied="unknown", queued=self._was_queued)
            late.undone = True
            raise late from err
        self._retried = err
        yield Event(), REQUEUE_PAUSE


def _just_lost(session: Session) -> str | None:
    with session.mutex:
        return session.core.holds.just_lost(session.core.clock())

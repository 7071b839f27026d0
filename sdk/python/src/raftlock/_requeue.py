"""Decides whether a lock call queues again after its lease has ended."""

from __future__ import annotations

from raftlock._calls import Calls
from raftlock._errors import (
    ExpiredError,
    LostError,
    NotFoundError,
    NotWaitingError,
    SessionEndedError,
    WaitTimeout,
)
from raftlock._event import Event
from raftlock._lock import Lock, Steps
from raftlock._timeouts import ONE_TRY, time_left

# The pause before each repeated request, in seconds.
REQUEUE_PAUSE = 0.05

# An error with one of these as its root cause says that the session, the wait or an unused grant has
# ended. Any other cause is a refusal, a revocation, or a failure of this process.
_LEASE_ENDS = (ExpiredError, LostError, NotFoundError, NotWaitingError, SessionEndedError)


class Requeue:
    """One call of lock, try_lock or lock_all. Its timeout covers all its attempts."""

    def __init__(self, client: Calls, limit: float | None, try_: bool = False) -> None:
        self.left = time_left(limit, client._clock)
        self._one_try_left = time_left(ONE_TRY, client._clock)  # even a call with timeout=0 has this time
        self._client = client
        self._try = try_

    def follows(self, err: BaseException, handles: list[Lock]) -> bool:
        """Whether another attempt follows the one that had these handles, and ended with err."""
        while isinstance(err, _LEASE_ENDS) and err.__cause__ is not None:
            err = err.__cause__
        return isinstance(err, _LEASE_ENDS) and not self._client._closed and all(map(self._allows, handles))

    def _allows(self, lock: Lock) -> bool:
        hold = lock._hold
        with lock._session.mutex:
            if hold.stop_at < hold.lease_end:
                return False  # hold_at_most is so short that it would end the next grant too
            if self._try and hold.token:
                return False  # the minimum time of its own grant could pass for another holder's
            # The caller may count on such a lock, and must not go on as if it still held it.
            return not lock._session.core.holds.holds_or_just_lost()

    def pause(self, err: BaseException, name: str) -> Steps:
        """Wait until the next attempt, or raise WaitTimeout if there is no time left for one."""
        if self.left() == 0 and self._one_try_left() == 0:
            late = WaitTimeout(f"lock {name!r}: the lease ended during the wait", applied="unknown")
            late.undone = True
            raise late from err
        yield Event(), REQUEUE_PAUSE

"""The time between a client's close and its session's end, in which locks stay taken for their users."""

from collections.abc import Callable

from raftlock._clock import Clock
from raftlock._core.holds import Holds
from raftlock._core.locking import Locking
from raftlock._core.records import KEPT, Hold, State
from raftlock._core.requests import Requests
from raftlock._core.ttls import NEVER
from raftlock._errors import SessionEndedError
from raftlock._event import Event

# Says whether the thread or task that closes the client is the user of a handle: a hold and its entry.
type IsOwn = Callable[[Hold, object], bool]


class Closing:
    """Makes the handles invalid, and goes on renewing each lock until its handles are released."""

    def __init__(self, clock: Clock, requests: Requests, holds: Holds, locking: Locking) -> None:
        self.grace_ends = NEVER  # when end_grace is due
        self._overdue: set[Hold] = set()  # what end_grace has returned
        self._clock = clock
        self._requests = requests
        self._holds = holds
        self._locking = locking

    def held(self) -> list[Hold]:
        """Return the locks that are still taken."""
        self._holds.lose_expired(self._clock())
        return [hold for hold in self._requests.holds.values() if hold.state is State.HELD]

    def keep_all(self) -> None:
        """Keep every lock until begin is called, because managed work may be inside it."""
        self._refuse_callers()
        self.grace_ends = NEVER
        for hold in self.held():
            if hold.on_end is None:  # managed work keeps its own lock
                if KEPT not in hold.entries:
                    hold.entries = (*hold.entries, KEPT)
                _dismiss(hold)

    def begin(self, is_own: IsOwn, grace_ends: int) -> bool:
        """Release the closer's locks, and keep the others. Call it when all managed work has returned.

        If there are no others, do nothing and return False: the session can end in one step.
        """

        def is_over(hold: Hold, entry: object) -> bool:
            managed = hold.on_end is not None and entry not in hold.blocks
            return entry is KEPT or managed or not hold.handed_over or is_own(hold, entry)

        if all(is_over(hold, entry) for hold in self.held() for entry in hold.entries):
            return False
        self._refuse_callers()
        self.grace_ends = grace_ends
        for hold in self.held():
            _dismiss(hold)
            for entry in hold.entries:
                if is_over(hold, entry):
                    self._locking.release(hold, entry=entry)
        return True

    def end_grace(self) -> list[Hold]:
        """Once the grace has ended, release the handles outside with blocks. Return the late locks, once."""
        if self._clock() < self.grace_ends:
            return []
        overdue = [hold for hold in self.held() if hold not in self._overdue]
        for hold in self.held():
            for entry in hold.entries:
                if entry not in hold.blocks:
                    self._locking.release(hold, entry=entry)
        self._overdue.update(overdue)
        self.grace_ends = NEVER
        return overdue

    def is_over(self) -> bool:
        """Whether the session can end: no lock is taken, and no release is worth waiting for."""
        now = self._clock()
        return self._locking.closed and all(now >= hold.lease_end for hold in self._requests.holds.values())

    def _refuse_callers(self) -> None:
        self._locking.closed = True
        self._locking.end_waits()
        for hold in self.held():
            if not hold.handed_over:
                self._holds.lose_and_give_back(hold, SessionEndedError("closed"))


def _dismiss(hold: Hold) -> None:
    hold.dismissed, hold.handle = hold.dismissed or Event(), None
    hold.lost.set()

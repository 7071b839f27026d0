"""The logic of ask_release_within, for Client and AsyncClient."""

import time
from collections import Counter
from datetime import timedelta

from raftlock._checks import check_ask
from raftlock._clock import to_seconds
from raftlock._errors import InvalidError, timed_out
from raftlock._watch import Change


class ReleaseTracker:
    """Tracks whether the holders that we asked have released the lock. Feed it the changes of a watch."""

    def __init__(self, lock: str, within: float | timedelta, why: str = "") -> None:
        check_ask(lock, why)
        self.seconds = to_seconds("within", within)
        if not self.seconds > 0:  # also refuses NaN
            raise InvalidError(f"within must be positive, got {within!r}")
        self.why = f"{why} (within {self.seconds:g} s)".strip()  # what the holders are told
        self._end = time.monotonic() + self.seconds
        self._lock = lock
        # A Counter, because one session can hold a shared lock several times.
        self._holders: Counter[tuple[object, ...]] = Counter()
        self._asked: set[tuple[object, ...]] | None = None
        self._complete = False  # the watch has listed all current holders

    def must_ask(self, change: Change) -> bool:
        """Process the next change. Return True once, when it is time to ask the holders."""
        if change.what == "missed":
            self._holders.clear()
            self._complete = False
        elif change.what == "current":
            self._complete = True
        elif change.lock == self._lock and change.holder is not None:
            # Do not identify a holder by its token, which an upgrade or downgrade changes.
            by = (change.holder.owner, change.holder.session, change.holder.permit)
            if change.what == "taken":
                self._holders[by] += 1
            elif change.what in ("freed", "kept"):
                self._holders -= Counter([by])  # this drops entries that reach 0
        first = self._complete and self._asked is None
        if first:
            self._asked = set(self._holders)
        elif self._complete and self._asked is not None:
            self._asked &= self._holders.keys()
        return first and bool(self._asked)

    def time_left(self) -> float:
        return self._end - time.monotonic()

    @property
    def released(self) -> bool:
        """Whether all holders from the start of the watch have released the lock."""
        return self._asked is not None and not self._asked

    def result(self) -> bool:
        """Return `released` after the watch has ended. Raises WaitTimeout if the holders were never known."""
        if self._asked is None:
            raise timed_out(f"ask for {self._lock!r}: the agent did not say who holds the lock")
        return self.released

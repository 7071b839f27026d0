"""Whether those who were asked for a lock have given it up: for ask_release_within."""

from __future__ import annotations

from collections import Counter
from datetime import timedelta

from raftlock._clock import to_seconds
from raftlock._errors import InvalidError
from raftlock._watch import Change


class Leaving:
    """Follows the changes of one lock, from the beginning of a watch on."""

    def __init__(self, lock: str) -> None:
        self._lock = lock
        # A session can share the lock several times. So the value says how often.
        self._holders: Counter[tuple[object, ...]] = Counter()
        self._asked: set[tuple[object, ...]] | None = None
        self._complete = False  # all who hold the lock now are known

    def must_ask(self, change: Change) -> bool:
        """Take the next change. Return whether it is time to ask the holders: this is so once."""
        if change.what == "missed":
            self._holders.clear()
            self._complete = False
        elif change.what == "current":
            self._complete = True
        elif change.lock == self._lock and change.holder is not None:
            # Not the token: a conversion changes it.
            by = (change.holder.owner, change.holder.session, change.holder.permit)
            if change.what == "taken":
                self._holders[by] += 1
            elif change.what in ("freed", "kept"):
                self._holders -= Counter([by])  # this drops who does not hold it any more
        first = self._complete and self._asked is None
        if first:
            self._asked = set(self._holders)
        elif self._complete and self._asked is not None:
            self._asked &= self._holders.keys()
        return first and bool(self._asked)

    @property
    def begun(self) -> bool:
        """Whether it is known who held the lock at the beginning."""
        return self._asked is not None

    @property
    def over(self) -> bool:
        """Whether nobody who held the lock at the beginning holds it now."""
        return self._asked is not None and not self._asked


def give_up_time(within: float | timedelta) -> float:
    """Return the time in seconds, or raise InvalidError if it is none."""
    seconds = to_seconds("within", within)
    if not seconds > 0:  # also refuses NaN
        raise InvalidError(f"within must be positive, got {within!r}")
    return seconds


def reason_with_time(why: str, within: float) -> str:
    """What the holder hears, such as "a hotfix (within 300 s)"."""
    return f"{why} (within {within:g} s)".strip()

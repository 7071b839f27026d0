"""The meaning of the timeout parameter of all calls. It is in seconds, as in threading, or a timedelta."""

import threading
import time
from collections.abc import Callable
from datetime import timedelta

from raftlock._clock import SECOND, Clock, to_seconds
from raftlock._errors import InvalidError

# The minimum time, in seconds, that a call waits for a connected agent's first answer. It lets a call with
# timeout=0 still take a free lock.
ONE_TRY = 1.0
# The shortest time, in seconds, after which try_limit ends a try. It covers a failover.
_TRY_LIMIT_MIN = 5.0


def time_limit(timeout: float | timedelta | None) -> float | None:
    """Interpret a timeout as threading's locks do: None and -1 mean no limit.

    Other negative numbers count as 0, because callers get them when they compute the time
    left until a deadline that has passed.
    """
    if timeout is None:
        return None
    limit = to_seconds("timeout", timeout)
    if 0 <= limit <= threading.TIMEOUT_MAX:
        return limit
    if limit == -1 and not isinstance(timeout, timedelta):
        return None
    if limit != limit:
        raise InvalidError("timeout must be a number of seconds, got NaN")
    return 0.0 if limit < 0 else None


def try_limit(timeout: float | timedelta | None, hold_at_least: float | timedelta) -> float | None:
    """Interpret the timeout of a try. With a minimum time, it is at most that time, and None is half of it.

    A try that waited longer for its agent could get the lock after another host's run, and repeat the job.
    """
    limit = time_limit(timeout)
    if not hold_at_least:
        return limit
    least = to_seconds("hold_at_least", hold_at_least)
    return max(least / 2, _TRY_LIMIT_MIN) if limit is None else min(limit, max(least, _TRY_LIMIT_MIN))


def is_timeout(timeout: float | timedelta | None) -> bool:
    """Whether time_limit accepts this value."""
    try:
        time_limit(timeout)
    except TypeError, InvalidError:
        return False
    return True


def time_left(timeout: float | timedelta | None, clock: Clock) -> Callable[[], float | None]:
    """Return a function that says how much of a timeout is left, for a call with several steps."""
    limit = time_limit(timeout)
    return _Countdown(None if limit is None else clock() + round(limit * SECOND), clock)


class _Countdown:
    """Every waiting call has two. As closures, each would be four objects for the garbage collector."""

    def __init__(self, end: int | None, clock: Clock) -> None:
        self._end, self._clock = end, clock

    def __call__(self) -> float | None:
        return None if self._end is None else max(0.0, (self._end - self._clock()) / SECOND)


def end_time(timeout: float | timedelta | None) -> float:
    """Return the time.monotonic() value at which the timeout ends. No limit: 30 years."""
    limit = time_limit(timeout)
    return time.monotonic() + (1e9 if limit is None else limit)

"""The checked options of an acquire: the lock's mode, its hold times, and the rest."""

from dataclasses import dataclass
from datetime import timedelta

from raftlock._checks import check_flags, check_int, check_metadata, check_priority, ttl_nanos
from raftlock._clock import SECOND, to_seconds
from raftlock._core.ttls import NEVER
from raftlock._errors import InvalidError
from raftlock._proto import session_pb2 as pb
from raftlock._timeouts import time_limit

# These are limits of the cluster.
PERMITS_MAX = 4096
HOLD_AT_LEAST_MAX = 366 * 24 * 3600  # seconds


@dataclass(frozen=True)
class Terms:
    """The lock mode and hold times of one acquire."""

    message: pb.Terms | None = None  # for the cluster; None for an ordinary exclusive lock
    at_most: int = 0  # hold_at_most in nanoseconds, which only the client enforces; 0: none


_ORDINARY = Terms()


def make_terms(
    shared: bool,
    permits: int | None,
    hold_at_least: float | timedelta,
    hold_at_most: float | timedelta | None = None,
) -> Terms:
    """Make the terms from the parameters of Client.lock. Raises InvalidError if they are invalid."""
    check_flags(shared=shared)
    if permits is not None:
        permits = check_int("permits", permits, 1, PERMITS_MAX)
        if shared:
            raise InvalidError(f"permits={permits} cannot be combined with shared=True")
    least = minimum_seconds("hold_at_least", hold_at_least)
    if shared and least:
        raise InvalidError(f"hold_at_least={hold_at_least!r} cannot be combined with shared=True")
    at_most = 0 if hold_at_most is None else maximum_nanos("hold_at_most", hold_at_most)
    if not shared and permits is None and not least:
        return Terms(None, at_most) if at_most else _ORDINARY
    mode = pb.MODE_SHARED if shared else pb.MODE_EXCLUSIVE if permits is None else pb.MODE_PERMIT
    message = pb.Terms(mode=mode, permits=permits or 0, least_nanos=round(least * SECOND))
    return Terms(message, at_most)


def minimum_seconds(parameter: str, time: float | timedelta) -> float:
    """Check a minimum time, and return it in seconds."""
    seconds = to_seconds(parameter, time)
    if not 0 <= seconds <= HOLD_AT_LEAST_MAX:  # also refuses NaN
        raise InvalidError(f"{parameter} must be 0 to {HOLD_AT_LEAST_MAX} seconds, got {time!r}")
    return seconds


def maximum_nanos(parameter: str, given: float | timedelta) -> int:
    """Convert a caller's maximum time to nanoseconds. Raises InvalidError if it is out of range."""
    nanos = to_seconds(parameter, given) * SECOND
    if not 1 <= nanos <= NEVER:
        raise InvalidError(f"{parameter} must be positive and finite, got {given!r}")
    return round(nanos)


@dataclass(frozen=True)
class Options:
    """What a call of lock, try_lock or lock_all asks for, after it was checked."""

    ttl: int | None  # in nanoseconds; None: the client's
    limit: float | None  # the timeout in seconds; None: no limit
    priority: int
    metadata: dict[str, str]
    terms: Terms


def make_options(
    ttl: float | timedelta | None,
    timeout: float | timedelta | None,
    priority: int,
    metadata: dict[str, str] | None,
    terms: Terms,
) -> Options:
    """Check the parameters of Client.lock, before anything is opened or sent."""
    nanos = None if ttl is None else ttl_nanos(ttl)
    return Options(nanos, time_limit(timeout), check_priority(priority), check_metadata(metadata), terms)

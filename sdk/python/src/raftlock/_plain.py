"""Locks without a session, for callers that come and go."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from raftlock._clock import SECOND, boottime
from raftlock._core.checks import check_name, check_text
from raftlock._core.ttls import holders_share, ttl_nanos
from raftlock._errors import InvalidError
from raftlock._proto import plain_pb2
from raftlock._proto import session_pb2 as pb


@dataclass(frozen=True)
class PlainLock:
    """A lock that is held without a session. Client.acquire returns it.

    It belongs to an owner, which is only a name: two processes that use the same name share its
    locks. Nobody watches the holder. If it dies or does not renew the lock, the lock is free when
    its TTL ends.
    """

    name: str
    owner: str
    token: int  # the fencing token of the grant
    ttl: float  # seconds
    # The time, in seconds of this host's CLOCK_BOOTTIME, until which the lock is held at most. 0
    # after a release.
    deadline: float
    expires: datetime | None  # the same time for people to read; None after a release
    shared: bool = False  # others can share the lock
    permit: int | None = None  # the number of the permit; None if the lock has no permits

    def valid(self) -> bool:
        """Whether the deadline is still ahead.

        This knows neither a later renewal nor a release by another process with the same owner.
        """
        return boottime() < self.deadline * SECOND


def plain_lock(m: plain_pb2.PlainLock, asked: int, now: int) -> PlainLock:
    """Convert the agent's answer to a request. asked and now are what the clock read before and after it."""
    at, deadline, share = m.expires_unix_nanos, m.deadline_nanos, holders_share(m.ttl_nanos)
    if deadline > now + share:
        # The deadline counts from a time that has passed, so it cannot be that late. This process
        # reads another clock than the agent, as in a time namespace.
        deadline = asked + share
    return PlainLock(
        name=m.lock,
        owner=m.owner,
        token=m.token,
        ttl=m.ttl_nanos / SECOND,
        deadline=deadline / SECOND,
        expires=datetime.fromtimestamp(at / SECOND, UTC) if at else None,
        shared=m.mode == pb.MODE_SHARED,
        permit=m.permit if m.mode == pb.MODE_PERMIT else None,
    )


def check_plain(name: str, owner: str, ttl: float | timedelta | None) -> int | None:
    """Check what a caller gave, and return the TTL in nanoseconds."""
    check_name(name)
    if not check_text("owner", owner):
        raise InvalidError("owner must not be empty")
    return None if ttl is None else ttl_nanos(ttl)

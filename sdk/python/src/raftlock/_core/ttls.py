"""The TTLs that may be in force in a session, and how they limit the deadlines the agent sends.

While a change of the TTL is unanswered, the client cannot know whether the old or the new one
is in force. It then believes only what is safe with either.
"""

from __future__ import annotations

from datetime import timedelta

from raftlock._clock import SECOND, to_seconds
from raftlock._errors import InvalidError

# The cluster's bounds, in nanoseconds. They are checked here too, for two reasons. A
# value far above them does not fit into a request. And the pause between heartbeats
# follows from the TTL that the agent sends, so that must not be too small.
TTL_MIN = SECOND // 5
TTL_MAX = 24 * 3600 * SECOND
NEVER = (1 << 63) - 1  # the latest time that fits into the int64 of an agent


def ttl_nanos(ttl: float | timedelta) -> int:
    """Convert a caller's TTL to nanoseconds. Raises InvalidError if it is out of bounds."""
    nanos = to_seconds("ttl", ttl) * SECOND
    if not TTL_MIN <= nanos <= TTL_MAX:  # also refuses NaN, which is not within any bounds
        raise InvalidError(f"ttl must be {TTL_MIN / SECOND} to {TTL_MAX // SECOND} seconds, got {ttl!r}")
    return round(nanos)


def holders_share(ttl: int) -> int:
    """The part of a TTL for which a holder may rely on its lock: 98 % (design section 5)."""
    return ttl // 100 * 98


class TTLs:
    """The TTLs of one session that may be in force, in nanoseconds; 0 means that there is none.

    current: the last TTL that the agent confirmed.
    requested: the new TTL of a change that is not answered yet.
    doubt_low, doubt_high: the least and the greatest TTL of earlier changes whose outcome
    is unknown.
    """

    def __init__(self, current: int) -> None:
        self.current = current
        self.requested = 0
        self.doubt_low = 0
        self.doubt_high = 0
        # A deadline that is safe whichever TTL is in force: the time of the request plus
        # the holder's share of the requested TTL. It is safe because the leader counts
        # from the time at which it applied the change, which is later.
        self.safe = 0

    def low(self) -> int:
        """The least TTL that may be in force."""
        return min(t for t in (self.current, self.requested, self.doubt_low) if t)

    def high(self) -> int:
        """The greatest TTL from which the agent may have computed a deadline.

        This leaves out `requested`: a larger TTL is not used before its change is answered.
        """
        return max(self.current, self.doubt_high)

    def confirm(self, ttl: int) -> None:
        """Note the TTL that the agent says is in force. This ends all doubt about earlier changes."""
        if ttl:
            self.current = min(max(ttl, TTL_MIN), NEVER)
        self.doubt_low = self.doubt_high = 0

    def request(self, ttl: int, now: int) -> None:
        """Note that a change to this TTL is being requested now."""
        self.requested = ttl
        safe = now + holders_share(ttl)
        if not self.doubt_low or safe < self.safe:
            self.safe = safe

    def doubt(self) -> None:
        """Note that the requested change was answered, but its outcome is unknown."""
        self.doubt_high = max(self.doubt_high, self.requested)
        if not self.doubt_low or self.requested < self.doubt_low:
            self.doubt_low = self.requested

    def believed(self, deadline: int) -> int:
        """Return the deadline to believe when the agent has sent this one.

        While a change to a smaller TTL is unanswered, the agent may still send deadlines
        computed from the larger one, which are later than what the leader promises. So this
        subtracts the most by which the deadline can be too late, but does not go below `safe`.

        Example: the TTL is 10 s and a change to 4 s is under way. The excess is 98 % of 6 s,
        so the client believes the agent's deadline less 5.88 s.
        """
        deadline = min(deadline, NEVER)
        excess = holders_share(self.high() - self.low())
        if excess <= 0:
            return deadline
        return max(deadline - excess, min(deadline, self.safe))

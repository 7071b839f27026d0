"""The TTLs that may be in force in a session, and how they limit the deadlines the agent sends.

While a change of the TTL is unanswered, the client cannot know whether the old or the new one
is in force. It then uses deadlines that are safe with either.
"""

from raftlock._clock import SECOND

# The cluster's limits, in nanoseconds. The client checks them too: a huge TTL does not fit into a
# request, and a tiny one from the agent would cause a flood of heartbeats.
TTL_MIN = SECOND // 5
TTL_MAX = 24 * 3600 * SECOND
NEVER = (1 << 63) - 1  # the largest int64; as a deadline, it means no limit


def holders_share(ttl: int) -> int:
    """The part of a TTL for which a holder may rely on its lock: 98 % (design section 5)."""
    return ttl // 100 * 98


def plain_deadline(deadline: int, ttl: int, began: int, asked: int, now: int) -> int:
    """Return the holder deadline of a lock without a session.

    deadline and ttl are from the agent's answer. began, asked and now are the times of the call, of its last
    request, and of the answer.
    """
    share = holders_share(ttl)
    # The agent counts from a time within the call. Any other deadline means that its clock differs (time
    # namespace), so count on ours.
    if 0 < deadline < began + share:
        return began + share
    return deadline if deadline <= now + share else asked + share


class TTLs:
    """The TTLs of one session that may be in force, in nanoseconds; 0 means that there is none.

    current: the last TTL that the agent confirmed.
    requested: the new TTL of a change that is not answered yet.
    unknown_low, unknown_high: the smallest and largest TTL of earlier changes whose outcome
    is unknown.
    """

    def __init__(self, current: int) -> None:
        self.current = current
        self.requested = 0
        self.unknown_low = 0
        self.unknown_high = 0
        # A lower bound on the deadline under either TTL: the request's time plus 98 % of the requested TTL.
        # The leader starts counting later, when it applies the change.
        self.safe = 0

    def low(self) -> int:
        """The smallest TTL that may be in force."""
        return min(self.current, self.requested or NEVER, self.unknown_low or NEVER)

    def high(self) -> int:
        """The largest TTL from which the agent may have computed a deadline.

        This leaves out `requested`: a larger TTL is not used before its change is answered.
        """
        return max(self.current, self.unknown_high)

    def confirm(self, ttl: int) -> None:
        """Record the TTL that the agent says is in force. Earlier changes no longer matter."""
        if ttl:
            self.current = min(max(ttl, TTL_MIN), NEVER)
        self.unknown_low = self.unknown_high = 0

    def attached(self, ttl: int) -> None:
        """Record the TTL in the answer to Open or Resume.

        While a change is unanswered, the agent names the smallest TTL that may be in force, and goes back
        to a larger one if the change is refused. So such an answer rules out no larger TTL.
        """
        if self.requested:
            self.current = max(self.current, min(ttl, NEVER))
        else:
            self.confirm(ttl)

    def request(self, ttl: int, now: int) -> None:
        """Note that a change to this TTL is being requested now."""
        self.requested = ttl
        safe = now + holders_share(ttl)
        if not self.unknown_low or safe < self.safe:
            self.safe = safe

    def note_unknown_outcome(self) -> None:
        """Note that the requested change was answered, but its outcome is unknown."""
        self.unknown_high = max(self.unknown_high, self.requested)
        if not self.unknown_low or self.requested < self.unknown_low:
            self.unknown_low = self.requested

    def safe_deadline(self, deadline: int) -> int:
        """Return the holder deadline to use, given the one that the agent sent.

        While a change to a smaller TTL is unanswered, the agent may still send deadlines
        computed from the larger one, which can outlast the real lease. This method subtracts the largest
        possible excess, but does not go below `safe`.

        Example: the TTL is 10 s and a change to 4 s is under way. The excess is 98 % of 6 s,
        so the client uses the agent's deadline minus 5.88 s.
        """
        deadline = min(deadline, NEVER)
        excess = holders_share(self.high() - self.low())
        if excess <= 0:
            return deadline
        return max(deadline - excess, min(deadline, self.safe))

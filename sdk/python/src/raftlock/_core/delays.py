"""The times from which a trace explains a slow acquire. No decision depends on them."""

from collections import deque
from collections.abc import Iterator

from raftlock._clock import SECOND
from raftlock._core.ttls import NEVER

# The causes of a delay. They are also the names of its spans, as in the agent and the Go SDK.
NO_AGENT = "no agent"
OPEN_SESSION = "open session"
NO_LEADER = "no leader"
BACKLOG = "backlog"
WAIT = "wait"

DELAY_MIN = SECOND // 100  # a shorter delay gets no span
CHANGES_MAX = 256


class Outages:
    """When and why a session could not reach the cluster. The cause "" means that it could."""

    def __init__(self) -> None:
        self._changes = deque([(0, OPEN_SESSION)], CHANGES_MAX)

    def enter(self, cause: str, now: int) -> None:
        """Note the cause from now on. A failed attempt to connect does not split an outage in two."""
        changes = self._changes
        if cause == changes[-1][1]:
            return
        if len(changes) > 1 and cause == changes[-2][1] and now - changes[-1][0] < DELAY_MIN:
            changes.pop()
        else:
            changes.append((now, cause))

    def between(self, start: int, end: int) -> Iterator[tuple[str, int, int]]:
        """Split a period by cause, and yield each cause with its start and end. This needs no mutex."""
        changes = self._changes.copy()
        for (since, cause), (until, _) in zip([(0, ""), *changes], [*changes, (NEVER, "")], strict=True):
            if max(start, since) < min(end, until):
                yield cause, max(start, since), min(end, until)


class Progress:
    """When a traced acquire reached each of its stages."""

    def __init__(self, now: int) -> None:
        self.requested = now
        self.sent = self.queued = self.ended = NEVER
        self.stream = 0  # the number of the stream on which it was first sent
        self.ahead = 0  # how many of the session's other requests were in flight then

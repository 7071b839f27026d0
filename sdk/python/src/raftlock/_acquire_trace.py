"""The trace of a call that takes locks: a span for each lock, with children that explain its delays.

The children are made when the call ends, on the caller's thread. They add what the agent's spans lack.
"""

import contextlib
import time
from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from raftlock._clock import Clock
from raftlock._core.delays import BACKLOG, DELAY_MIN, WAIT, Progress
from raftlock._core.stream import Phase
from raftlock._errors import RaftLockError
from raftlock._lock import Lock
from raftlock._trace import ACQUIRE, NO_SPAN, Span, start_span

DELAYS_MAX = 256  # a call keeps only its latest delays
# lock_all repeats each lock's delays below the spans of its other locks, but in at most this many children:
# it makes them while it holds the locks, and an exporter queues only 2,048 spans by default.
COPIES_MAX = 512
# Behind this many requests of its session, an acquire counts as backlog until it is answered: its answer
# waits in the socket behind theirs, which the agent cannot see.
BACKLOG_AHEAD_MIN = 64


class AcquireTrace:
    """Lasts for all attempts of a call, until held or failed. This base class is for untraced calls."""

    def requesting(self, lock: Lock) -> Span:
        """Return the span of a lock that is about to be requested."""
        return NO_SPAN

    def current(self, name: str) -> contextlib.AbstractContextManager[object]:
        """Make a lock's span the current one within a with block."""
        return NO_SPAN.current()

    def waited(self, lock: Lock) -> None:
        """Note that the call has stopped waiting for this lock."""

    def held(self, locks: Iterable[Lock]) -> None:
        """End the trace of a call that returns these locks."""

    def failed(self, err: BaseException) -> None:
        """End the trace of a call that raises err."""


_UNTRACED = AcquireTrace()


def start_acquire(names: Sequence[str], try_: bool, clock: Clock) -> AcquireTrace:
    """Start the trace of a call."""
    first = start_span(ACQUIRE) if names else NO_SPAN
    return _UNTRACED if first is NO_SPAN else _Traced(first, names, try_, clock)


class _Delay(NamedTuple):
    cause: str
    start: int
    end: int
    lock: str
    agent_has_span: bool = False  # below the span of that lock, but not below the call's others


class _Traced(AcquireTrace):
    def __init__(self, first: Span, names: Sequence[str], try_: bool, clock: Clock) -> None:
        self._clock = clock
        began, self._explained_until = time.time_ns(), clock()
        self._to_wall_time = began - self._explained_until
        self._spans = {names[0]: first} | {name: start_span(ACQUIRE, began) for name in names[1:]}
        for name, span in self._spans.items():
            span.set(lock=name, try_=try_)
        self._sampled = any(span.is_recording() for span in self._spans.values())
        self._delays: deque[_Delay] = deque(maxlen=DELAYS_MAX)
        self._last: Lock | None = None

    def requesting(self, lock: Lock) -> Span:
        if self._sampled:
            lock._hold.progress = Progress(self._clock())
        return self._spans[lock.name]

    def current(self, name: str) -> contextlib.AbstractContextManager[object]:
        return self._spans[name].current()

    def waited(self, lock: Lock) -> None:
        progress = lock._hold.progress
        if progress is None:
            return
        since, now = self._explained_until, self._clock()
        self._explained_until, self._last = now, lock
        progress.ended = min(progress.ended, now)
        if now - since >= DELAY_MIN:
            self._delays.extend(
                d for d in _delays(lock, progress, since, now) if d.end - d.start >= DELAY_MIN
            )

    def held(self, locks: Iterable[Lock]) -> None:
        for lock in locks:
            self._spans[lock.name].set(outcome="held", token=lock._hold.token)
        self._end()

    def failed(self, err: BaseException) -> None:
        if self._last is not None:
            self.waited(self._last)  # an outage also delays the cancellation
        for span in self._spans.values():
            if isinstance(err, RaftLockError):
                span.failed(err)
            else:
                span.set(outcome="cancelled")
        self._end()

    def _end(self) -> None:
        now, shift = self._clock(), self._to_wall_time
        copies_left = COPIES_MAX
        for name, span in list(self._spans.items()):
            if span.is_recording():
                copies_left -= len(self._delays)
                for delay in self._delays:
                    wanted = not delay.agent_has_span if delay.lock == name else copies_left >= 0
                    if wanted:
                        span.add_child(delay.cause, delay.start + shift, delay.end + shift, delay.lock)
            del self._spans[name]  # after Ctrl-C, failed ends the others
            span.end(now + shift)


def _delays(lock: Lock, progress: Progress, since: int, now: int) -> Iterator[_Delay]:
    """Yield what has delayed one request. A stage outside the period has a negative length."""
    agent_has_spans = _agent_has_spans(lock, progress)
    sent, ended = min(progress.sent, progress.ended), progress.ended
    backlog_end = min(progress.queued, ended) if progress.ahead >= BACKLOG_AHEAD_MIN else sent
    for cause, start, end in lock._session.core.stream.outages.between(since, now):
        if cause:
            at_agent = sent - DELAY_MIN < start and end < ended + DELAY_MIN
            yield _Delay(cause, start, end, lock.name, agent_has_spans and at_agent)
        else:
            yield _Delay(BACKLOG, max(start, progress.requested), min(end, backlog_end), lock.name)
            yield _Delay(WAIT, max(start, progress.queued), min(end, ended), lock.name, agent_has_spans)


def _agent_has_spans(lock: Lock, progress: Progress) -> bool:
    """Whether the agent's spans cover a request from its sending to its end.

    A killed agent loses its open spans, and a restarted one makes none for a wait that kept its place. If the
    lease has ended, the agent's spans may have ended long before this process heard of it.
    """
    core, hold = lock._session.core, lock._hold
    lease_ended = core.err is not None or hold.gone or (hold.token and hold.err is not None)
    return core.stream.number == progress.stream and core.stream.phase is not Phase.DOWN and not lease_ended

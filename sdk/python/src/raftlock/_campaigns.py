"""What the loops of Election.run and AsyncElection.run share: which errors end them, and their warnings."""

import contextlib
import time
from collections.abc import Iterator

from raftlock._client import Client
from raftlock._errors import (
    ClockError,
    ClosedError,
    DeniedError,
    ForkedError,
    InvalidError,
    LostError,
    RaftLockError,
    ReleasedError,
    timed_out,
)
from raftlock._log import log
from raftlock._work import Work

# If a campaign raises one of these, waiting does not help.
_PERMANENT = (InvalidError, DeniedError, ClockError, ClosedError, ForkedError)
# There is a warning if the work returns within SHORT_TERM seconds, SHORT_TERMS times in a row.
SHORT_TERM = 0.1
SHORT_TERMS = 3


class Campaigns:
    """One call of campaign, or one of run, as a with block around its loop."""

    def __init__(self, client: Client, name: str) -> None:
        self._client = client
        self._name = name
        self._failures: set[type] = set()  # the errors that were logged since the last term
        self._short_terms = 0

    def __enter__(self) -> Campaigns:
        return self

    def __exit__(self, kind: object, err: BaseException | None, trace: object) -> None:
        # run raises the error too, but often in a thread or task that nobody looks at.
        if isinstance(err, Exception) and not (isinstance(err, ClosedError) and self._client._closed):
            log.warning("this process has left the election %r: %s: %s", self._name, type(err).__name__, err)

    def failed(self, err: RaftLockError) -> None:
        """Raise if another campaign would fail too, and otherwise log the error."""
        if isinstance(err, _PERMANENT):
            raise err
        if self._client._closed:
            raise ClosedError() from err
        if type(err) not in self._failures:
            self._failures.add(type(err))
            log.warning("campaign for %r failed, and will be repeated: %s", self._name, err)

    def pause_after(self, refusal: RaftLockError, left: float | None, pause: float) -> float:
        """Return the pause before a campaign asks again, or raise WaitTimeout if no time is left."""
        if left == 0:
            raise timed_out(str(refusal)) from refusal
        self.failed(refusal)
        return min(left or pause, pause)

    @contextlib.contextmanager
    def term(self, work: Work) -> Iterator[None]:
        """Run the block as the work of one term."""
        self._failures.clear()
        try:
            work.start()
            if self._client._closed:  # close may have missed this work
                work.tell()
            began = time.monotonic()
            with work.running():
                yield
            self._count(short=time.monotonic() - began < SHORT_TERM and not work.told.is_set())
        finally:
            work.end()

    def _count(self, short: bool) -> None:
        if self._short_terms < SHORT_TERMS:
            self._short_terms = self._short_terms + 1 if short else 0
            if self._short_terms == SHORT_TERMS:
                log.warning(
                    "the leader's work for %r returns at once, which ends its term; whatever it has started"
                    " runs without the lock, so let it wait until it is told to stop",
                    self._name,
                )


def excused(work: Work, err: Exception) -> bool:
    """Whether the work raised err because its term had ended. If so, log an error that says anything else."""
    term = work.lock
    lost = not term.valid() and term.lost.is_set()
    if isinstance(err, ReleasedError) and work.told.is_set():
        return True
    if not (lost or term.revoked.is_set() or work.dismissed):
        return False
    if not isinstance(err, LostError):
        log.warning("the leader's work failed after its term of %r had ended", term.name, exc_info=err)
    return True

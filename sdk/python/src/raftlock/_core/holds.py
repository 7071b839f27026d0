"""The locks of a session: their holder deadlines, the agent's updates, and how they end."""

from collections.abc import Callable

from raftlock._clock import SECOND
from raftlock._core.granted import Granted
from raftlock._core.lapses import Lapses
from raftlock._core.records import Hold, Renewals, State
from raftlock._core.requests import Requests
from raftlock._core.stream import Stream
from raftlock._core.ttls import NEVER, TTLs
from raftlock._errors import LostError, ReleasedError, error_for, lost_error, maybe_applied
from raftlock._proto import session_pb2 as pb


class Holds:
    """Decides whether each lock is still held. The records themselves are in Requests.holds."""

    def __init__(
        self, requests: Requests, ttls: TTLs, stream: Stream, wake_watcher: Callable[[], None]
    ) -> None:
        # No lock has a later deadline. A resume names it, and a restarted agent releases the locks then.
        self.session_deadline = 0
        self.soonest = NEVER  # no held lock has an earlier deadline than this
        self.next_check = 0  # when the watcher thread next checks the deadlines
        self.newly_lost: list[Hold] = []  # lost locks that are not logged yet
        self.granted = Granted()
        self.lapses = Lapses()
        # By sequence number, the names of the unreleased locks that were lost since the last renewal.
        self._just_lost: dict[int, str] = {}
        self._seen_expired: list[Hold] = []  # by peek_expired, and not yet marked as lost
        self._stall = self._stall_end = 0  # the length and the end of this process's last stall
        self._renewals = Renewals(0)
        self._requests = requests
        self._ttls = ttls
        self._stream = stream
        self._wake_watcher = wake_watcher  # makes the watcher thread check the deadlines early

    # Deadlines.

    def lose_expired(self, now: int) -> None:
        """Mark every lock whose holder deadline has passed as lost.

        Every method that reads a held lock or moves a deadline must call this first, with a fresh
        reading of the clock. This makes a loss final: a late renewal cannot revive an expired lock.
        """
        while self._seen_expired:
            if (hold := self._seen_expired[0]).state is State.HELD:
                self._expire(hold, now)
            del self._seen_expired[0]
        if now < self.soonest:
            return
        soonest = NEVER
        for hold in self._held():
            deadline = hold.own_deadline
            if hold.renewals is not None and hold.renewals.deadline > deadline:
                deadline = hold.renewals.deadline
            if hold.stop_at < deadline:
                deadline = hold.stop_at
            if now >= deadline:
                self._expire(hold, now)
            elif deadline < soonest:
                soonest = deadline
        # Update soonest last, so that the next call redoes the scan if Ctrl-C interrupts the loop.
        self.soonest = soonest

    def peek_expired(self, hold: Hold, now: int) -> bool:
        """Whether the holder deadline has passed. That is final, even if the caller interrupted a renewal."""
        if now >= hold.deadline and hold not in self._seen_expired:
            self._seen_expired.append(hold)
        return hold in self._seen_expired

    def _expire(self, hold: Hold, now: int) -> None:
        cause = pb.HOLD_END_MAXIMUM_TIME if hold.stop_at < hold.lease_end else pb.HOLD_END_NOT_RENEWED
        self.lose_and_give_back(hold, self._why_expired(hold, now), cause)
        if hold.stop_at < hold.lease_end:
            self.lapses.discard(hold)  # its maximum time has ended, which is no outage

    def _why_expired(self, hold: Hold, now: int) -> LostError:
        if hold.stop_at < hold.lease_end:
            return LostError("its maximum time has ended: it was held for as long as hold_at_most allows")
        if hold.revoked.is_set():
            return lost_error(pb.REASON_REVOKED, hold.revocation())
        stall = self.recent_stall(now)
        if stall:
            return LostError(f"its deadline passed: {stall}")
        return LostError(self._stream.why_expired())

    def recent_stall(self, now: int) -> str:
        """Describe a stall of this process within the last TTL, or return "" if there was none.

        A stall is a deadline check that runs more than TTL/3 late: after that, the agent stops renewing.
        """
        ttl, late = self._ttls.low(), now - self.next_check
        if self.next_check and late > ttl // 3:
            self._stall, self._stall_end = late, now
        if not self._stall or now - self._stall_end > ttl:
            return ""
        return (
            f"this process stalled for at least {self._stall / SECOND:.1f} s, with a TTL of"
            f" {ttl / SECOND:g} s (a call held the GIL, or the process was paused or got no CPU time)"
        )

    def shorten(self, deadline: int) -> None:
        """Cap every deadline at this time."""
        self.session_deadline = min(self.session_deadline, deadline)
        # Cap the shared renewal deadline even if no lock uses it now: the next grant inherits it.
        self._renewals.deadline = min(self._renewals.deadline, deadline)
        for hold in self._held():
            hold.own_deadline = min(hold.own_deadline, deadline)
            if hold.renewals is not None:
                hold.renewals.deadline = min(hold.renewals.deadline, deadline)
        self.soonest = min(self.soonest, deadline)
        self._wake_watcher()

    def renew(self, deadline: int, now: int) -> None:
        """Extend the deadlines of the session and of the locks confirmed on this stream.

        A lock that the agent has not confirmed on this stream keeps its deadline: it may have been
        revoked or lost while there was no stream.
        """
        self.session_deadline = max(self.session_deadline, deadline)
        if deadline > now:
            self._just_lost.clear()
        renewals = self._current_renewals()
        renewals.deadline = max(renewals.deadline, deadline)

    def _current_renewals(self) -> Renewals:
        """Return the current stream's shared renewal deadline, which resets on each reconnect."""
        if self._renewals.stream != self._stream.number:
            self._renewals = Renewals(self._stream.number)
        return self._renewals

    def _held(self) -> list[Hold]:
        return [hold for hold in self._requests.holds.values() if hold.state is State.HELD]

    def just_lost(self, now: int) -> str | None:
        """Return the name of a lock that was lost since the session's last renewal, and is not released."""
        self.lose_expired(now)
        return next(iter(self._just_lost.values()), None)

    def forget_loss(self, hold: Hold) -> None:
        """Note that a lost lock was released, so that its loss ends no wait."""
        self._just_lost.pop(hold.seq, None)
        self.lapses.discard(hold)

    def lapsed(self, caller: object, since: int, now: int) -> str | None:
        """Name a lock that an outage has cost the caller since this time, or since the last renewal."""
        self.lose_expired(now)
        return self.lapses.first_since(caller, min(since, self.session_deadline))

    def any_held(self) -> bool:
        """Whether a caller holds a lock."""
        return any(hold.handed_over for hold in self._held())

    def limit(self, hold: Hold, at_most: int, now: int) -> None:
        """Apply hold_at_most: the lock is lost at_most nanoseconds from now."""
        hold.stop_at = now + at_most
        self._schedule_check(hold.deadline)

    def _schedule_check(self, deadline: int) -> None:
        """Record a new or earlier deadline, and wake the watcher if its next check would be too late."""
        self.soonest = min(self.soonest, deadline)
        if deadline < self.next_check:
            self._wake_watcher()

    # How holds end.

    def end(self, hold: Hold, err: BaseException | None) -> None:
        """End a hold. err says why, or is None if the lock was released."""
        if hold.state is State.OVER:
            return
        hold.stop_renewals()
        if hold.seq:
            self.granted.discard(hold)
        else:
            self._requests.backlog.discard(hold)
        if hold.seq in self._requests.conversions:
            self._requests.end_conversion(hold.seq, err or ReleasedError())
        # The next three lines call no function, so Ctrl-C cannot interrupt them halfway.
        hold.state, hold.err = State.OVER, err
        if hold.seq in self._requests.holds:
            del self._requests.holds[hold.seq]
        hold.decided.set()
        if hold.dismissed is not None:
            hold.dismissed.set()
        on_end, hold.on_end, hold.handle = hold.on_end, None, None
        if on_end is not None:
            on_end()

    def lose(self, hold: Hold, err: BaseException) -> None:
        """End a hold in any state, because the lock or the session was lost. err says why."""
        if hold.state is not State.HELD:
            self.end(hold, err)
        elif not hold.handed_over:
            self.end(hold, maybe_applied(err))  # granted and lost before the caller got the handle
        else:
            self._just_lost[hold.seq] = hold.name
            if not _is_revoked(hold):
                self.lapses.add(hold)
            self.end(hold, err)
            hold.lost.set()
            self.newly_lost.append(hold)
            self._wake_watcher()

    def lose_and_give_back(self, hold: Hold, err: BaseException, cause: pb.HoldEnd | None = None) -> None:
        """Mark a hold as lost locally, and release it in the cluster, which may still record it.

        If the caller never got the handle, no work has begun: cancel the acquire instead, so that
        hold_at_least does not keep the lock taken.
        """
        self._requests.give_back(hold.seq, token=hold.token if hold.handed_over else 0, cause=cause)
        self.lose(hold, err)

    def cancel_unused(self) -> None:
        """Cancel each hold_at_least acquire whose handle was not yet returned to the caller."""
        for hold in list(self._requests.holds.values()):
            if hold.has_minimum_time and not hold.handed_over and hold.seq not in self._requests.give_backs:
                self._requests.give_back(hold.seq, unanswered=hold.seq in self._requests.unanswered)

    def lose_all(self, err: BaseException) -> None:
        """Lose every held lock, and fail every wait and every request, because the session ends.

        Requests that were already sent get applied="unknown": they may have had their effect
        before the session ended.
        """
        for hold in self._requests.backlog:
            self.end(hold, err)
        for hold in list(self._requests.holds.values()):
            if hold.state is State.HELD:
                lost = LostError(f"its session ended ({err})")
                lost.__cause__ = err
                self.lose(hold, lost)
            else:
                request = self._requests.unanswered.get(hold.seq)
                self.lose(hold, err if request is not None and not request.stream else maybe_applied(err))
        for request in list(self._requests.unanswered.values()):
            self._requests.drop(request, maybe_applied(err) if request.stream else err)

    # Updates from the agent.

    def update(self, standing: pb.Standing, now: int) -> None:
        """Handle the state of one acquire. The agent may send the same state twice."""
        seq, state = standing.seq, standing.state
        if seq in self._requests.give_backs:
            # A release or cancel is pending for this acquire, so only STATE_GONE matters.
            if state == pb.Standing.STATE_GONE:
                self._requests.given_back(seq)
            return
        hold = self._requests.holds.get(seq)
        if hold is None:
            # A closing session has dropped its locks. Cancelling those would end their minimum times.
            ours = seq <= self._requests.last_seq and self._requests.refusal is None
            if ours and state in (pb.Standing.STATE_WAITING, pb.Standing.STATE_HELD):
                # No handle refers to this lock or wait any more, so cancel it.
                self._requests.give_back(seq)
        elif state == pb.Standing.STATE_WAITING:
            if hold.state is State.ASKED:
                hold.state, hold.was_queued = State.WAITING, True
                if hold.progress is not None:
                    hold.progress.queued = now
                self._acquire_answered(hold)
        elif state == pb.Standing.STATE_HELD:
            self._is_held(hold, standing, now)
        elif state == pb.Standing.STATE_GONE:
            self._is_gone(hold, standing)

    def _acquire_answered(self, hold: Hold, err: BaseException | None = None) -> None:
        request = self._requests.unanswered.get(hold.seq)
        if request is not None:
            self._requests.answered(request, err)

    def _is_held(self, hold: Hold, standing: pb.Standing, now: int) -> None:
        """Handle a grant, or an update of a lock that is held already.

        Use the lock's own deadline from the message, not the session's. An update never shortens the
        deadline, unless the lock is revoked.
        """
        deadline = self._ttls.safe_deadline(standing.deadline_nanos)
        self.session_deadline = max(self.session_deadline, deadline)
        _note_terms(hold, standing)
        if hold.state in (State.ASKED, State.WAITING):
            self._granted(hold, standing.token, deadline, now)
        elif hold.state is State.HELD:
            # A different token means the lock was lost, unless a pending conversion explains it.
            if standing.token != hold.token and hold.seq not in self._requests.conversions:
                self._requests.give_back(hold.seq)
                self.lose(
                    hold,
                    lost_error(
                        pb.REASON_STALE_TOKEN,
                        f"the agent reported token {standing.token}, expected {hold.token}",
                    ),
                )
                return
            hold.stop_renewals()
            if not standing.revoked and not hold.revoked.is_set():
                hold.own_deadline = max(hold.own_deadline, deadline)
        if hold.state is not State.HELD:
            return
        if standing.revoked:
            if deadline:
                hold.own_deadline = min(hold.own_deadline, deadline)
            hold.revoked.set()
            self._schedule_check(hold.own_deadline)
        elif not hold.revoked.is_set():
            hold.renewals = self._current_renewals()

    def _granted(self, hold: Hold, token: int, deadline: int, now: int) -> None:
        self._acquire_answered(hold)
        hold.state, hold.token, hold.own_deadline = State.HELD, token, deadline
        self.granted.add(hold)
        if hold.progress is not None:
            hold.progress.ended = now
        if hold.at_most:
            hold.stop_at = now + hold.at_most
        # If the grant arrives after its own deadline, lose_expired gives the lock back, and the caller
        # never gets the handle.
        self._schedule_check(hold.deadline)
        self.lose_expired(now)
        hold.decided.set()

    def _is_gone(self, hold: Hold, standing: pb.Standing) -> None:
        """Handle an acquire that no longer holds the lock or waits for it."""
        hold.gone = standing.reason or pb.REASON_LOST
        if standing.by:
            hold.wanted = (standing.by, standing.why)
        if hold.state in (State.ASKED, State.WAITING):
            # The outcome is unknown: the lock may have been granted and lost before we heard of it.
            err = error_for(hold.gone, applied="unknown")
            self._acquire_answered(hold, err)
            self.end(hold, err)
        elif hold.state is State.HELD:
            self.lose(hold, lost_error(hold.gone, hold.revocation() if _is_revoked(hold) else ""))

    def missing(self, seq: int) -> None:
        """End and release a hold that the reconcile showed to be unknown to the cluster."""
        hold = self._requests.holds.get(seq)
        if hold is None:
            return
        if hold.state is State.WAITING:
            self._requests.give_back(seq)
            self.end(hold, error_for(pb.REASON_NOT_WAITING, "the request is no longer in the lock's queue"))
        elif hold.state is State.HELD:
            why = LostError("the cluster no longer lists this session as a holder")
            why.__cause__ = error_for(pb.REASON_NOT_HELD)
            self.lose_and_give_back(hold, why)


def _is_revoked(hold: Hold) -> bool:
    return hold.revoked.is_set() or hold.gone == pb.REASON_REVOKED


def _note_terms(hold: Hold, standing: pb.Standing) -> None:
    """Record the lock's mode and permit, and who asked for its release or revoked it."""
    hold.shared = standing.mode == pb.MODE_SHARED
    hold.permit = standing.permit if standing.mode == pb.MODE_PERMIT else None
    if standing.asked or standing.revoked:
        hold.wanted = (standing.by, standing.why)
    if standing.asked and not hold.asked.is_set():
        hold.asked.set()

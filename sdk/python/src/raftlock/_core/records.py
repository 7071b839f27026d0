"""The records that a session keeps of its locks and its requests."""

import enum
from collections.abc import Callable

from raftlock._core.delays import Progress
from raftlock._core.ttls import NEVER
from raftlock._event import Event
from raftlock._proto import session_pb2 as pb

# The entry that keeps a lock taken after its handles have become invalid. See Locking.keep and Closing.
KEPT = sentinel("KEPT")


class State(enum.Enum):
    """The state of an acquire and of the lock that it got."""

    ASKED = "asked"  # no answer yet
    WAITING = "waiting"  # in the queue
    HELD = "held"  # granted
    RELEASING = "releasing"  # the release is requested but not answered
    OVER = "over"  # released, lost, failed or cancelled; this state is final


class Renewals:
    """The lease renewals of one stream, shared by all holds that the agent has confirmed on it."""

    def __init__(self, stream: int) -> None:
        self.stream = stream  # the number of the stream
        self.deadline = 0  # the latest holder deadline from a Lease message


class Hold:
    """One acquire, and the lock that it gets. Each raftlock.Lock has one."""

    def __init__(self, name: str, client: object = None) -> None:
        self.name = name  # the lock's name
        # Keeps the client, and so its session, from being garbage-collected while the lock is held.
        self.client = client
        self.decided = Event()  # the lock was granted, or the acquire failed
        # Set after the first attempt: the acquire got an answer, or the agent or cluster is unavailable.
        self.tried = Event()
        self.lost = Event()
        self.revoked = Event()  # once set, renewals no longer extend the deadline
        self.asked = Event()  # somebody asked the holder to release the lock

        self.state = State.ASKED
        self.seq = 0  # the sequence number of the acquire; 0 until it is requested
        self.token = 0
        self.was_queued = False  # it has waited for another holder
        self.behind = ""  # the holder when the wait began, if the agent has named it
        self.terms: pb.Terms | None = None  # as requested
        self.progress: Progress | None = None  # None unless the call is traced
        self.own_deadline = 0  # the holder deadline without renewals and stop_at, in nanoseconds
        self.renewals: Renewals | None = None  # None while renewals do not extend this hold
        self.at_most = 0  # hold_at_most in nanoseconds; 0: no limit
        self.stop_at = NEVER  # when hold_at_most ends
        self.gone: int = (
            pb.REASON_UNSPECIFIED
        )  # why the cluster ended the hold, if the agent has reported that
        self.shared = False  # others can share the lock
        self.permit: int | None = None  # the number of the permit, if the lock has permits
        self.has_minimum_time = False  # hold_at_least was given, so the lock may outlast its release
        self.handed_over = False  # the caller has got the handle, so it may have begun its work
        self.blocking = False  # a call that waits for this hold was logged
        self.wanted: tuple[str, str] | None = None  # who asked for the lock or revoked it last, and why

        # One entry per unreleased handle: None for the first handle, and a unique object for each re-entry.
        self.entries: tuple[object, ...] = (None,)
        self.blocks: dict[object, object] = {}  # entry -> the Entrant whose with block is using that handle
        # None unless close has made the handles invalid. It is set when the lock is released or ends.
        self.dismissed: Event | None = None
        # A weak reference to the thread or task that took the lock, and may enter it again.
        self.owner: Callable[[], object] | None = None
        self.entrants: dict[object, object] = {}  # entry -> the Entrant that got that handle from Client
        self.owner_id = 0  # see Granted
        # The same for the one that asked for it. They differ if the call ran as a task, as in gather.
        self.caller: Callable[[], object] | None = None

        # Called when the lock is released or lost. It must not block, and may be called twice.
        self.on_end: Callable[[], None] | None = None
        self.handle: object = None  # a weak reference that notices if the first handle is dropped

        self.release: Request | None = None
        self.err: BaseException | None = None  # why the hold or its handles ended; None after a release

    @property
    def lease_end(self) -> int:
        """When the lease ends if it is not renewed again, in nanoseconds of the session's clock."""
        return self.own_deadline if self.renewals is None else max(self.own_deadline, self.renewals.deadline)

    @property
    def deadline(self) -> int:
        """The holder deadline: the end of the lease, or of hold_at_most if that is earlier."""
        return min(self.lease_end, self.stop_at)

    def is_held_by(self, entry: object) -> bool:
        """Whether the handle with this entry is valid, provided that the deadline has not passed."""
        return self.state is State.HELD and entry in self.entries and self.dismissed is None

    def revocation(self) -> str:
        """Describe who revoked the lock and why, if the agent reported that."""
        by, why = self.wanted or ("", "")
        return f"revoked by {by or 'an administrator'}" + (f": {why}" if why else "")

    def stop_renewals(self) -> None:
        """Freeze the lease's end, so that later renewals do not extend it."""
        self.own_deadline = self.lease_end
        self.renewals = None


class Request:
    """One request with a sequence number, from its creation to its answer.

    Until it is answered, it is sent again on every new stream.
    """

    def __init__(self, seq: int, message: pb.SessionRequest, hold: Hold | None) -> None:
        self.seq = seq
        self.message = message  # immutable, so that every resend is identical
        self.hold = hold  # None unless this is an acquire or a release
        self.is_acquire = message.HasField("acquire") or message.HasField("take")
        self.stream = 0  # the number of the last stream it was sent on; 0 if never sent
        self.done = Event()  # set when the request has ended, after err is assigned
        self.err: BaseException | None = None


class Conversion:
    """A change of how a lock is held, or of its metadata. It is sent on every new stream until answered."""

    def __init__(self, message: pb.SessionRequest, number: int) -> None:
        self.message = message
        self.number = number  # echoed by the agent, to match its answer to this change
        self.stream = 0  # the number of the last stream it was sent on; 0 if never sent
        self.done = Event()  # set when the change has ended, after err is assigned
        self.err: BaseException | None = None


class GiveBack:
    """A background release or cancel of a lock or wait that no caller wants any more.

    For example, the caller timed out while its acquire was in flight. The message is resent on every new
    stream, until the agent confirms that the lock or wait is gone.
    """

    def __init__(
        self,
        seq: int,
        token: int = 0,
        unanswered: bool = False,
        named: str = "",
        cause: pb.HoldEnd | None = None,
    ) -> None:
        self.seq = seq  # the sequence number of the acquire
        # Nonzero: release the lost lock that has this token. Zero: cancel the acquire.
        self.token = token
        # True while the acquire is unanswered. Its sequence number is acknowledged only after the answer, or
        # after the agent confirms the cancel.
        self.unanswered = unanswered
        # The lock's name, if Reconcile must list it. Otherwise a cancelled lock would stay taken for
        # hold_at_least, and a restarted agent could not record the end of hold_at_most.
        self.named = named
        self.cause = cause  # why the lock is lost
        self.done = Event()  # set when the agent confirms that the lock or wait is gone
        self.stream = 0  # number of the last stream on which its message was sent

    def message(self) -> pb.SessionRequest:
        """Build the Release or Cancel message."""
        if self.token:
            release = pb.Release(hold=self.seq, token=self.token, lost=True, cause=self.cause)
            return pb.SessionRequest(release=release)
        return pb.SessionRequest(cancel=pb.Cancel(target=self.seq))

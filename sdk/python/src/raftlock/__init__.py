"""The Python client of a RaftLock agent: locks with a fencing token for every grant.

    import raftlock

    client = raftlock.Client()
    with client.lock("nightly-report", timeout=30) as held:
        store.write(report, token=held.token)  # the store refuses lower tokens

Most programs need only these:

- `Client` takes locks and renews them. Keep one for the life of the process.
- `Client.lock` waits for a lock, and `Client.try_lock` raises `BusyError` if it is taken.
- Both return a `Lock`. Its `token` is the fencing token, and raises `LostError` if the lock is lost.
- `AsyncClient` is the same for asyncio: `async with client.lock("nightly-report") as held`.

The rest is for other kinds of locks, for looking at locks and the cluster, and for locks that you
renew yourself (`Client.acquire`). Half of the names are errors, which are listed at the end.

Besides exclusive locks there are shared locks, permits and minimum hold times (see Client.lock),
several locks at once (Client.lock_all), watches (Client.watch), and leader election (Election).

Adapters for existing code: scheduled jobs that start on many hosts and run on only one
(scheduled), locks with the interfaces of redis-py (raftlock.redis_lock and
raftlock.redis_lock_asyncio) and of tooz (raftlock.tooz_driver), and guards in front of WSGI and
ASGI applications (raftlock.web_guard).

What you can rely on. Every handle has a holder deadline on this host's clock.
valid(), token and release() compare the clock with it on every call. The package
raftlock._core has all of this lease logic, and its docstring is a guide for auditing it.

- If valid() returns True, this process held the lock at that instant: nobody else is
  granted the lock before the holder deadline.
- A handle that lost its lock never becomes valid again. A with block begins only if its
  handle holds the lock, and no other block is using that handle.
- A request is applied at most once, even if its connection breaks and the client
  sends it again.
- If lock() or try_lock() times out or is interrupted, its request is undone: it leaves
  no lock and no place in a queue behind.

What you cannot rely on. If the deadline passes while a write to another system is in
flight, nothing stops that write. Only the token protects the other system, which must
refuse tokens lower than the highest it has seen (Guard is one way to do that). The
event `lost` is set after a loss as soon as the scheduler allows, so it can be late;
valid() and token are never late. A process that is paused learns of a loss only when
it runs again.

Threads: a client has one session for each TTL that it was asked for, and each session
has two daemon threads. close() ends them. A leader's work or a scheduled job has one more.
AsyncClient makes calls without a session in threads of its own, which end with the calls.
Isolated subinterpreters do not work, because they allow no daemon threads.

Logging: a handler that blocks delays no renewal and no deadline, because a separate thread writes
the lines of the client's threads. Up to 20,000 lines can wait for it, and close() and the process's
exit give it a second. At the level DEBUG, silence the library for HTTP/2's headers with
logging.getLogger("hpack").setLevel(logging.INFO).

Fork: in a forked child the parent's handles do nothing. They are not valid, and
releasing them, leaving their block or garbage-collecting them has no effect. The
client itself works in the child, where it gets sessions and locks of its own. So does a
pickled client. A handle cannot be pickled. The client does not use grpcio, whose C threads
break under fork and gevent. Other libraries in the process may use grpcio.

Signals: a signal handler should raise an exception or set a flag. If it interrupts a
call of this package and calls the package itself, it can get a RuntimeError (see
Client.lock).

Finalizers: a __del__ method, or a generator that the garbage collector closes, can use valid, token,
release, discard, resign and close. Where waiting would stall the client, they do not wait for the cluster.

Times: a number of seconds, or a timedelta.

Errors: an argument of the wrong type is a TypeError. The others are RaftLockErrors. Those
marked * are also builtin TimeoutErrors.

    RaftLockError             has reason, applied ("no" or "unknown") and detail
    +-- BusyError             somebody holds the lock; also a WaitTimeout in the lock's queue
    |   +-- HeldError         try_lock has found it taken
    +-- UnavailableError      try again later; also a WaitTimeout without an answer
    |   +-- NoLeaderError*    timed out while the agent reached no leader
    |   +-- NoQuorumError*    timed out while the agent reached too few voters
    |   +-- QueueFullError    too many requests are pending
    |   |   +-- DrainedError  this host's agent is being drained
    |   +-- RateLimitedError  this user sends requests too fast
    +-- LostError             the lock is lost; also any other error that reports such a loss
    +-- ReleasedError         the handle was released before
    +-- RevokedError          an administrator took the lock away
    +-- NotHeldError          nobody holds the lock with this token any more
    +-- NotOwnerError         somebody else holds the lock
    +-- StaleTokenError       the token is old: a newer one exists
    +-- NotFoundError         there is no such lock or session
    +-- InvalidError          a value is out of range (also a builtin ValueError)
    +-- LimitError            a limit of the cluster or of the client is reached
    +-- DeniedError           wrong secret, or this process has no permission
    +-- CancelledError        the request was cancelled before it was answered
    |   +-- WaitTimeout*      the call's timeout passed
    +-- NotWaitingError       the request is no longer in the lock's queue
    +-- SessionEndedError     the session has ended, and all its locks are lost
    +-- SupersededError       the session continues on another connection
    +-- ExpiredError          the session's lease ended
    +-- UsedUpError           the request's sequence number was used before
    +-- ExistsError           the session was opened before
    +-- UnsupportedError      a voter or the agent is too old for this request
    +-- ForkedError           this process is a fork of the one that took the lock
    +-- ClockError            process and agent read different clocks
    +-- ClosedError           the client was closed
    +-- UnnamedError          this version has no class for the agent's reason
"""

# Modules whose names begin with _ are private. sdk/DUTIES.md says what any SDK must do.
#
#   _core                                all lease logic, without I/O
#   _session, _rpc, _http2               a session's mutex, threads and gRPC stream
#   _calls, _watch                       calls without a session
#   _client, _lock, _several, _election  the public classes
#   _aio, _aio_lock                      the same for asyncio
#   _requeue, _outer                     when a lock call queues again
#   _work, _results                      how managed work is told to stop, and when it has ended
#   _closing                             how close waits for the users of the locks
#   _reentry                             which tasks of a thread may re-enter its lock
#   _threads, _cancels                   blocking calls for tasks; who has cancelled a task

from raftlock._client import DEFAULT_TTL, Client
from raftlock._eager import keep_imports_eager
from raftlock._errors import (
    BusyError,
    CancelledError,
    ClockError,
    ClosedError,
    DeniedError,
    DrainedError,
    ExistsError,
    ExpiredError,
    ForkedError,
    HeldError,
    InvalidError,
    LimitError,
    LostError,
    NoLeaderError,
    NoQuorumError,
    NotFoundError,
    NotHeldError,
    NotOwnerError,
    NotWaitingError,
    QueueFullError,
    RaftLockError,
    RateLimitedError,
    ReleasedError,
    RevokedError,
    SessionEndedError,
    StaleTokenError,
    SupersededError,
    UnavailableError,
    UnnamedError,
    UnsupportedError,
    UsedUpError,
    WaitTimeout,
)
from raftlock._lock import Lock, Wanted
from raftlock._plain import PlainLock
from raftlock._reads import Holder, Key, LockInfo, Node, OwnTenant, Status, Totals, Waiter
from raftlock._several import Locks
from raftlock._watch import Change
from raftlock._work import current_lock

# These names are imported at their first use, because they need asyncio or sqlite3.
lazy from raftlock._aio import AsyncClient
lazy from raftlock._aio_lock import AsyncLock, AsyncLocks
lazy from raftlock._election import AsyncElection, Election, Leader
lazy from raftlock._guard import Guard
lazy from raftlock._scheduled import SKIPPED, scheduled

keep_imports_eager()  # if all imports are lazy, none of those above has happened yet
del keep_imports_eager

__all__ = [
    "DEFAULT_TTL",
    "SKIPPED",
    "AsyncClient",
    "AsyncElection",
    "AsyncLock",
    "AsyncLocks",
    "BusyError",
    "CancelledError",
    "Change",
    "Client",
    "ClockError",
    "ClosedError",
    "DeniedError",
    "DrainedError",
    "Election",
    "ExistsError",
    "ExpiredError",
    "ForkedError",
    "Guard",
    "HeldError",
    "Holder",
    "InvalidError",
    "Key",
    "Leader",
    "LimitError",
    "Lock",
    "LockInfo",
    "Locks",
    "LostError",
    "NoLeaderError",
    "NoQuorumError",
    "Node",
    "NotFoundError",
    "NotHeldError",
    "NotOwnerError",
    "NotWaitingError",
    "OwnTenant",
    "PlainLock",
    "QueueFullError",
    "RaftLockError",
    "RateLimitedError",
    "ReleasedError",
    "RevokedError",
    "SessionEndedError",
    "StaleTokenError",
    "Status",
    "SupersededError",
    "Totals",
    "UnavailableError",
    "UnnamedError",
    "UnsupportedError",
    "UsedUpError",
    "WaitTimeout",
    "Waiter",
    "Wanted",
    "current_lock",
    "scheduled",
]

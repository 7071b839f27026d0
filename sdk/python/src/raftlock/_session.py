"""One session with the agent: its state machine, the mutex that guards it, and its two threads.

The thread "run" communicates with the agent: it connects, handles what the agent sends, and
sends requests, heartbeats first. The thread "watch" notices locks whose deadline has passed,
sets their events, and queues warnings. raftlock._core makes all decisions.

Both are daemon threads, so they never keep a process alive. stop ends them. When the interpreter
exits, they just disappear. The kernel then tells the agent that the process is gone, and that
ends the session.

A finalizer can run on any thread, also on these two, under the mutex, or after they have disappeared.
So whatever gives up a lock uses Session.apply, and waits for the result only if can_wait allows it.
"""

import errno
import os
import random
import sys
import threading
import weakref
from collections import deque
from collections.abc import Callable, Iterable
from logging import DEBUG, WARNING
from typing import Any

from google.protobuf.message import DecodeError

from raftlock._clock import SECOND, Clock
from raftlock._core.core import Core, StreamOver
from raftlock._core.records import Hold, State
from raftlock._core.ttls import NEVER
from raftlock._errors import RaftLockError, SessionEndedError
from raftlock._event import Event
from raftlock._log import divert_log, log_later
from raftlock._mutex import non_reentrant
from raftlock._process import process_key, this_process
from raftlock._proto import session_pb2 as pb
from raftlock._rpc import Rpc, RpcError
from raftlock._rpc_errors import socket_denied, wrong_socket
from raftlock._wake import Wake

# After how many seconds of an outage there is a warning about each lock that is waited for.
OUTAGE_WARNING_AFTER = 5
# For how many seconds, in all, the finalizers at the interpreter's exit wait for a session's agent.
EXIT_TIMEOUT = 2
OUTLASTS_GRACE = "the work under lock %r did not return within the grace; the lock stays taken until it does"

# The sessions whose threads run, each with its process and agent. A forked child inherits its parent's.
_running: dict[Session, tuple[tuple[int, int], str]] = {}
# The process and the identifier of each of their threads.
_thread_ids: set[tuple[tuple[int, int], int]] = set()


def on_session_thread() -> bool:
    """Whether this is a thread of any session. The application's code gets there only as a finalizer."""
    return (this_process(), threading.get_ident()) in _thread_ids


def running_sessions() -> list[Session]:
    """Return the sessions of all clients in this process."""
    here = this_process()
    return [session for session, (process, _) in _running.copy().items() if process == here]


def can_wait(sessions: Iterable[Session]) -> bool:
    """Whether the threads of these sessions, and of all others, can run while the caller waits."""
    if sys.is_finalizing() or on_session_thread():
        return False
    return all(session.can_lock() for session in (*sessions, *running_sessions()))


# hpack logs each header of a new stream, and a finalizer's calls can log too.
for _logger in "hpack.hpack", "hpack.table", "raftlock":
    divert_log(_logger, on_session_thread)


def _with_hint(why: str) -> str:
    """Add to a connection's error what to do if there is no socket."""
    if why == os.strerror(errno.ENOENT):
        return f"{why}; is it running? If its socket has another path, set RAFTLOCK_SOCKET"
    return why


class Session:
    """Runs a Core. dial opens a stream to the agent, and where names that agent in errors."""

    def __init__(
        self,
        dial: Callable[[], Rpc],
        *,
        ttl: int,
        clock: Clock,
        lease_on_exit: bool,
        where: str,
        program_name: bytes,
    ) -> None:
        self._mutex = threading.RLock()
        self._sender = Wake(self._mutex)
        self._watcher = Event()  # wakes the watch thread
        self._deferred: deque[tuple[Callable[[], object], object]] = deque()  # see apply
        self.core = Core(
            id=os.urandom(16),
            secret=os.urandom(32),
            ttl=ttl,
            clock=clock,
            lease_on_exit=lease_on_exit,
            where=where,
            wake_sender=self._sender.notify_all,
            wake_watcher=self._watcher.set,
        )
        self._dial = dial
        self._where = where
        self._program_name = program_name
        self._lease_on_exit = lease_on_exit
        self._exit_time_left = EXIT_TIMEOUT * SECOND
        # Set if nobody waits for the session's end. The watch thread then tries for one TTL to close it.
        self.abandoned = False
        self.outlives_close = False  # see close
        self._dropped: deque[weakref.KeyedRef[Hold, Any]] = deque()  # see warn_if_dropped
        self._dropped_at: deque[tuple[int, Hold]] = deque()  # those that the watch thread has seen
        self._blocked_since: dict[str, int] = {}  # the locks that are waited for in this outage
        self._threads = [
            threading.Thread(target=self._guarded, args=(work,), name=f"raftlock-{name}", daemon=True)
            for name, work in (("run", self._run), ("watch", self._watch))
        ]

    @property
    def mutex(self) -> threading.RLock:
        """The mutex, for a with statement. Every use of `core` needs it, except reading `id` and events.

        Nothing blocks while a thread holds it. Raises RuntimeError if this thread already holds it.
        """
        mutex = non_reentrant(self._mutex)
        if self._deferred:
            with mutex:
                while self._deferred:
                    self._deferred[0][0]()
                    self._deferred.popleft()  # only now, so that a change is repeated after Ctrl-C
        return mutex

    def can_lock(self) -> bool:
        """Whether the caller can take the mutex. At the exit, a thread may have disappeared with it."""
        return not (self._mutex._is_owned() or sys.is_finalizing())  # type: ignore[attr-defined]

    def apply(self, change: Callable[[], object], handle: tuple[Hold, object] | None = None) -> None:
        """Make a change to `core`: now if possible, or else before the next use of the mutex.

        handle: the hold and the entry that the change gives up. None means all.
        """
        if self.can_lock():
            with self.mutex:
                change()
        else:
            self._deferred.append((change, handle))
            self._watcher.set()
            if sys.is_finalizing() and self._lease_on_exit:
                self._send_at_exit()

    def _send_at_exit(self) -> None:
        """Send the changes from this thread: the others are gone, and the exit will not free the locks."""
        if self._mutex._is_owned() or not self._mutex.acquire(blocking=False):  # type: ignore[attr-defined]
            return  # `core` is in the middle of a change
        self._mutex.release()
        if self._exit_time_left > 0 and self.core.opened.is_set() and not self._has_ended():
            until, self._exit_time_left = self.core.clock() + self._exit_time_left, 0
            self._use_stream(until)
            self._exit_time_left = until - self.core.clock()

    def token(self, hold: Hold, entry: object) -> int:
        """Do what Locking.token does, also for a finalizer that checks its lock before it releases it."""
        if self.can_lock():
            with self.mutex:
                return self.core.locking.token(hold, entry)
        given_up = any(handle in (None, (hold, entry)) for _, handle in self._deferred.copy())
        return self.core.locking.peek_token(hold, entry, given_up)

    def wait(self, event: Event, timeout: float | None) -> bool:
        """Wait for an event of `core`. Tests replace this, to wait on virtual time."""
        return event.wait(timeout)

    def is_over(self) -> bool:
        """Whether the session accepts no more requests."""
        with self.mutex:
            return self.core.requests.refusal is not None

    def start(self) -> None:
        """Start the threads."""
        _running[self] = this_process(), self._where
        try:
            for thread in self._threads:
                thread.start()
        except BaseException as err:
            self._fail(err)
            raise

    def siblings(self) -> list[Session]:
        """Return this process's sessions with the same agent, this one included."""
        running = _running.copy()
        return [self, *(s for s, place in running.items() if s is not self and place == running.get(self))]

    def warn_if_dropped(self, handle: object, hold: Hold) -> None:
        """Let the watch thread warn if this handle is garbage-collected while its lock is held."""
        # The callback is no Python function, in which a Ctrl-C would be swallowed.
        hold.handle = weakref.KeyedRef(handle, self._dropped.append, hold)

    def start_close(self) -> None:
        """Give up all locks and requests, and tell the agent as soon as possible."""
        self.apply(self.core.close)

    def end_grace(self) -> None:
        """Call Closing.end_grace, and warn of each lock that is overdue."""
        with self.mutex:
            overdue = [(hold.name, hold.state) for hold in self.core.closing.end_grace()]
        for name, state in overdue:
            if state is State.HELD:
                text = OUTLASTS_GRACE
            else:
                text = "lock %r was not released within the grace, so close frees it"
            log_later(WARNING, text, name)

    def close(self, timeout: float | None) -> None:
        """End the session and stop its threads.

        If Open was never answered, no locks were granted, so this does not wait for the agent.
        With outlives_close, the threads go on trying if the agent has not confirmed the end in time.
        """
        self.start_close()
        self.wait(self.core.ended, timeout if self.core.opened.is_set() else 0)
        if self.outlives_close and self.core.opened.is_set() and not self.core.ended.is_set():
            self.abandoned = True
        else:
            self.stop(SessionEndedError("closed"))

    def stop(self, cause: BaseException) -> None:
        """End the session locally, and wait for its threads to close the stream and exit."""
        with self.mutex:
            unlogged = len(self.core.holds.newly_lost)
            self.core.finish(cause)
            del self.core.holds.newly_lost[unlogged:]  # these locks are lost on purpose, so do not log them
        for thread in self._threads:
            if thread.ident != threading.get_ident():
                thread.join(5)

    def _guarded(self, work: Callable[[], None]) -> None:
        """Run one of the threads. If it fails, end the session, so that the client opens another."""
        thread_id = this_process(), threading.get_ident()
        try:
            _thread_ids.add(thread_id)
            work()
        except Exception as err:  # MemoryError, for example
            self._fail(err)
            log_later(WARNING, "the session has ended, and its locks are lost: its thread failed", error=err)
        finally:
            _running.pop(self, None)
            _thread_ids.discard(thread_id)
            # Under gevent, this thread survives a fork, but threading forgets it, and would raise at its end.
            threading.current_thread()

    def _fail(self, err: BaseException) -> None:
        _running.pop(self, None)
        ended = SessionEndedError(f"its thread failed with {err!r}")
        ended.__cause__ = err
        with self.mutex:
            self.core.finish(ended)

    def _run(self) -> None:
        pause = 0
        warned = False  # whether the warning that the session is not open was logged
        try:
            while True:
                with self.mutex:
                    if self._sender.wait_for(self._has_ended, pause / SECOND):
                        return
                why = self._use_stream()
                with self.mutex:
                    if self._has_ended():
                        return
                    pause = self.core.stream_closed(_with_hint(why), random.random())
                    opened, refused = self.core.opened.is_set(), self.core.stream.refused
                if not opened and not warned:
                    warned = True
                    text = "%s refuses the session: %s" if refused else "no connection to %s yet: %s"
                    log_later(WARNING, text, self._where, _with_hint(why))
                log_later(DEBUG, "session stream broken: %s; reconnecting in %d ms", why, pause // 1_000_000)
        finally:
            with self.mutex:
                self._sender.close()

    def _has_ended(self) -> bool:
        return self.core.err is not None

    def _use_stream(self, until: int | None = None) -> str:
        """Open a stream and use it until it breaks. Return why it broke.

        until: stop at this time, or as soon as all requests are answered.
        """
        stream: Rpc | None = None
        why = "the session has ended"
        try:
            with self.mutex:
                self._sender.open()
            stream = self._dial()
            stream.also_wait_for(self._sender.fd)
            with self.mutex:
                message = self.core.attach(process_key())
            message.program_name = self._program_name
            stream.send(message)
            while self._send_or_wait(stream, until):
                for answer in stream.answers():
                    response = pb.SessionResponse.FromString(answer)
                    with self.mutex:
                        self.core.receive(response)
        except PermissionError as err:
            why = str(err)
            if not self.core.opened.is_set():
                with self.mutex:
                    self.core.finish(socket_denied(err, self._where))
        except RpcError as err:
            why = wrong_socket(err) or str(err)
        except (StreamOver, RaftLockError) as err:
            why = str(err)
        except OSError as err:
            why = err.strerror or str(err)
        except DecodeError:
            why = "the agent sent a response that cannot be decoded"
        except Exception as err:
            # This thread must survive any error, even a bug. If errors persist, the locks still expire safely
            # at their holder deadline.
            why = repr(err)
            log_later(WARNING, "unexpected error on the session's stream; reconnecting", error=err)
        finally:
            # End a stream-bound session before closing its stream: after the close, other
            # clients can get its locks.
            with self.mutex:
                self.core.stream_closing(why)
            if stream is not None:
                stream.close()
        return why

    def _send_or_wait(self, stream: Rpc, until: int | None) -> bool:
        """Send the next request. If none is pending, wait for a request, an answer or a timeout.

        Returns False if the session is over, or `until` says to stop.
        """
        message, pause = None, None
        with self.mutex:
            self._sender.clear()
            if self._has_ended():
                return False
            if stream.idle():  # never queue a heartbeat behind unsent data: its timestamp would age
                message, nanos = self.core.next_message()
                pause = nanos / SECOND
            if until is not None:
                pause = (until - self.core.clock()) / SECOND
                if pause <= 0 or self.core.is_idle():
                    return False
        if message is None:
            stream.wait(pause)
        elif message.HasField("beat"):
            self._send_heartbeat(stream, message)
        else:
            stream.send(message)
        return True

    def _send_heartbeat(self, stream: Rpc, heartbeat: pb.SessionRequest) -> None:
        """Send a heartbeat together with the next request, and read.

        Each system call gives up the GIL. If the application keeps that for long, the next heartbeat is
        always due by then, and nothing else would get a turn.
        """
        stream.queue(heartbeat)
        with self.mutex:
            request = None if self._has_ended() else self.core.next_message()[0]
        if request is not None:
            stream.queue(request)
        stream.exchange()

    def _watch(self) -> None:
        abandoned_at = 0
        while True:
            self._watcher.clear()
            with self.mutex:
                over = self._has_ended()
                pause, lost = self.core.check_deadlines()
            if not lost and not over:
                self._watcher.wait(min(pause / SECOND, 1))  # nothing wakes it for the warnings below
            for hold in lost:
                log_later(WARNING, "lock %r lost: %s", hold.name, hold.err)
            if over:
                if waits := self.core.ended_waits:  # if they queue again, no error reports the cause
                    log_later(
                        WARNING, "%d waiting call(s) lost their place in the queue: %s", waits, self.core.err
                    )
                return
            self._warn_of_outage()
            self._warn_of_dropped_handles()
            self.end_grace()
            with self.mutex:
                unused = self.core.closing.is_over()
            if self.abandoned or unused:
                self.start_close()
                abandoned_at = abandoned_at or self.core.clock()
                if self.core.clock() > abandoned_at + self.core.ttls.current:
                    # The agent has not confirmed the end for a whole TTL.
                    self.stop(SessionEndedError("its client was closed or garbage-collected"))

    def _warn_of_outage(self) -> None:
        with self.mutex:
            now, why = self.core.clock(), self.core.stream.outage()
            holds = self.core.requests.holds.values() if why else ()
            names = [hold.name for hold in holds if hold.state in (State.ASKED, State.WAITING)]
        self._blocked_since = {name: self._blocked_since.get(name, now) for name in names}
        for name, since in self._blocked_since.items():
            if now - since >= OUTAGE_WARNING_AFTER * SECOND:
                self._blocked_since[name] = NEVER
                log_later(WARNING, "still waiting for lock %r: %s", name, why)

    def _warn_of_dropped_handles(self) -> None:
        now = self.core.clock()
        while self._dropped:
            self._dropped_at.append((now, self._dropped.popleft().key))
        # The garbage collector reports a handle before it runs the finalizer that may release it.
        while self._dropped_at and now - self._dropped_at[0][0] >= SECOND:
            _, hold = self._dropped_at.popleft()
            if hold.state is State.HELD and None in hold.entries and hold.stop_at == NEVER:
                log_later(
                    WARNING,
                    "the handle of lock %r was dropped without a release, so the lock stays held until its"
                    " client is closed or the process ends",
                    hold.name,
                )

"""Changes of locks, as Client.watch reports them.

Client and AsyncClient share the function follow. It yields changes, and also what to wait for, because
only the waiting differs between the two.
"""

import time
from collections.abc import Callable, Generator
from dataclasses import dataclass
from typing import NamedTuple

from raftlock._clock import SECOND
from raftlock._core.core import REDIAL_MAX, REDIAL_MIN
from raftlock._errors import (
    ClosedError,
    ForkedError,
    InvalidError,
    NoLeaderError,
    NoQuorumError,
    RaftLockError,
    reason_name,
)
from raftlock._process import this_process
from raftlock._proto import read_pb2
from raftlock._proto import session_pb2 as pb
from raftlock._reads import Holder, holder
from raftlock._rpc import OK, Rpc, RpcError
from raftlock._rpc_errors import call_error, socket_denied, why_unreachable
from raftlock._trace import current_metadata

# How often, in seconds, a watch checks whether its client was closed.
CLOSE_POLL = 1.0


@dataclass(frozen=True)
class Change:
    """A watch event about a lock and one of its holders.

    `what` is one of these words:

    - "taken": the holder has the lock now. At the beginning of a watch: it had it already.
    - "freed": the holder does not have it any more. `reason` says why.
    - "converted": the lock is held in another way, and with another token.
    - "asked": somebody asked the holder to release the lock.
    - "revoked": the holder has to release the lock.
    - "kept": the holder is gone, and the lock stays taken until its minimum time is over.
    - "described": the holder has changed the lock's metadata.

    Two words are about the watch itself, and name no lock:

    - "current": all held locks have been listed. Later changes are live.
    - "missed": some changes were skipped, because the watcher was too slow or its position too
      old. Discard your state: all held locks are listed again, followed by "current".
    """

    what: str
    lock: str = ""
    holder: Holder | None = None
    shared: bool = False  # others can share the lock
    reason: str = ""  # why it was freed, for example "RELEASED" or "EXPIRED"
    # Identifies the change. Pass it to watch as `after` to resume after this change. It is empty if
    # the lock was held already when the watch began.
    position: str = ""


class Wait(NamedTuple):
    """Tells the caller of follow to wait for data on rpc, or to sleep if rpc is None."""

    rpc: Rpc | None
    seconds: float  # the longest wait


def follow(
    path_now: Callable[[], str],
    closed: Callable[[], bool],
    *,
    prefix: str,
    pattern: str,
    after: str,
    timeout: float | None,
) -> Generator[Change | Wait]:
    """Yield each Change, and a Wait whenever the caller must block.

    path_now returns the path of the agent's socket. If the connection breaks, the watch
    resumes on a new one.
    """
    end = None if timeout is None else time.monotonic() + timeout
    position = _parse(after)
    begun = False  # the agent has answered
    process = this_process()
    pause = REDIAL_MIN
    no_leader: RaftLockError | None = None  # the agent's last answer, if it found no leader or quorum
    while True:
        path = path_now()
        try:
            if begun and position is None:
                yield Change("missed")  # the connection broke during the initial listing
            request = read_pb2.WatchRequest(prefix=prefix, pattern=pattern, after=position)
            with Rpc(path, "Watch", current_metadata()) as rpc:
                rpc.send(request, last=True)
                while True:
                    if this_process() != process:
                        raise ForkedError(f"this watch was started by process {process[0]}")
                    answers = rpc.answers()
                    for text in answers:
                        answer = read_pb2.WatchResponse.FromString(text)
                        begun, pause, no_leader = True, REDIAL_MIN, None
                        if answer.missed:
                            position = None
                            yield Change("missed")
                        for change in answer.changes:
                            if position is not None and change.HasField("position"):
                                position = change.position
                            yield _change(change)
                        if answer.HasField("position"):
                            position = answer.position
                            yield Change("current", position=_text(position))
                    if closed():
                        raise ClosedError()
                    left = CLOSE_POLL if end is None else min(CLOSE_POLL, end - time.monotonic())
                    if left <= 0:
                        if no_leader is not None:
                            raise no_leader
                        return
                    if not answers:
                        yield Wait(rpc, left)
        except PermissionError as err:
            raise socket_denied(err, f"the agent at {path}") from err
        except RpcError as err:
            obstacle = why_unreachable(err) or (err.text if err.status == OK else "")
            failed = call_error(err, "watch", path, obstacle)
            no_leader = failed if isinstance(failed, NoLeaderError | NoQuorumError) else None
            if not obstacle and no_leader is None:
                raise failed from None
            if closed():
                raise ClosedError() from None
            if end is not None and time.monotonic() >= end:
                raise failed from None
        yield Wait(None, pause / SECOND)
        pause = min(2 * pause, REDIAL_MAX)


def _change(m: read_pb2.Change) -> Change:
    what = ""
    if m.what in read_pb2.Change.What.values():
        what = read_pb2.Change.What.Name(m.what)[len("WHAT_") :].lower()
    return Change(
        what=what,
        lock=m.lock,
        holder=holder(m.holder, m.mode),
        shared=m.mode == pb.MODE_SHARED,
        reason=reason_name(m.reason) if m.reason else "",
        position=_text(m.position) if m.HasField("position") else "",
    )


def _text(position: read_pb2.Position) -> str:
    """Write a position as users see it, such as "1042-3"."""
    return f"{position.index}-{position.number}"


def _parse(text: str) -> read_pb2.Position | None:
    if not text:
        return None
    index, _, number = text.partition("-")
    try:
        return read_pb2.Position(index=int(index), number=int(number))
    except ValueError:
        raise InvalidError(
            f'after must be the position of a change, such as "1042-3", got {text!r}'
        ) from None

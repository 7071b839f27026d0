#!/usr/bin/env python3
"""Holds a lock that the agent renews, with nothing but generated gRPC stubs.

It is meant to be ported: the comments name the seven duties of docs/grpc.md where they are kept.
That page also says how to generate the stubs.

    PYTHONPATH=~/generated python examples/grpc/lock.py --work 3 report

It exits with 1 if it does not get the lock, or loses it.
"""

import argparse
import os
import sys
import threading
import time
from collections.abc import Iterator

import grpc

from api.raftlock.v1 import raftlock_pb2_grpc as rpc
from api.raftlock.v1 import session_pb2 as pb

END_TIMEOUT = 2  # seconds to wait for the agent's answer to End


def now() -> int:
    """Reads the agent's clock, in nanoseconds. Unlike time.monotonic, it runs while the host is suspended."""
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)


def connect(socket: str) -> grpc.Channel:
    """Returns a channel to the agent, which any number of locks can share."""
    # By default, calls can fail for up to two minutes after the agent is back.
    return grpc.insecure_channel(f"unix:{socket}", [("grpc.max_reconnect_backoff_ms", 1000)])


class NotHeldError(Exception):
    """The lock was not granted, or is no longer held."""


class Lock:
    """One acquisition, on a stream of its own. Any thread may use it."""

    def __init__(self, stub: rpc.RaftLockStub, name: str, ttl: float, timeout: float) -> None:
        """Waits up to timeout seconds for the lock. Raises NotHeldError if it does not get it."""
        self._pid = os.getpid()
        self._send_end = threading.Event()
        self._ended = threading.Event()  # set at Ended, or at the stream's end

        self._state = threading.Condition()  # a reentrant mutex for the next three fields
        self.token = 0  # the fencing token; send it with every write
        self._deadline = 0  # on the clock of now(); 0 until the grant
        self._loss: str | None = None  # why the lock is lost

        self._started = now()
        # Duty 6: the call gets no timeout, because after one it could not carry End.
        self._stream = stub.Session(self._requests(name, ttl))
        try:
            threading.Thread(target=self._receive, daemon=True).start()
            with self._state:
                if not self._state.wait_for(lambda: self.token or self._loss, timeout):
                    self._lose("timed out")
            self.check()  # Duty 4: even the grant can arrive after its deadline.
        except BaseException:
            self.release()  # Duty 6: leave the queue, also after Ctrl-C.
            raise

    def check(self) -> None:
        """Raises NotHeldError unless the lock is held. Call it before each step of the work."""
        if os.getpid() != self._pid:  # Duty 7: a forked child holds nothing.
            raise NotHeldError("the lock belongs to the parent process")
        if not self._held():
            raise NotHeldError(self._loss)

    def sleep(self, seconds: float) -> None:
        """Sleeps, but raises NotHeldError as soon as the lock is lost."""
        self.check()
        until = now() + seconds * 1e9
        with self._state:
            while self._held() and now() < until:
                # Duty 4: wake up at the deadline, because a frozen agent sends nothing.
                self._state.wait((min(until, self._deadline) - now()) / 1e9)
        self.check()

    def release(self) -> None:
        """Ends the session. Call it when the work has stopped, also after a loss.

        If the agent does not answer, the lock expires after its TTL.
        """
        if os.getpid() != self._pid:  # Duty 7: a forked child leaves its parent's stream alone.
            return
        # Duty 6: stop relying on the lock, send End, and let it arrive before the stream is cancelled.
        self._lose("the lock was released")
        self._send_end.set()
        self._ended.wait(END_TIMEOUT)
        self._stream.cancel()

    def _requests(self, name: str, ttl: float) -> Iterator[pb.SessionRequest]:
        """Yields all that the stream sends. gRPC runs this in a thread of its own."""
        # Duty 1: send Open and Acquire at once.
        session, secret = os.urandom(16), os.urandom(32)
        yield pb.SessionRequest(
            open=pb.Open(seq=1, session=session, secret=secret, ttl_nanos=int(ttl * 1e9), clock_nanos=now())
        )
        yield pb.SessionRequest(acquire=pb.Acquire(seq=2, lock=name))
        while not self._send_end.wait(ttl / 9):  # Duty 2: send heartbeats, also while waiting.
            yield pb.SessionRequest(beat=pb.Beat(clock_nanos=now()))
        yield pb.SessionRequest(end=pb.End())
        self._ended.wait()  # returning would end the stream before the lock is free

    def _receive(self) -> None:
        """Reads the stream until Ended or its end, also after a loss."""
        try:
            for response in self._stream:
                with self._state:
                    self._handle(response)
                if response.HasField("ended"):  # Duty 6: some libraries report the stream's end only later.
                    break
        except grpc.RpcError as error:
            self._lose(f"the stream ended: {error.details()}")
        finally:
            self._lose("the stream ended")  # Duty 5: even an orderly end is a loss.
            self._ended.set()

    def _handle(self, r: pb.SessionResponse) -> None:
        """Applies one response, and ignores the kinds that it does not know."""
        match r.WhichOneof("response"):
            case "attached":
                if r.attached.reason != pb.REASON_OK:  # Duty 5: a refusal is final.
                    self._lose(f"{reason_name(r.attached.reason)}: {r.attached.detail}")
                elif not self._started <= r.attached.clock_nanos <= now():  # Duty 3: compare the clocks.
                    self._lose("the agent's clock differs from this process's")
            case "answer":
                if r.answer.reason != pb.REASON_OK:  # Duty 5: a refusal is final.
                    self._lose(f"{reason_name(r.answer.reason)}: {r.answer.detail}")
                else:
                    self._update(r.answer.standing)
            case "update":
                self._update(r.update.standing)
            case "lease":
                # Duty 4: a lease extends only a granted lock whose deadline has not passed.
                if self.token and self._held():
                    self._deadline = max(self._deadline, r.lease.deadline_nanos)
            case "ended":  # Duty 5: the lock ends with its session.
                self._lose(f"the session ended: {reason_name(r.ended.reason)}")

    def _update(self, s: pb.Standing) -> None:
        if s.revoked:  # Duty 5: the state may still be HELD, but leases no longer cover this lock.
            self._lose("the lock was revoked")
        elif s.state == pb.Standing.STATE_GONE:  # Duty 5: the hold or the wait is over.
            self._lose(f"the lock is gone: {reason_name(s.reason)}")
        elif s.state == pb.Standing.STATE_HELD and not self.token:
            self.token, self._deadline = s.token, s.deadline_nanos  # Duty 4: this is the first deadline.
            self._state.notify_all()

    def _held(self) -> bool:
        with self._state:
            # Duty 4: read the clock at each use. After a pause, the work may run before any other thread.
            if now() >= self._deadline:
                self._lose("the lock was not renewed in time")
            return self._loss is None

    def _lose(self, cause: str) -> None:
        """Marks the lock as lost for good. The first cause stays."""
        with self._state:
            self._loss = self._loss or cause
            self._state.notify_all()


def reason_name(reason: int) -> str:
    """Names a reason. A newer agent may send one that the stubs do not know."""
    return pb.Reason.Name(reason) if reason in pb.Reason.values() else f"reason {reason}"


# The rest of this file is an application that uses the lock.


def main() -> int:
    parser = argparse.ArgumentParser(description="Takes a lock, and works while it is held.")
    parser.add_argument("--ttl", type=float, default=10, help="the lock's TTL, in seconds")
    parser.add_argument("--timeout", type=float, default=30, help="how many seconds to wait for the lock")
    parser.add_argument("--work", type=float, default=3, help="how many seconds to work")
    parser.add_argument("--step", type=float, default=1, help="how many seconds one step of the work takes")
    parser.add_argument("name", help="the lock's name")
    args = parser.parse_args()

    # Duty 7: the process that works connects to the agent's socket itself.
    with connect(os.environ.get("RAFTLOCK_SOCKET") or "/run/raftlock.sock") as channel:
        try:
            lock = Lock(rpc.RaftLockStub(channel), args.name, args.ttl, args.timeout)
        except NotHeldError as error:
            print("not acquired:", error)
            return 1
        try:
            print("acquired with token", lock.token, flush=True)
            work(lock, args.work, args.step)
        except NotHeldError as error:
            print("lost:", error)
            return 1
        finally:
            lock.release()
    print("done")
    return 0


def work(lock: Lock, duration: float, step: float) -> None:
    """Checks the lock before each step, and after the last one."""
    started = now()
    while True:
        at = now()  # read before the check, so that the line below is true even after a pause
        lock.check()
        print("held at", at, flush=True)
        if at - started >= duration * 1e9:
            return
        lock.sleep(step)  # real work goes here, with lock.token


if __name__ == "__main__":
    sys.exit(main())

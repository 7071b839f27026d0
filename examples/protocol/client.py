"""A RaftLock client in Python's standard library. The numbers are the duties of docs/protocol.md."""

import contextlib
import json
import math
import os
import random
import socket
import threading
import time
import uuid
from typing import Any


def now() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME) * 1000


class LockError(Exception):
    """Its args are a reason, such as "HELD", and a message."""


class Lock:
    def __init__(self, session: Session, id: int, name: str) -> None:
        self.session, self.id, self.name = session, id, name
        self.token = self.permit = 0
        self.frozen = math.inf  # the deadline at the time of a revocation
        self.returned = self.unlocked = self.revoked = self.asked = False
        self.gone: LockError | None = None

    def valid(self) -> bool:
        """Reports whether the lock is still held. Call it before each step of the work."""
        with self.session.changed:
            if self.token and now() >= min(self.session.until, self.frozen):  # 3
                self.unlock()  # 4
            return self.token != 0 and not self.unlocked and not self.gone

    def unlock(self) -> None:
        with self.session.changed:
            if not self.unlocked and not self.gone:
                self.unlocked = True
                self.session.send(op="unlock", id=self.id, token=self.token)  # 7


class Session:
    def __init__(self, path: str, ttl_ms: int = 10_000, timeout: float = 30) -> None:
        self.path, self.ttl_ms = path, ttl_ms
        self.changed = threading.Condition()  # guards all state, of the locks too
        self.socket: socket.socket | None = None
        self.locks: dict[int, Lock] = {}
        self.key, self.last_id, self.until, self.welcomed = "", 0, 0, False
        self.trouble = "no answer"
        self.ended: LockError | None = None
        os.register_at_fork(after_in_child=self.forked)
        threading.Thread(target=self.connect, daemon=True).start()
        threading.Thread(target=self.ping, daemon=True).start()
        with self.changed:
            if not self.changed.wait_for(lambda: self.welcomed or self.ended, timeout):
                self.end(LockError("TIMEOUT", f"{path}: {self.trouble}"))
                self.send(op="close")
            if self.ended:
                raise self.ended

    def lock(self, name: str, options: dict[str, Any] | None = None, timeout: float = 1e9) -> Lock:
        """Waits for a lock. options are further fields of the message, such as {"try": True}."""
        give_up = time.monotonic() + timeout
        with self.changed:
            while not self.ended:
                self.last_id += 1  # 1
                self.send(op="lock", id=self.last_id, name=name, **(options or {}))
                lock = self.locks[self.last_id] = Lock(self, self.last_id, name)
                try:
                    while not lock.token and not lock.gone:
                        if not self.changed.wait(give_up - time.monotonic()):
                            raise LockError("TIMEOUT", f"{name} was not granted in {timeout} s")
                except BaseException:
                    lock.token = 0  # 7: the grant may have come after the timeout
                    lock.unlock()
                    raise
                if lock.token:
                    lock.returned = True
                    return lock
                if lock.gone and lock.gone.args[0] != "AGAIN" and not lock.unlocked:  # 8
                    raise lock.gone
            raise self.ended

    def close(self) -> None:
        with self.changed:
            for lock in self.locks.values():
                if not lock.returned:  # 7
                    lock.token = 0
                    lock.unlock()
            self.end(LockError("SESSION_ENDED", "the session was closed"))  # 9
            self.send(op="close")

    def end(self, why: LockError) -> None:
        self.ended = self.ended or why
        while self.locks:
            self.locks.popitem()[1].gone = why
        self.changed.notify_all()

    def forked(self) -> None:  # 10
        self.changed = threading.Condition()
        if self.socket:
            self.socket.close()
        with self.changed:
            self.end(LockError("SESSION_ENDED", "the session belongs to the parent process"))

    def send(self, **message: Any) -> None:
        if self.socket:
            with contextlib.suppress(OSError):  # connect() sees the break too
                self.socket.sendall(json.dumps(message).encode() + b"\n")

    def ping(self) -> None:
        while not self.ended:
            time.sleep(self.ttl_ms / 9000)
            with self.changed:
                self.send(op="ping", now=now())  # 2

    def connect(self) -> None:
        while not self.ended:
            sock, rest = socket.socket(socket.AF_UNIX), b""
            sock.settimeout(None)  # 9: whatever socket.setdefaulttimeout says
            try:
                sock.connect(self.path)
                with self.changed:
                    self.hello(sock)
                while self.socket and (data := sock.recv(65536)):
                    *lines, rest = (rest + data).split(b"\n")
                    with self.changed:
                        for line in lines:
                            self.receive(json.loads(line))
                        self.changed.notify_all()
            except OSError as error:
                self.trouble = str(error)
            with self.changed:
                self.socket = None
                sock.close()  # 9: the agent has closed it first
            time.sleep(random.uniform(10, min(250, self.ttl_ms / 9)) / 1000)

    def hello(self, sock: socket.socket) -> None:
        if self.ended:
            return
        if not self.welcomed:  # 1
            self.key, self.last_id = str(uuid.uuid4()), 0
        self.socket = sock
        self.last_id += 1
        locks = [{"id": x.id, "name": x.name, "token": x.token} for x in self.locks.values()]  # 6
        clock = {"ttl_ms": self.ttl_ms, "now": now(), "until": self.until}
        self.send(op="hello", id=self.last_id, key=self.key, locks=locks, **clock)
        for lock in self.locks.values():
            if lock.unlocked:
                self.send(op="unlock", id=lock.id, token=lock.token)  # 6

    def receive(self, m: dict[str, Any]) -> None:
        op, lock = m["op"], self.locks.get(m.get("id", 0))
        if op == "welcome":
            self.welcomed = True
        elif op == "reach":
            self.trouble = m.get("message", m["reason"])
        elif op == "bye":
            self.end(LockError(m["reason"], m.get("message", "")))  # 8
        elif op == "valid":
            for each in self.locks.values():
                each.valid()  # 4
            self.until = max(self.until, m["until"])  # 3
        elif lock and op == "held" and not lock.unlocked:
            if now() < self.until:
                lock.token, lock.permit = m["token"], m.get("permit", 0)
            else:
                lock.unlock()  # 4
        elif lock and op == "revoked":
            lock.revoked, lock.frozen = True, min(lock.frozen, self.until)  # 5
        elif lock and op == "asked":
            lock.asked = True
        elif lock and op == "gone":
            self.locks.pop(lock.id).gone = LockError(m["reason"], m.get("message", ""))  # 8

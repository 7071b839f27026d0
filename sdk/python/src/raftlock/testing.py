"""A real agent for your tests, which fails on command (docs/testing.md).

With pytest, use the fixture raftlock_agent. Elsewhere, use Agent in a with block.
"""

import contextlib
import json
import os
import shutil
import subprocess
import threading
from importlib import metadata
from typing import Any

from raftlock import AsyncClient, AsyncLock, Client, Lock
from raftlock._closing import end_sessions
from raftlock._lock import GRACE

__all__ = ["Agent"]


def _program() -> str:
    if named := os.environ.get("RAFTLOCK_SIDECAR"):
        return named
    with contextlib.suppress(metadata.PackageNotFoundError):
        for file in metadata.files("raftlock-bin") or []:
            if file.name == "raftlock-sidecar" and os.path.exists(path := str(file.locate())):
                return path
    if found := shutil.which("raftlock-sidecar"):
        return found
    raise FileNotFoundError("raftlock-sidecar is missing: install raftlock-bin, or set RAFTLOCK_SIDECAR")


class Agent:
    """Runs raftlock-sidecar --test until close(), or until this process ends.

    flags are further flags of the agent, such as --policy-file. socket and admin_socket are the paths
    of its sockets. The methods need no event loop and take milliseconds, so coroutines call them too.
    A command that the agent refuses raises RuntimeError.
    """

    def __init__(self, *flags: str) -> None:
        pipe = subprocess.PIPE
        self._process = subprocess.Popen([_program(), "--test", *flags], stdin=pipe, stdout=pipe, bufsize=0)
        self._mutex = threading.Lock()
        self._unread = 1  # lines that the agent owes; an interrupted call leaves its answer unread
        self._clients: list[Client] = []
        try:
            ready = self._exchange(b"")
        except BaseException:
            self._stop()
            raise
        self.socket: str = ready["socket"]
        self.admin_socket: str = ready["admin_socket"]

    def client(self, **options: Any) -> Client:
        """Return a new Client of this agent. close_clients() and close() close it."""
        self._clients.append(client := Client(self.socket, **options))
        return client

    def async_client(self, **options: Any) -> AsyncClient:
        """Return a new AsyncClient of this agent. close_clients() and close() close it."""
        client = AsyncClient(self.socket, **options)
        self._clients.append(client._client)
        return client

    def lose(self, lock: Lock | AsyncLock | str) -> None:
        """Take a lock from all its holders, and return when this handle knows.

        Give the lock's name if the test cannot reach the handle. Its holders then know a moment later.
        """
        if isinstance(lock, str):
            return self._do("lose", lock=lock)
        handle = lock._lock if isinstance(lock, AsyncLock) else lock
        if not handle.lost.is_set():
            _ = handle.token  # raises if the handle was released: the lock may be somebody else's
            self._do("lose", lock=handle.name)
            while handle.valid():  # no event is set if another thread releases it meanwhile
                handle.lost.wait(0.1)

    def expire(self) -> None:
        """End all sessions, as a pause longer than their TTL does.

        The clients that this object has made know when the call returns, and others a moment later.
        """
        opened = [s.core for c in self._clients for s in c._sessions.sessions if s.core.opened.is_set()]
        self._do("expire")
        for session in opened:
            session.ended.wait()

    def disconnect(self) -> None:
        """Make the cluster unreachable. New calls wait, and raise NoQuorumError at their timeout."""
        self._do("disconnect")

    def reconnect(self) -> None:
        """Undo disconnect()."""
        self._do("reconnect")

    def reset(self) -> None:
        """Reconnect, and free all locks, even those with a minimum time."""
        self._do("reset")

    def close_clients(self) -> None:
        """Reconnect, and close the clients that this object has made. That frees their locks at once."""
        with contextlib.suppress(RuntimeError):
            self.reconnect()
        while self._clients:
            client = self._clients.pop()
            client._dismiss_works()
            end_sessions(client._sessions.sessions, GRACE)

    def close(self) -> None:
        """Close the clients, and stop the agent. Calling it again does no harm."""
        try:
            self.close_clients()
        finally:
            self._stop()

    def __enter__(self) -> Agent:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _stop(self) -> None:
        with self._process:  # closes the pipes, and waits
            self._process.terminate()  # a forked child may keep the agent's input open

    def _do(self, do: str, **fields: str) -> None:
        if error := self._exchange(json.dumps({"do": do, **fields}).encode() + b"\n").get("error"):
            raise RuntimeError(error)

    def _exchange(self, command: bytes) -> Any:
        to, back, line = self._process.stdin, self._process.stdout, b""
        with self._mutex, contextlib.suppress(BrokenPipeError):
            if to and back and not to.closed:
                to.write(command)
                self._unread += bool(command)
                while self._unread:
                    line = back.readline()
                    self._unread -= 1
        if not line:
            raise RuntimeError("raftlock-sidecar --test has ended: see stderr")
        return json.loads(line)

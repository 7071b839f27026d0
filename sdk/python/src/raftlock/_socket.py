"""The agent's Unix socket: its path, and connections to it.

The agent identifies a client by its connection's peer credentials. A forked child inherits the file
descriptors, and closes its copies.
"""

import contextlib
import os
import socket
import struct

from raftlock._clock import MACOS
from raftlock._errors import InvalidError

# The longest path, in bytes, that fits into the kernel's sockaddr_un.
SOCKET_PATH_MAX = 103 if MACOS else 107
SOCKETS = ("/run/raftlock.sock", "/run/raftlock/raftlock.sock")
_SYS_PIDFD_OPEN = 434
# If the application has restored the default action of SIGPIPE, writing to a dead agent must not kill it.
SEND_FLAGS: int = getattr(socket, "MSG_NOSIGNAL", 0)


def socket_path(given: str | None) -> str:
    """Return the path of the socket to use now.

    It is the given path, else the value of RAFTLOCK_SOCKET, else the first of the usual
    paths that exists. macOS has no /run, so there it is the socket of `make run`.
    """
    path = given or os.environ.get("RAFTLOCK_SOCKET")
    if path:
        return plain_path(path)
    if MACOS:
        state = os.environ.get("XDG_STATE_HOME") or os.path.expanduser("~/.local/state")
        return os.path.join(state, "raftlock-dev", "raftlock.sock")
    return next((p for p in SOCKETS if os.path.exists(p)), SOCKETS[0])


def plain_path(address: str) -> str:
    """Return the path without the prefix that some tools use, as in unix:///run/raftlock.sock."""
    if not address.startswith("unix:"):
        return address
    return address.removeprefix("unix:").removeprefix("//")


def checked_path(given: str | os.PathLike[str] | None) -> str | None:
    """Return a caller's path as a string. Raises if the effective socket path is invalid."""
    try:
        text = None if given is None else os.fsdecode(given)
    except TypeError:
        raise TypeError(f"socket must be a str or a path, got {given!r:.80}") from None
    path = socket_path(text)
    if "\0" in path:
        raise InvalidError(f"socket path must not contain a NUL character, got {path!r}")
    if len(os.fsencode(os.path.abspath(path))) > SOCKET_PATH_MAX:
        raise InvalidError(f"socket path {path!r} is longer than {SOCKET_PATH_MAX} bytes")
    return text


_open: set[socket.socket] = set()


def connect(path: str) -> socket.socket:
    """Connect to the agent. The socket is in non-blocking mode. Raises OSError."""
    connection = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    try:
        connection.setblocking(False)
        connection.connect(path)
    except BaseException:
        connection.close()
        raise
    _open.add(connection)
    return connection


def why_not_connected(err: OSError) -> str:
    """Return the text of an error of connect, and explain a socket that refuses connections."""
    why = err.strerror or str(err)
    if isinstance(err, ConnectionRefusedError):
        why += (
            "; nobody listens on this socket file: if the agent runs, the file is an old one,"
            " as in a container that mounts it instead of its directory"
        )
    return why


def send_with_pidfd(connection: socket.socket, first: bytes) -> int:
    """Send the first bytes of a connection with a pidfd of this process. Return how many were sent.

    Before Linux 6.5, that is how an agent in another container learns of this process's exit. If there is no
    pidfd, nothing is sent.
    """
    if MACOS:
        return 0  # it has no pidfds, and another system call has their number
    try:
        pidfd = _open_pidfd()
        try:
            rights = socket.SOL_SOCKET, socket.SCM_RIGHTS, struct.pack("i", pidfd)
            return connection.sendmsg([first], [rights], SEND_FLAGS)  # socket.send_fds ignores its flags
        finally:
            os.close(pidfd)
    except OSError, ImportError:
        return 0


def _open_pidfd() -> int:
    if hasattr(os, "pidfd_open"):
        return os.pidfd_open(os.getpid())
    import ctypes  # for a Python that was built with older kernel headers, such as conda's

    pidfd: int = ctypes.CDLL(None, use_errno=True).syscall(_SYS_PIDFD_OPEN, os.getpid(), 0)
    if pidfd < 0:
        raise OSError(ctypes.get_errno(), "pidfd_open")
    return pidfd


def disconnect(connection: socket.socket) -> None:
    """Close a connection that connect made."""
    _open.discard(connection)
    connection.close()


def _in_child() -> None:
    """Close the child's copies of the connections.

    While a copy is open, the agent does not notice that the parent has closed the connection.
    """
    for connection in tuple(_open):
        with contextlib.suppress(OSError):
            os.close(connection.detach())
    _open.clear()


os.register_at_fork(after_in_child=_in_child)

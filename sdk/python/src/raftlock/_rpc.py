"""One gRPC call on a connection of its own, without threads.

This uses raftlock._http2, which is pure Python, and not grpcio. grpcio has threads and
locks of its own in C. They do not survive a fork, and gevent, eventlet and uWSGI do not
know about them. This module needs only a socket and a selector, which gevent, eventlet
and uWSGI replace or support.
"""

import selectors
import struct
import time
import urllib.parse
from collections.abc import Iterable
from typing import Any

from raftlock._abort import Abort
from raftlock._http2 import ProtocolError, Stream, StreamReset
from raftlock._socket import SEND_FLAGS, connect, disconnect, send_with_pidfd, why_not_connected

SERVICE = "/raftlock.v1.RaftLock/"
# The largest response is Reconciled, which lists every wait and held lock of a session.
MESSAGE_BYTES_MAX = 16 << 20
READ_BYTES = 64 << 10

# The gRPC status codes that this package distinguishes.
OK, UNKNOWN, DEADLINE_EXCEEDED, UNIMPLEMENTED, UNAVAILABLE = 0, 2, 4, 12, 14

_PREFIX = struct.Struct(">BI")  # before each message: 1 if it is compressed, then its length


class RpcError(Exception):
    """Raised when a gRPC call ends, even with status OK.

    status is the gRPC status code, and details is the trailer grpc-status-details-bin.
    unsent: there was no connection, so the agent did not get the request.
    """

    def __init__(self, status: int, text: str, details: str = "", *, unsent: bool = False) -> None:
        super().__init__(text)
        self.status, self.text, self.details, self.unsent = status, text, details, unsent


class Rpc:
    """One gRPC call on its own connection. Not thread-safe. Only wait() blocks."""

    def __init__(self, path: str, method: str, metadata: Iterable[tuple[str, str]] = ()) -> None:
        """Connect and begin the call.

        Raises PermissionError if this user may not open the socket, and RpcError for all
        other errors. They are separate because retrying does not fix a PermissionError.
        """
        headers = [
            (":method", "POST"),
            (":scheme", "http"),
            (":path", SERVICE + method),
            (":authority", "localhost"),
            ("te", "trailers"),
            ("content-type", "application/grpc"),
            *metadata,
        ]
        self._http = Stream(headers)
        self._unsent = b""  # bytes that are not written to the socket yet
        self._end: RpcError | None = None
        try:
            self._socket = connect(path)
            try:
                self._selector = selectors.DefaultSelector()
            except OSError:  # too many open files
                disconnect(self._socket)
                raise
        except PermissionError:
            raise
        except OSError as err:
            raise RpcError(UNAVAILABLE, why_not_connected(err), unsent=True) from None
        self._key = self._selector.register(self._socket, selectors.EVENT_READ)
        if method == "Session":
            first = self._http.data_to_send()
            self._unsent = first[send_with_pidfd(self._socket, first) :]

    def close(self) -> None:
        """Close the connection. Calling close again does no harm."""
        self._selector.close()
        disconnect(self._socket)

    def __enter__(self) -> Rpc:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def also_wait_for(self, fd: int) -> None:
        """Make wait return also when fd becomes readable."""
        self._selector.register(fd, selectors.EVENT_READ)

    def send(self, request: Any, last: bool = False) -> None:
        """Send a request. If the agent does not accept all of it now, wait sends the rest.

        last: this is the last request of the call.
        """
        self.queue(request)
        self._http.request_ended = last
        self._send()

    def queue(self, request: Any) -> None:
        """Add a request to what the next send or exchange writes."""
        text = request.SerializeToString()
        self._http.request_body += _PREFIX.pack(0, len(text)) + text

    def exchange(self) -> None:
        """Write, and read what has arrived, without waiting and with as few system calls as possible."""
        self._send()
        if self._end is None:
            self._receive()
        if self._http.request_body:  # the read may have made room for it
            self._send()

    def fileno(self) -> int:
        """Return the socket's file descriptor, which is readable when wait would return at once."""
        return self._socket.fileno()

    def idle(self) -> bool:
        """Whether all requests have been written to the socket."""
        return not self._http.request_body and not self._unsent

    def answers(self) -> list[bytes]:
        """Return the answers that wait has received since the last time.

        Raises RpcError once the call is over and all its answers were returned.
        """
        answers = self._complete_answers()
        if self._end is not None and not answers:
            raise self._end
        return answers

    def wait(self, seconds: float | None) -> None:
        """Wait for the socket to be ready, then read and write. Return at once if the call is over."""
        if self.idle():
            self._send()  # HTTP/2's own replies to what exchange has read
        if self._end is None:
            events = selectors.EVENT_READ | (selectors.EVENT_WRITE if self._unsent else 0)
            if events != self._key.events:
                self._key = self._selector.modify(self._socket, events)
            for key, _ in self._selector.select(seconds):
                if key.fileobj is self._socket:
                    self._receive()
                    self._send()

    def _send(self) -> None:
        if self._end is not None:
            return
        if self._unsent:
            self._write(self._unsent)
        # While the socket is full, further frames stay in the Stream, which limits them.
        if not self._unsent and (data := self._http.data_to_send()):
            self._write(data)

    def _write(self, data: bytes) -> None:
        try:
            self._unsent = data[self._socket.send(data, SEND_FLAGS) :]
        except OSError:
            # A full socket is retried later, and _receive reports a broken socket after it has read the
            # remaining data.
            self._unsent = data

    def _receive(self) -> None:
        try:
            text = self._socket.recv(READ_BYTES)
        except BlockingIOError:
            return
        except OSError as err:
            self._end = RpcError(UNAVAILABLE, err.strerror or str(err))
            return
        if not text:
            self._end = RpcError(UNAVAILABLE, "the agent closed the connection")
            return
        try:
            self._http.receive(text)
        except ProtocolError as err:
            self._end = RpcError(UNAVAILABLE, f"the server on this socket sent invalid HTTP/2: {err}")
        except StreamReset as reset:
            self._end = RpcError(UNAVAILABLE, f"the agent reset the stream (HTTP/2 error {reset.code})")
        if self._http.response_ended:
            self._end = self._outcome()

    def _outcome(self) -> RpcError:
        """Make the RpcError that says how the call ended."""
        headers = self._http.response_headers
        if b"grpc-status" not in headers:
            http = headers.get(b":status", b"?").decode(errors="replace")
            return RpcError(
                UNAVAILABLE,
                f"the server on this socket is not a RaftLock agent (HTTP status {http}, no gRPC status)",
            )
        try:
            status = int(headers[b"grpc-status"])
        except ValueError:
            status = UNKNOWN
        text = urllib.parse.unquote(headers.get(b"grpc-message", b"").decode(errors="replace"))
        details = headers.get(b"grpc-status-details-bin", b"").decode(errors="replace")
        return RpcError(status, text or ("the agent ended the call" if status == OK else ""), details)

    def _complete_answers(self) -> list[bytes]:
        answers, body = [], self._http.response_body
        while len(body) >= _PREFIX.size:
            compressed, size = _PREFIX.unpack_from(body)
            if compressed or size > MESSAGE_BYTES_MAX:
                body.clear()
                problem = "is compressed" if compressed else f"has {size} bytes"
                self._end = RpcError(
                    UNAVAILABLE,
                    f"a response {problem}; expected at most {MESSAGE_BYTES_MAX} bytes, uncompressed",
                )
                break
            if len(body) < _PREFIX.size + size:
                break
            answers.append(bytes(body[_PREFIX.size : _PREFIX.size + size]))
            del body[: _PREFIX.size + size]
        return answers


def call_once(
    path: str, method: str, request: Any, seconds: float, metadata: Iterable[tuple[str, str]]
) -> bytes:
    """Make a call with one request and one answer. Raises the same errors as Rpc."""
    end = time.monotonic() + seconds
    milliseconds = min(max(round(seconds * 1000), 1), 99_999_999)  # gRPC allows eight digits
    abort = Abort.current.get()
    if abort is not None:
        abort.check()
    with Rpc(path, method, [("grpc-timeout", f"{milliseconds}m"), *metadata]) as rpc:
        if abort is not None:
            rpc.also_wait_for(abort.wake.fd)
        rpc.send(request, last=True)
        answers: list[bytes] = []
        while True:
            try:
                answers = (answers + rpc.answers())[:1]  # a faulty server could send any number
            except RpcError as over:
                if over.status == OK and answers:
                    return answers[0]
                raise
            left = end - time.monotonic()
            if left <= 0:
                raise RpcError(DEADLINE_EXCEEDED, "no answer in time")
            rpc.wait(left)
            if abort is not None:
                abort.check()

"""One gRPC call on a connection of its own, without threads.

This uses h2, an HTTP/2 library in pure Python, and not grpcio. grpcio has threads and
locks of its own in C. They do not survive a fork, and gevent, eventlet and uWSGI do not
know about them. This module needs only a socket and a selector, which gevent, eventlet
and uWSGI replace or support.
"""

from __future__ import annotations

import selectors
import struct
import time
import urllib.parse
from collections.abc import Iterable
from typing import Any

from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.events import DataReceived, ResponseReceived, StreamEnded, StreamReset, TrailersReceived
from h2.exceptions import H2Error

from raftlock._abort import Abort
from raftlock._socket import SEND_FLAGS, connect, disconnect, send_with_pidfd

SERVICE = "/raftlock.v1.RaftLock/"
# The largest response is Reconciled, which lists every wait and held lock of a session.
MESSAGE_BYTES_MAX = 16 << 20
READ_BYTES = 64 << 10

# The gRPC status codes that this package distinguishes.
OK, UNKNOWN, DEADLINE_EXCEEDED, UNIMPLEMENTED, UNAVAILABLE = 0, 2, 4, 12, 14

_STREAM = 1  # the id of the only HTTP/2 stream on the connection
# An HTTP/2 frame begins with a header of 9 bytes. Its first three bytes are the length of
# the rest of the frame, and the next byte is the frame's type.
_HEADER_BYTES = 9
_FRAME_BYTES_MAX = _HEADER_BYTES + (16 << 10)  # h2 does not allow the agent to send longer ones
_GOAWAY = 7
# Received data is reported to h2 in portions of this size. h2 reopens its window of 64 KiB when half of it is
# reported, so the agent is never left without room.
_ACKNOWLEDGE_BYTES = 4 << 10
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
        self._http = H2Connection(H2Configuration(client_side=True, header_encoding=None))
        self._http.initiate_connection()
        headers = [
            (":method", "POST"),
            (":scheme", "http"),
            (":path", SERVICE + method),
            (":authority", "localhost"),
            ("te", "trailers"),
            ("content-type", "application/grpc"),
            *metadata,
        ]
        self._http.send_headers(_STREAM, headers)
        self._requests = bytearray()  # requests that are not passed to HTTP/2 yet
        self._last = False  # whether the last request of the call was sent
        self._unsent = b""  # bytes that are not written to the socket yet
        self._received = b""  # the received part of an incomplete frame
        self._answers = bytearray()  # received answers; the last may be incomplete
        self._unacknowledged = 0  # see _ACKNOWLEDGE_BYTES
        self._headers: dict[bytes, bytes] = {}  # the headers and trailers of the response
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
            raise RpcError(UNAVAILABLE, err.strerror or str(err), unsent=True) from None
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
        self._last = last
        self._send()

    def queue(self, request: Any) -> None:
        """Add a request to what the next send or exchange writes."""
        text = request.SerializeToString()
        self._requests += _PREFIX.pack(0, len(text)) + text

    def exchange(self) -> None:
        """Write, and read what has arrived, without waiting and with as few system calls as possible."""
        self._send()
        if self._end is None:
            self._receive()
        if self._requests:  # the read may have made room for them
            self._send()

    def fileno(self) -> int:
        """Return the socket's file descriptor, which is readable when wait would return at once."""
        return self._socket.fileno()

    def idle(self) -> bool:
        """Whether all requests have been written to the socket."""
        return not self._requests and not self._unsent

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
        while self._requests:
            room = min(self._http.local_flow_control_window(_STREAM), self._http.max_outbound_frame_size)
            if room <= 0:
                break  # wait for a flow-control window update
            part = bytes(self._requests[:room])
            del self._requests[:room]
            self._http.send_data(_STREAM, part, end_stream=self._last and not self._requests)
        self._unsent += self._http.data_to_send()
        if self._unsent:
            # Ignore send errors. A full socket is retried later, and _receive reports a broken socket after
            # it has read the remaining data.
            try:
                self._unsent = self._unsent[self._socket.send(self._unsent, SEND_FLAGS) :]
            except OSError:
                pass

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
        self._received += text
        try:
            while len(self._received) >= _HEADER_BYTES:
                size = _HEADER_BYTES + int.from_bytes(self._received[:3], "big")
                if len(self._received) < size <= _FRAME_BYTES_MAX:
                    break
                frame, self._received = self._received[:size], self._received[size:]
                # Drop GOAWAY frames: a stopping agent still answers this call, but h2 would reject the answer
                # after a GOAWAY. This connection starts no other calls.
                if frame[3] != _GOAWAY:
                    for event in self._http.receive_data(frame):
                        self._handle(event)
        except (H2Error, ValueError) as err:
            self._end = RpcError(UNAVAILABLE, f"the server on this socket sent invalid HTTP/2: {err}")

    def _handle(self, event: object) -> None:
        if isinstance(event, DataReceived):
            self._answers += event.data
            self._unacknowledged += event.flow_controlled_length
            if self._unacknowledged >= _ACKNOWLEDGE_BYTES:
                self._http.acknowledge_received_data(self._unacknowledged, _STREAM)
                self._unacknowledged = 0
        elif isinstance(event, ResponseReceived | TrailersReceived):
            self._headers.update(event.headers)
        elif self._end is None:
            if isinstance(event, StreamEnded):
                self._end = self._outcome()
            elif isinstance(event, StreamReset):
                self._end = RpcError(
                    UNAVAILABLE, f"the agent reset the stream (HTTP/2 error {event.error_code})"
                )

    def _outcome(self) -> RpcError:
        """Make the RpcError that says how the call ended."""
        if b"grpc-status" not in self._headers:
            http = self._headers.get(b":status", b"?").decode(errors="replace")
            return RpcError(
                UNAVAILABLE,
                f"the server on this socket is not a RaftLock agent (HTTP status {http}, no gRPC status)",
            )
        try:
            status = int(self._headers[b"grpc-status"])
        except ValueError:
            status = UNKNOWN
        text = urllib.parse.unquote(self._headers.get(b"grpc-message", b"").decode(errors="replace"))
        details = self._headers.get(b"grpc-status-details-bin", b"").decode(errors="replace")
        return RpcError(status, text or ("the agent ended the call" if status == OK else ""), details)

    def _complete_answers(self) -> list[bytes]:
        answers = []
        while len(self._answers) >= _PREFIX.size:
            compressed, size = _PREFIX.unpack_from(self._answers)
            if compressed or size > MESSAGE_BYTES_MAX:
                self._answers.clear()
                problem = "is compressed" if compressed else f"has {size} bytes"
                self._end = RpcError(
                    UNAVAILABLE,
                    f"a response {problem}; expected at most {MESSAGE_BYTES_MAX} bytes, uncompressed",
                )
                break
            if len(self._answers) < _PREFIX.size + size:
                break
            answers.append(bytes(self._answers[_PREFIX.size : _PREFIX.size + size]))
            del self._answers[: _PREFIX.size + size]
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
                answers += rpc.answers()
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

"""The client's side of an HTTP/2 connection (RFC 9113) that has only one stream, without I/O.

It has what a gRPC call needs: no server push, no priorities, and no check of content-length.
The library h2 is general, and with it a lock and its release take 40% more instructions.
The tests compare this module with h2.
"""

import re
import struct
from collections.abc import Iterable

from hpack import Decoder, Encoder, HPACKError

_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
# The first word has the payload's length in 24 bits and the type in 8. The flags and the stream id follow.
_FRAME_HEADER = struct.Struct(">IBI")
_SETTING = struct.Struct(">HI")
_31_BITS = (1 << 31) - 1  # the top bit of a stream id or a window increment is reserved

# Stream ids.
_CONNECTION, _STREAM = 0, 1
# Frame types.
_DATA, _HEADERS, _PRIORITY, _RST_STREAM, _SETTINGS = 0, 1, 2, 3, 4
_PING, _GOAWAY, _WINDOW_UPDATE, _CONTINUATION = 6, 7, 8, 9
# Flags.
_ACK, _END_STREAM, _END_HEADERS, _PADDED, _HAS_PRIORITY = 0x1, 0x1, 0x4, 0x8, 0x20
# Settings.
_ENABLE_PUSH, _INITIAL_WINDOW_SIZE, _MAX_FRAME_SIZE = 2, 4, 5
_MAX_HEADER_LIST_SIZE, _ENABLE_CONNECT_PROTOCOL, _NO_RFC7540_PRIORITIES = 6, 8, 9
# An error code.
_FLOW_CONTROL_ERROR = 3

# The protocol's defaults and limits. Every server accepts frames of the default size.
_PAYLOAD_BYTES_MAX = 16 << 10
_WINDOW_BYTES, _WINDOW_BYTES_MAX = 65_535, _31_BITS
_PAYLOAD_BYTES = {_PRIORITY: 5, _RST_STREAM: 4, _PING: 8, _WINDOW_UPDATE: 4}
_SETTING_RANGES = {
    _ENABLE_PUSH: range(1),
    _INITIAL_WINDOW_SIZE: range(_WINDOW_BYTES_MAX + 1),
    _MAX_FRAME_SIZE: range(_PAYLOAD_BYTES_MAX, 1 << 24),
    _ENABLE_CONNECT_PROTOCOL: range(2),
    _NO_RFC7540_PRIORITIES: range(2),
}

# Our limits on the memory that a server can take up.
_HEADER_LIST_BYTES_MAX = 64 << 10
_HEADER_FRAMES_MAX = 64
_REPLY_BYTES_MAX = 1 << 20

# What makes a response malformed (section 8.2).
_FIELD_NAME = re.compile(rb"[^\x00-\x20A-Z:\x7f-\xff]+")
_BAD_FIELD_VALUE = re.compile(rb"[\0\r\n]|\A[ \t]|[ \t]\Z")
_HTTP1_FIELDS = {b"connection", b"keep-alive", b"proxy-connection", b"transfer-encoding", b"upgrade"}


class ProtocolError(Exception):
    """The server has violated HTTP/2, or exceeded a limit."""


class StreamReset(Exception):
    """The stream has ended with an HTTP/2 error code."""

    def __init__(self, code: int) -> None:
        super().__init__(code)
        self.code = code


class Stream:
    """One request and its response. Not thread-safe.

    The caller appends to request_body, and writes the result of data_to_send to the connection. It passes
    what it reads to receive, and removes what it has used from response_body. Flow control does not wait
    for that, so the caller must limit the size of response_body.
    """

    def __init__(self, headers: Iterable[tuple[str, str]]) -> None:
        self.request_body = bytearray()  # the part that is not in frames yet
        self.request_ended = False  # set this together with the last bytes of request_body
        self.response_body = bytearray()
        self.response_headers: dict[bytes, bytes] = {}  # with the trailers
        self.response_ended = False

        self._outgoing = bytearray(_PREFACE)
        self._incoming = bytearray()  # the beginning of a frame
        self._decoder = Decoder(_HEADER_LIST_BYTES_MAX)
        self._fragments: list[bytes] = []  # of an incomplete header block
        self._block_ends_stream = False
        # How much we may send. The stream's window can be negative after the server has lowered its setting.
        self._connection_window = self._stream_window = self._initial_window = _WINDOW_BYTES
        # How much the server has used of our windows. With one stream, the two are always equal.
        self._consumed = 0

        settings = (_ENABLE_PUSH, 0), (_MAX_HEADER_LIST_SIZE, _HEADER_LIST_BYTES_MAX)
        self._queue(_SETTINGS, 0, _CONNECTION, b"".join(_SETTING.pack(*setting) for setting in settings))
        kind, block = _HEADERS, Encoder().encode(headers)
        while block:
            fragment, block = block[:_PAYLOAD_BYTES_MAX], block[_PAYLOAD_BYTES_MAX:]
            self._queue(kind, 0 if block else _END_HEADERS, _STREAM, fragment)
            kind = _CONTINUATION

    def data_to_send(self) -> bytes:
        """Remove and return the pending frames, with as much of request_body as the windows allow."""
        body = self.request_body
        while body:
            size = min(len(body), self._connection_window, self._stream_window, _PAYLOAD_BYTES_MAX)
            if size <= 0:
                break
            last = self.request_ended and size == len(body)
            self._queue(_DATA, _END_STREAM if last else 0, _STREAM, body[:size])
            del body[:size]
            self._connection_window -= size
            self._stream_window -= size
        if not self._outgoing:
            return b""
        data = bytes(self._outgoing)
        self._outgoing.clear()
        return data

    def receive(self, data: bytes) -> None:
        """Handle the next bytes from the server. Whatever follows the response's end is ignored.

        Raises ProtocolError or StreamReset. After that, or once response_ended is set, do not call it again.
        """
        incoming = self._incoming
        incoming += data
        while len(incoming) >= _FRAME_HEADER.size and not self.response_ended:
            length_and_type, flags, stream_id = _FRAME_HEADER.unpack_from(incoming)
            end = _FRAME_HEADER.size + (length_and_type >> 8)
            if len(incoming) < end:
                break  # the length has 24 bits, so at most 16 MiB wait here
            payload = incoming[_FRAME_HEADER.size : end]
            del incoming[:end]
            self._on_frame(length_and_type & 0xFF, flags, stream_id & _31_BITS, payload)

    def _queue(self, kind: int, flags: int, stream_id: int, payload: bytes | bytearray) -> None:
        self._outgoing += _FRAME_HEADER.pack(len(payload) << 8 | kind, flags, stream_id) + payload

    def _reply(self, kind: int, flags: int, stream_id: int, payload: bytes | bytearray) -> None:
        if len(self._outgoing) > _REPLY_BYTES_MAX:
            raise ProtocolError("it keeps sending frames, and does not read the replies")
        self._queue(kind, flags, stream_id, payload)

    def _on_frame(self, kind: int, flags: int, stream_id: int, payload: bytearray) -> None:
        if kind == _GOAWAY:
            return  # a stopping agent still answers this request, and we start no other
        size = len(payload)
        if size > _PAYLOAD_BYTES_MAX or size != _PAYLOAD_BYTES.get(kind, size):
            raise ProtocolError(f"a frame of type {kind} has {size} bytes")
        if self._fragments and kind != _CONTINUATION:
            raise ProtocolError(f"a frame of type {kind} interrupts a header block")

        if kind == _DATA and stream_id == _STREAM:
            self._on_data(flags, payload)
        elif kind == _WINDOW_UPDATE and stream_id in (_CONNECTION, _STREAM):
            self._on_window_update(stream_id, int.from_bytes(payload) & _31_BITS)
        elif kind == _PING and stream_id == _CONNECTION:
            if not flags & _ACK:
                self._reply(_PING, _ACK, _CONNECTION, payload)
        elif kind == _SETTINGS and stream_id == _CONNECTION:
            self._on_settings(flags, payload)
        elif kind == _HEADERS and stream_id == _STREAM:
            self._block_ends_stream = bool(flags & _END_STREAM)
            priority_bytes = _PAYLOAD_BYTES[_PRIORITY] if flags & _HAS_PRIORITY else 0
            self._on_fragment(flags, _content(flags, payload, skip=priority_bytes))
        elif kind == _CONTINUATION and stream_id == _STREAM and self._fragments:
            self._on_fragment(flags, payload)
        elif kind == _RST_STREAM and stream_id == _STREAM:
            raise StreamReset(int.from_bytes(payload))
        elif kind in (_PRIORITY, _RST_STREAM) and stream_id != _CONNECTION:
            pass  # neither a priority nor another stream's end affects this stream
        elif kind <= _CONTINUATION:  # higher types are extensions, which must be ignored
            raise ProtocolError(f"unexpected frame of type {kind} on stream {stream_id}")

    def _on_data(self, flags: int, payload: bytearray) -> None:
        if not self.response_headers:
            raise ProtocolError("data arrived before the headers")
        self.response_body += _content(flags, payload) if flags & _PADDED else payload
        if flags & _END_STREAM:
            self.response_ended = True
            return
        self._consumed += len(payload)  # padding counts too
        if self._consumed > _WINDOW_BYTES // 2:
            for stream_id in _CONNECTION, _STREAM:
                self._reply(_WINDOW_UPDATE, 0, stream_id, self._consumed.to_bytes(4))
            self._consumed = 0

    def _on_window_update(self, stream_id: int, increment: int) -> None:
        if increment == 0:
            raise ProtocolError("a window update adds nothing")
        if stream_id == _CONNECTION:
            self._connection_window += increment
            if self._connection_window > _WINDOW_BYTES_MAX:
                raise ProtocolError("the connection's window overflows")
        else:
            self._stream_window += increment
            if self._stream_window > _WINDOW_BYTES_MAX:
                raise StreamReset(_FLOW_CONTROL_ERROR)

    def _on_settings(self, flags: int, payload: bytearray) -> None:
        if len(payload) % _SETTING.size or (flags & _ACK and payload):
            raise ProtocolError(f"a SETTINGS frame has {len(payload)} bytes")
        if flags & _ACK:
            return
        settings = dict(_SETTING.iter_unpack(payload))
        for setting, value in settings.items():
            if setting in _SETTING_RANGES and value not in _SETTING_RANGES[setting]:
                raise ProtocolError(f"setting {setting} has the value {value}")
        # No other setting matters, because our only header block is already encoded.
        initial_window = settings.get(_INITIAL_WINDOW_SIZE, self._initial_window)
        self._stream_window += initial_window - self._initial_window
        self._initial_window = initial_window
        if self._stream_window > _WINDOW_BYTES_MAX:
            raise ProtocolError("the stream's window overflows")
        self._reply(_SETTINGS, _ACK, _CONNECTION, b"")

    def _on_fragment(self, flags: int, fragment: bytearray) -> None:
        self._fragments.append(bytes(fragment))
        if len(self._fragments) > _HEADER_FRAMES_MAX:
            raise ProtocolError(f"a header block has more than {_HEADER_FRAMES_MAX} frames")
        if not flags & _END_HEADERS:
            return
        block, self._fragments = b"".join(self._fragments), []
        try:
            fields = self._decoder.decode(block, raw=True)
        except (HPACKError, IndexError, TypeError, ValueError) as err:  # hpack does not wrap all its errors
            raise ProtocolError(f"a header block cannot be decoded: {err}") from None
        self._on_fields(list(fields))

    def _on_fields(self, fields: list[tuple[bytes, bytes]]) -> None:
        if self.response_headers:
            if not self._block_ends_stream:
                raise ProtocolError("the trailers do not end the stream")
            _check_fields(fields)
        else:
            name, status = fields[0] if fields else (b"", b"")
            if name != b":status" or _BAD_FIELD_VALUE.search(status):
                raise ProtocolError("the headers do not begin with a status")
            _check_fields(fields[1:])
            if status.startswith(b"1"):
                if self._block_ends_stream:
                    raise ProtocolError("an interim response ends the stream")
                return  # the final response follows
        self.response_headers.update(fields)
        self.response_ended = self._block_ends_stream


def _content(flags: int, payload: bytearray, *, skip: int = 0) -> bytearray:
    """Return a payload without its padding, and without the first `skip` bytes of the rest."""
    start, end = skip, len(payload)
    if flags & _PADDED:
        start, end = start + 1, end - int.from_bytes(payload[:1])
    if start > end:
        raise ProtocolError("a frame is too short for its padding or priority")
    return payload[start:end]


def _check_fields(fields: Iterable[tuple[bytes, bytes]]) -> None:
    """Raise ProtocolError unless all fields are well-formed, and none is a pseudo-header."""
    for name, value in fields:
        if not _FIELD_NAME.fullmatch(name) or _BAD_FIELD_VALUE.search(value):
            raise ProtocolError(f"the header {name!r:.80} is malformed")
        if name in _HTTP1_FIELDS or (name == b"te" and value.lower() != b"trailers"):
            raise ProtocolError(f"the header {name!r} belongs to HTTP/1")

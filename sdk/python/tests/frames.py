"""HTTP/2 frames for tests, valid or not. This shares no code with raftlock._http2."""

from typing import NamedTuple

from hpack import Encoder

DATA, HEADERS, PRIORITY, RST_STREAM, SETTINGS = range(5)
PUSH_PROMISE, PING, GOAWAY, WINDOW_UPDATE, CONTINUATION = range(5, 10)
ACK, END_STREAM, END_HEADERS, PADDED, HAS_PRIORITY = 1, 1, 4, 8, 32
ENABLE_PUSH, INITIAL_WINDOW_SIZE, MAX_FRAME_SIZE = 2, 4, 5

WINDOW, WINDOW_MAX, PAYLOAD_MAX = 65_535, (1 << 31) - 1, 16 << 10
REQUEST = [(":method", "POST"), (":scheme", "http"), (":path", "/call"), (":authority", "localhost")]
STATUS = (":status", "200")


class Frame(NamedTuple):
    kind: int
    flags: int
    stream_id: int
    payload: bytes = b""

    def __bytes__(self) -> bytes:
        length = len(self.payload).to_bytes(3)
        return length + bytes([self.kind, self.flags]) + self.stream_id.to_bytes(4) + self.payload


def join(*frames: Frame) -> bytes:
    return b"".join(map(bytes, frames))


def split(data: bytes) -> list[Frame]:
    """Return the complete frames with which data begins."""
    frames = []
    while len(data) >= (end := 9 + int.from_bytes(data[:3])):
        frames.append(Frame(data[3], data[4], int.from_bytes(data[5:9]), data[9:end]))
        data = data[end:]
    return frames


def headers(*fields: tuple[str, str], flags: int = 0) -> Frame:
    return Frame(HEADERS, END_HEADERS | flags, 1, Encoder().encode(fields, huffman=False))


def setting(identifier: int, value: int) -> Frame:
    return Frame(SETTINGS, 0, 0, identifier.to_bytes(2) + value.to_bytes(4))


def window_update(stream_id: int, increment: int) -> Frame:
    return Frame(WINDOW_UPDATE, 0, stream_id, increment.to_bytes(4))

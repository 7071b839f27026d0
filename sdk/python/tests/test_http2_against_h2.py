"""Compares our HTTP/2 with the library h2, which is first the server and then a second client."""

import random
from collections.abc import Iterator
from dataclasses import dataclass, field

import frames as f
import pytest
from conftest import SEEDS
from frames import Frame
from hpack import Encoder

from raftlock._http2 import ProtocolError, Stream, StreamReset

pytest.importorskip("h2", reason="requirements/oldest.txt leaves h2 out")

from h2 import events
from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.exceptions import H2Error
from h2.settings import Settings

ROOM_MAX = 3 * f.WINDOW
SENT = bytes(10_000)  # each client has sent this before the server's first frame
RESERVED_BIT = 1 << 31  # of a stream id or a window increment
H2_EXTENSIONS = 0x0A, 0x0C, 0x10  # the frame types ALTSVC, ORIGIN and PRIORITY_UPDATE


def pieces(rng: random.Random, data: bytes) -> Iterator[bytes]:
    while data:
        size = rng.choice([1, 1, 2, 8, 9, 10, rng.randint(1, 100), rng.randint(1, len(data))])
        yield data[:size]
        data = data[size:]


@pytest.mark.parametrize("seed", SEEDS)
def test_h2_echoes_a_request(seed: int) -> None:
    """h2 raises an error if we exceed a window or the frame size, and the echo stops if ours stay closed."""
    rng = random.Random(seed)
    request = [*f.REQUEST, ("tracestate", "~" * (11_000 if seed % 5 == 0 else 10))]  # 11,000: two frames
    body = rng.randbytes(rng.randint(3 * f.WINDOW, 5 * f.WINDOW))
    client = Stream(request)
    client.request_body += body
    client.request_ended = True
    server = H2Connection(H2Configuration(client_side=False, header_encoding="ascii"))
    server.initiate_connection()
    echo, ended, seen = bytearray(), False, None

    for _ in range(10_000):
        for event in server.receive_data(client.data_to_send()):
            match event:
                case events.RequestReceived():
                    seen = event.headers
                    server.send_headers(1, [f.STATUS])
                case events.DataReceived():
                    echo += event.data
                case events.StreamEnded():
                    ended = True
        server.increment_flow_control_window(rng.randint(1, 30_000), rng.choice([None, 1]))
        padding = rng.choice([None, 0, 255])
        size = min(server.local_flow_control_window(1), f.PAYLOAD_MAX) - 256
        if echo and size > 0:
            server.send_data(1, bytes(echo[:size]), pad_length=padding)
            del echo[:size]
        if ended and not echo:
            server.send_headers(1, [("grpc-status", "0")], end_stream=True)
        for piece in pieces(rng, server.data_to_send()):
            client.receive(piece)
        if client.response_ended:
            break

    assert seen == request
    assert not server.remote_settings.enable_push
    assert client.response_body == body
    assert client.response_headers == {b":status": b"200", b"grpc-status": b"0"}


@dataclass
class Outcome:
    """What a client has made of a server's frames. Only an open stream has replies and room."""

    state: str = "open"
    headers: dict[bytes, bytes] = field(default_factory=dict)
    body: bytes = b""
    replies: list[Frame] = field(default_factory=list)
    room: int = 0  # how much it may send, up to ROOM_MAX


def acknowledgements(data: bytes) -> list[Frame]:
    return [frame for frame in f.split(data) if frame.kind in (f.SETTINGS, f.PING)]


def our_outcome(rng: random.Random, data: bytes) -> Outcome:
    client, outcome = Stream(f.REQUEST), Outcome()
    client.request_body += SENT
    client.data_to_send()
    try:
        for piece in pieces(rng, data):
            client.receive(piece)
            if client.response_ended:
                outcome.state = "ended"
                break
    except ProtocolError:
        outcome.state = "invalid"
    except StreamReset as reset:
        outcome.state = f"reset {reset.code}"
    outcome.headers, outcome.body = client.response_headers, bytes(client.response_body)
    if outcome.state == "open":
        client.request_body += bytes(ROOM_MAX)
        outcome.replies = acknowledgements(client.data_to_send())
        outcome.room = ROOM_MAX - len(client.request_body)
    return outcome


def h2_outcome(data: bytes) -> Outcome | None:
    """Return None if the frames meet one of the known differences."""
    client, outcome = H2Connection(H2Configuration(normalize_inbound_headers=False)), Outcome()
    client.local_settings = Settings(initial_values={f.ENABLE_PUSH: 0})
    client.initiate_connection()
    client.send_headers(1, f.REQUEST)
    client.send_data(1, SENT)
    client.data_to_send()
    for frame in f.split(data):
        if is_judged_differently(frame):
            return None
        if frame.kind == f.GOAWAY:
            continue  # h2 would reject the rest of the response, which the protocol allows
        try:
            for event in client.receive_data(bytes(frame)):
                record(event, client, outcome)
        except (H2Error, ValueError) as err:
            if any(check in str(err) for check in ("content-length", "BodyLength", "depend on itself")):
                return None  # we use neither the length nor priorities, and so do not check them
            outcome.state = "invalid"
        if outcome.state != "open":
            return outcome
    outcome.replies = acknowledgements(client.data_to_send())
    outcome.room = max(0, min(client.local_flow_control_window(1), ROOM_MAX))
    return outcome


def is_judged_differently(frame: Frame) -> bool:
    """Whether h2 parses a frame that we ignore, or may put off an error that we report at once."""
    if frame.kind == f.PUSH_PROMISE:
        return not frame.flags & f.END_HEADERS
    if frame.kind == f.HEADERS:
        return frame.stream_id & ~RESERVED_BIT != 1
    return frame.kind in H2_EXTENSIONS


def record(event: events.Event, client: H2Connection, outcome: Outcome) -> None:
    match event:
        case events.ResponseReceived() | events.TrailersReceived():
            outcome.headers.update(event.headers)
        case events.DataReceived():
            outcome.body += event.data
            client.acknowledge_received_data(event.flow_controlled_length, 1)
        case events.StreamEnded():
            outcome.state = "ended"
        case events.StreamReset():
            outcome.state = f"reset {event.error_code}"


class RandomServer:
    """Makes the frames of one valid response, which may be unfinished."""

    def __init__(self, rng: random.Random) -> None:
        self.rng, self.encoder = rng, Encoder()

    def frames(self) -> Iterator[Frame]:
        rng = self.rng
        yield Frame(f.SETTINGS, 0, 0)
        if rng.random() < 0.1:
            yield from self.header_block([(":status", "103")], 0)
        yield from self.header_block([f.STATUS, ("content-type", "application/grpc"), ("a", "b")], 0)
        for _ in range(rng.randrange(12)):
            yield self.data(0) if rng.random() < 0.3 else self.control()
        match rng.choice(["trailers", "data", "reset", "unfinished", "unfinished"]):
            case "trailers":
                yield from self.header_block([("grpc-status", "0"), ("a", "b")], f.END_STREAM)
            case "data":
                yield self.data(f.END_STREAM)
            case "reset":
                yield Frame(f.RST_STREAM, 0, 1, rng.randrange(20).to_bytes(4))

    def control(self) -> Frame:
        rng = self.rng
        choices = [
            f.window_update(0, rng.randint(1, f.WINDOW)),
            f.window_update(1, rng.randint(1, f.WINDOW)),
            f.setting(f.INITIAL_WINDOW_SIZE, rng.choice([0, rng.randrange(2 * f.WINDOW)])),
            f.setting(rng.choice([1, 3, f.MAX_FRAME_SIZE, 6, 99]), f.PAYLOAD_MAX + rng.randrange(2)),
            Frame(f.SETTINGS, f.ACK, 0),
            Frame(f.PING, rng.choice([0, f.ACK]), 0, rng.randbytes(8)),
            Frame(f.GOAWAY, 0, 0, (1).to_bytes(4) + bytes(4)),
            Frame(f.PRIORITY, 0, rng.choice([1, 3]), bytes(5)),
            Frame(
                rng.randrange(max(H2_EXTENSIONS) + 1, 256),
                rng.randrange(256),
                rng.randrange(4),
                rng.randbytes(4),
            ),
        ]
        return rng.choice(choices)

    def data(self, flags: int) -> Frame:
        size = self.rng.choice([0, 1, 50, f.PAYLOAD_MAX])
        return self.maybe_padded(Frame(f.DATA, flags, 1, self.rng.randbytes(size)))

    def header_block(self, fields: list[tuple[str, str]], flags: int) -> list[Frame]:
        rng = self.rng
        block = self.encoder.encode(fields, huffman=rng.random() < 0.5)
        cuts = sorted(rng.randint(0, len(block)) for _ in range(rng.randrange(3)))
        first, *rest = (block[start:end] for start, end in zip([0, *cuts], [*cuts, len(block)]))
        if rng.random() < 0.3:
            flags, first = flags | f.HAS_PRIORITY, bytes(5) + first
        frames = [self.maybe_padded(Frame(f.HEADERS, flags, 1, first))]
        frames += [Frame(f.CONTINUATION, 0, 1, fragment) for fragment in rest]
        frames[-1] = frames[-1]._replace(flags=frames[-1].flags | f.END_HEADERS)
        return frames

    def maybe_padded(self, frame: Frame) -> Frame:
        padding = self.rng.choice([0, 1, 255])
        payload = bytes([padding]) + frame.payload + bytes(padding)
        if self.rng.random() < 0.6 or len(payload) > f.PAYLOAD_MAX:
            return frame
        return frame._replace(flags=frame.flags | f.PADDED, payload=payload)


def damaged(rng: random.Random, frames: list[Frame]) -> bytes:
    """Change, drop or repeat one frame, or replace it with another."""
    at = rng.randrange(len(frames))
    frame = frames[at]
    flipped = bytearray(bytes(frame))
    flipped[rng.randrange(min(len(flipped), 50))] ^= 1 << rng.randrange(8)
    extreme = rng.choice([0, 1, 2, 1 << 24, f.WINDOW_MAX - f.WINDOW, f.WINDOW_MAX, RESERVED_BIT | 1])
    choices: list[bytes | bytearray | Frame] = [
        *[flipped] * 4,
        b"",
        bytes(frame) * 2,
        rng.choice(frames),
        frame._replace(kind=rng.randrange(f.CONTINUATION + 1)),
        frame._replace(flags=rng.randrange(256)),
        frame._replace(stream_id=rng.choice([0, 1, 2, 3, RESERVED_BIT | frame.stream_id])),
        frame._replace(payload=frame.payload[: rng.randint(0, len(frame.payload))]),
        frame._replace(payload=frame.payload + rng.randbytes(1)),
        f.window_update(rng.randrange(2), extreme),
        f.setting(rng.randrange(10), extreme),
    ]
    return f.join(*frames[:at]) + bytes(rng.choice(choices)) + f.join(*frames[at + 1 :])


@pytest.mark.parametrize("seed", SEEDS)
def test_valid_frames_mean_the_same_as_to_h2(seed: int) -> None:
    rng = random.Random(seed)
    for _ in range(25):
        data = f.join(*RandomServer(rng).frames())
        ours = our_outcome(rng, data)
        assert ours == h2_outcome(data)
        assert ours.state != "invalid"


@pytest.mark.parametrize("seed", SEEDS)
def test_damaged_frames_mean_the_same_as_to_h2(seed: int) -> None:
    rng = random.Random(seed)
    compared = 0
    for _ in range(150):
        data = damaged(rng, list(RandomServer(rng).frames()))
        ours, theirs = our_outcome(rng, data), h2_outcome(data)
        if theirs is not None:
            assert ours == theirs
            compared += 1
    assert compared > 120, "the known differences hide too much"

"""A gRPC call on a socket: its errors for a server's frames, its limits, and the largest messages."""

import contextlib
import socket
from collections.abc import Iterator
from pathlib import Path

import frames as f
import pytest
from frames import STATUS, Frame, headers
from google.protobuf.wrappers_pb2 import BytesValue

import raftlock
from raftlock._checks import METADATA_BYTES_MAX, NAME_BYTES_MAX
from raftlock._rpc import MESSAGE_BYTES_MAX, OK, UNAVAILABLE, Rpc, RpcError

INVALID = "^the server on this socket sent invalid HTTP/2: "
PING = Frame(f.PING, 0, 0, b"12345678")
TRAILERS = headers(("grpc-status", "0"), flags=f.END_STREAM)


class Call:
    """Both ends of a call, which take turns on one thread."""

    def __init__(self, rpc: Rpc, server: socket.socket) -> None:
        self.rpc, self.server = rpc, server
        self.answers: list[bytes] = []

    def respond(self, data: bytes) -> None:
        """Let the client read data. Raises RpcError if that ends the call."""
        for start in range(0, len(data), 4096):
            self.server.sendall(data[start : start + 4096])
            self.rpc.wait(0)
            while answers := self.rpc.answers():
                self.answers += answers

    def written(self) -> bytes:
        """Return all that the client can write now."""
        data = bytearray()
        with contextlib.suppress(BlockingIOError):
            while True:
                self.rpc.wait(0)
                data += self.server.recv(1 << 20)
        return bytes(data)


@pytest.fixture
def call(tmp_path: Path) -> Iterator[Call]:
    path = str(tmp_path / "s")
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(path)
        listener.listen()
        with Rpc(path, "Get") as rpc, listener.accept()[0] as server:
            server.setblocking(False)
            it = Call(rpc, server)
            it.written()
            yield it


INVALID_RESPONSES = {
    "a frame that is too long": [headers(STATUS), Frame(f.DATA, 0, 1, bytes(f.PAYLOAD_MAX + 1))],
    "data before the headers": [Frame(f.DATA, 0, 1, b"x")],
    "too much padding": [headers(STATUS), Frame(f.DATA, f.PADDED, 1, b"\2x")],
    "padding over the priority": [Frame(f.HEADERS, f.PADDED | f.HAS_PRIORITY, 1, b"\1" + bytes(5))],
    "another stream": [headers(STATUS)._replace(stream_id=3)],
    "a push": [Frame(f.PUSH_PROMISE, 0, 1, (2).to_bytes(4))],
    "an interrupted header block": [Frame(f.HEADERS, 0, 1), PING],
    "endless continuations": [Frame(f.HEADERS, 0, 1), *[Frame(f.CONTINUATION, 0, 1)] * 64],
    "a small block of huge headers": [headers(STATUS, *[("a", "b" * 4000)] * 20)],
    "an unknown header index": [Frame(f.HEADERS, f.END_HEADERS, 1, b"\xfe")],
    "no status": [headers(("grpc-status", "0"))],
    "two statuses": [headers(STATUS, STATUS)],
    "an upper-case name": [headers(STATUS, ("A", "b"))],
    "a line break in a value": [headers(STATUS, ("a", "b\nc"))],
    "a header of HTTP/1": [headers(STATUS, ("connection", "close"))],
    "only an interim response": [headers((":status", "100"), flags=f.END_STREAM)],
    "trailers without an end": [headers(STATUS), headers(("grpc-status", "0"))],
    "a window that overflows": [f.window_update(0, f.WINDOW_MAX)],
    "a setting that overflows": [f.window_update(1, 1), f.setting(f.INITIAL_WINDOW_SIZE, f.WINDOW_MAX)],
}


@pytest.mark.parametrize("case", INVALID_RESPONSES)
def test_invalid_response(call: Call, case: str) -> None:
    with pytest.raises(RpcError, match=INVALID) as raised:
        call.respond(f.join(*INVALID_RESPONSES[case]))
    assert raised.value.status == UNAVAILABLE


@pytest.mark.parametrize(
    ("frame", "status", "text"),
    [
        (Frame(f.RST_STREAM, 0, 1, b"\0\0\0\7"), UNAVAILABLE, "the agent reset the stream (HTTP/2 error 7)"),
        (f.window_update(1, f.WINDOW_MAX), UNAVAILABLE, "the agent reset the stream (HTTP/2 error 3)"),
        (headers(STATUS, ("grpc-status", "8"), ("grpc-message", "a%20b"), flags=f.END_STREAM), 8, "a b"),
        (
            headers((":status", "404"), flags=f.END_STREAM),
            UNAVAILABLE,
            "the server on this socket is not a RaftLock agent (HTTP status 404, no gRPC status)",
        ),
    ],
)
def test_one_frame_ends_the_call(call: Call, frame: Frame, status: int, text: str) -> None:
    with pytest.raises(RpcError) as raised:
        call.respond(bytes(frame))
    assert (raised.value.status, raised.value.text) == (status, text)


def test_an_http1_server_closes_the_connection(call: Call) -> None:
    call.respond(b"HTTP/1.1 400 Bad Request\r\n\r\n")
    call.server.close()
    call.rpc.wait(0)
    with pytest.raises(RpcError, match=r"^the agent closed the connection$"):
        call.rpc.answers()


def test_an_answer_survives_goaway_before_it_and_a_reset_after_it(call: Call) -> None:
    goaway, reset = Frame(f.GOAWAY, 0, 0, (1).to_bytes(4) + bytes(4)), Frame(f.RST_STREAM, 0, 1, bytes(4))
    with pytest.raises(RpcError) as raised:
        call.respond(f.join(goaway, headers(STATUS), Frame(f.DATA, 0, 1, b"\0\0\0\0\1x"), TRAILERS, reset))
    assert (raised.value.status, call.answers) == (OK, [b"x"])


def test_padding_reopens_both_windows(call: Call) -> None:
    call.respond(f.join(headers(STATUS), *[Frame(f.DATA, f.PADDED, 1, b"\xff" + bytes(255))] * 256))
    assert f.split(call.written()) == [f.window_update(0, 32 << 10), f.window_update(1, 32 << 10)] * 2


def test_unread_replies_are_limited(call: Call) -> None:
    with pytest.raises(RpcError, match=INVALID + ".* does not read"):
        call.respond(bytes(PING) * 500_000)


def test_a_full_socket_loses_nothing(call: Call) -> None:
    request = BytesValue(value=bytes(range(256)) * (16 << 10))
    call.respond(f.join(f.window_update(0, 8 << 20), f.window_update(1, 8 << 20)))
    call.rpc.send(request, last=True)
    call.respond(bytes(PING))
    assert not call.rpc.idle()
    *data, reply = f.split(call.written())
    assert b"".join(frame.payload for frame in data)[5:] == request.SerializeToString()
    assert [frame.flags for frame in data] == [0] * (len(data) - 1) + [f.END_STREAM]
    assert reply == PING._replace(flags=f.ACK)
    assert call.rpc.idle()


def test_the_largest_answer(call: Call) -> None:
    call.respond(f.join(headers(STATUS), Frame(f.DATA, 0, 1, MESSAGE_BYTES_MAX.to_bytes(5))))
    call.respond(bytes(Frame(f.DATA, 0, 1, bytes(f.PAYLOAD_MAX))) * (MESSAGE_BYTES_MAX // f.PAYLOAD_MAX))
    assert [len(answer) for answer in call.answers] == [MESSAGE_BYTES_MAX]
    with pytest.raises(RpcError, match=f"a response has {MESSAGE_BYTES_MAX + 1} bytes"):
        call.respond(bytes(Frame(f.DATA, 0, 1, (MESSAGE_BYTES_MAX + 1).to_bytes(5))))


def test_the_largest_locks_on_a_real_agent(client: raftlock.Client) -> None:
    """The requests and the list each fill the flow-control windows several times."""
    metadata = {"k": "v" * (METADATA_BYTES_MAX - 1)}
    length = NAME_BYTES_MAX - 16  # through a tenant's agent, the tenant's prefix counts too
    names = [f"largest/{n:03}".ljust(length, "x") for n in range(150)]
    with contextlib.ExitStack() as held:
        for name in names:
            held.enter_context(client.lock(name, metadata=metadata, timeout=60))
        listed = {lock.name: lock.metadata for lock in client.locks(prefix="largest/")}
    assert listed == dict.fromkeys(names, metadata)

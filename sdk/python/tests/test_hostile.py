"""Agents that send wrong or broken answers, and servers that are no agents.

Callers get a RaftLockError, or wait no longer than their timeout. A lock is valid only if the
agent has granted it. Once there is a working agent, the client uses it.
"""

import base64
import contextlib
import random
import socket
import threading
import time

import grpc
import pytest
from conftest import SEEDS
from fake import GONE, HELD, OK, WAITING, FakeSession, ask, pb
from google.rpc import error_details_pb2, status_pb2
from test_session import SERVICE, Served

import raftlock
from raftlock._clock import SECOND
from raftlock._core.core import Core, StreamOver
from raftlock._rpc import RpcError
from raftlock._rpc_errors import call_error


class Liar:
    """Makes random responses. Their numbers are close to those with which the session compares them."""

    def __init__(self, rng: random.Random, core: Core) -> None:
        self.rng, self.core = rng, core

    def number(self) -> int:
        now, seq = self.core.clock(), self.core.requests.last_seq
        near = [0, 1, 2, seq, seq + 1, self.core.attach_seq, now, now + 1]
        near += [now + SECOND, 1 << 63, (1 << 64) - 1]
        return self.rng.choice(near)

    def flag(self) -> bool:
        return self.rng.random() < 0.5

    def reason(self) -> int:
        return OK if self.flag() else self.rng.choice([*pb.Reason.values(), 999, -1])

    def standing(self) -> pb.Standing:
        return pb.Standing(
            seq=self.number(),
            state=self.rng.choice([HELD, HELD, WAITING, GONE, 0, 999]),
            token=self.rng.choice([0, 1, 1, 2]),
            deadline_nanos=self.number(),
            revoked=self.rng.random() < 0.2,
            reason=self.reason(),
        )

    def answer(self) -> pb.Answer:
        standing = self.standing() if self.flag() else None
        seq = standing.seq if standing and self.flag() else self.number()
        return pb.Answer(
            seq=seq, reason=self.reason(), unknown=self.flag(), standing=standing, ttl_nanos=self.number()
        )

    def attached(self) -> pb.Attached:
        return pb.Attached(
            seq=self.core.attach_seq if self.flag() else self.number(),
            reason=self.reason(),
            deadline_nanos=self.number(),
            ttl_nanos=self.number(),
            clock_nanos=self.core.clock() if self.rng.random() < 0.9 else self.number(),
            stream_bound=self.rng.random() < 0.1,
        )

    def response(self) -> pb.SessionResponse:
        few = range(self.rng.randrange(4))
        kind = self.rng.choice(
            ["attached", "answer", "update", "lease", "reconciled", "converted", "reach", "ended", ""]
        )
        if kind == "ended" and self.rng.random() < 0.8:
            kind = "answer"
        body = {
            "attached": self.attached,
            "answer": self.answer,
            "update": lambda: pb.Update(standing=self.standing()),
            "lease": lambda: pb.Lease(deadline_nanos=self.number(), clock_nanos=self.number()),
            "reconciled": lambda: pb.Reconciled(
                standings=[self.standing() for _ in few],
                answers=[self.answer() for _ in few],
                unseen=[self.number() for _ in few],
            ),
            "converted": lambda: pb.Converted(
                hold=self.number(), reason=self.reason(), standing=self.standing()
            ),
            "reach": lambda: pb.Reach(reason=self.reason()),
            "ended": lambda: pb.Ended(reason=self.reason()),
        }
        return pb.SessionResponse(**{kind: body[kind]()}) if kind else pb.SessionResponse()


def deadlines(m: pb.SessionResponse) -> list[int]:
    """Return all deadlines in a response."""
    standings = [m.answer.standing, m.update.standing, *m.reconciled.standings]
    standings += [a.standing for a in m.reconciled.answers]
    return [m.lease.deadline_nanos, m.attached.deadline_nanos, *(st.deadline_nanos for st in standings)]


def speak(core: Core) -> None:
    """Send all messages that are due now. Their number must be limited, whatever the agent sent."""
    for _ in range(2000):
        message, pause = core.next_message()
        if message is None:
            assert pause > 0
            return
        message.SerializeToString()
    raise AssertionError("it goes on sending")


def redial(core: Core, why: str, jitter: float) -> None:
    core.stream_closing(why)
    assert 0 < core.stream_closed(why, jitter) <= SECOND
    core.attach()


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.search
def test_whatever_an_agent_answers(seed):
    """The stream breaks or the session ends, but no lock is valid without a grant or past its deadline."""
    rng = random.Random(seed)
    for _ in range(10):
        now = [3600 * SECOND]
        session = FakeSession(ttl=2 * SECOND, clock=lambda now=now: now[0])
        core = session.core
        liar = Liar(rng, core)
        locks, tokens, lost, told = [], {}, set(), 0
        core.attach()
        while core.err is None and core.stream.number < 20:
            try:
                if len(locks) < 5 and rng.random() < 0.3:
                    locks.append(ask(session, rng.choice("ab")))
                elif rng.random() < 0.1:
                    core.change_ttl(SECOND + rng.randrange(2 * SECOND))
            except raftlock.RaftLockError:
                pass
            said = liar.response()
            told = max(told, *deadlines(said))
            try:
                core.receive(said)
            except StreamOver as over:
                redial(core, str(over), rng.random())
            speak(core)
            core.check_deadlines()
            for lock in locks:
                if not lock.valid():
                    if lock in tokens:
                        lost.add(lock)
                    continue
                assert lock not in lost, "it came back"
                assert lock.token == tokens.setdefault(lock, lock.token) > 0
                assert now[0] < told
            now[0] += rng.randrange(SECOND // 4)
        assert core.err is None or isinstance(core.err, raftlock.RaftLockError)


class Nonsense(Served):
    """An agent whose answers are damaged on the way, as long as rng is set."""

    rng: random.Random | None = None

    def handlers(self):
        read = pb.SessionRequest.FromString
        session = grpc.stream_stream_rpc_method_handler(self.session, read, self.spoil)
        return grpc.method_handlers_generic_handler(SERVICE, {"Session": session})

    def spoil(self, m: pb.SessionResponse) -> bytes:
        said = m.SerializeToString()
        return said if self.rng is None or self.rng.random() < 0.3 else spoilt(said, self.rng)


def spoilt(said: bytes, rng: random.Random) -> bytes:
    """Change, remove or repeat some bytes."""
    text = bytearray(said)
    for _ in range(rng.randrange(4)):
        at = rng.randrange(len(text) + 1)
        text[at : at + rng.randrange(4)] = rng.randbytes(rng.randrange(4))
    at = rng.randrange(len(text) + 1)
    return bytes(rng.choice([text, text, text[:at], text + text[at:], rng.randbytes(at)]))


@pytest.mark.parametrize("seed", [*SEEDS[:3], 9195885500534])
@pytest.mark.search
def test_an_agent_that_speaks_nonsense(seed, tmp_path):
    path = str(tmp_path / "agent.sock")
    agent = Nonsense(path)
    agent.rng = random.Random(seed)
    try:
        with raftlock.Client(path, ttl=5) as client:
            for _ in range(20):
                began = time.monotonic()
                try:
                    client.lock("a", timeout=0.1).release(timeout=0.1)
                except raftlock.RaftLockError:
                    pass
                assert time.monotonic() - began < 20, "a busy host takes its time, but not that"
            agent.rng = None
            agent.break_stream()
            with client.lock("b", timeout=60) as held:
                assert held.valid()
    finally:
        for out, _ in agent.streams:
            out.put(None)
        agent.server.stop(None).wait()


NOISE = random.Random(1).randbytes(4096)
HTTP2 = b"\0\0\0\4\0\0\0\0\0"  # empty settings, with which a server begins


@pytest.mark.parametrize(
    "says",
    [
        None,
        b"",
        b"HTTP/1.1 400 Bad Request\r\n\r\n",
        HTTP2,
        HTTP2 + b"\xff" * 4096,
        NOISE,
    ],
    ids=["nothing", "an end", "HTTP/1.1", "a beginning", "a frame without an end", "noise"],
)
def test_what_is_no_agent(says, tmp_path):
    path = str(tmp_path / "agent.sock")
    connections = []

    def serve():
        while True:
            try:
                connection, _ = listener.accept()
            except OSError:
                return
            connections.append(connection)
            with contextlib.suppress(OSError):  # the client may have left
                connection.sendall(says or b"")
            if says == b"":
                connection.close()

    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(path)
        listener.listen()
        server = threading.Thread(target=serve)
        server.start()
        with raftlock.Client(path) as client:
            with pytest.raises(raftlock.WaitTimeout, match="no connection to the agent at"):
                client.lock("a", timeout=0.5)
            with pytest.raises(raftlock.RaftLockError, match="status"):
                client.status(timeout=0.5)
        listener.shutdown(socket.SHUT_RDWR)
        server.join()
    for connection in connections:
        connection.close()


def refusal(details: bytes) -> RpcError:
    return RpcError(grpc.StatusCode.ABORTED.value[0], "because", base64.b64encode(details).decode())


def test_a_timeout_at_the_agent_is_not_called_cancelled() -> None:
    status = status_pb2.Status()
    status.details.add().Pack(error_details_pb2.ErrorInfo(reason="CANCELLED", domain="raftlock"))
    details = base64.b64encode(status.SerializeToString()).decode()
    late = call_error(
        RpcError(grpc.StatusCode.DEADLINE_EXCEEDED.value[0], "slow", details), "get", "path", ""
    )
    assert str(late).startswith("timed out: get: slow")
    assert isinstance(late, raftlock.CancelledError)
    assert isinstance(late, raftlock.UnavailableError)


def test_the_refusal_of_a_repeat_does_not_say_that_nothing_was_applied() -> None:
    status, parts = status_pb2.Status(), {"problem": "no leader", "advice": "try again"}
    status.details.add().Pack(error_details_pb2.ErrorInfo(reason="HELD", domain="raftlock", metadata=parts))
    refused = refusal(status.SerializeToString())
    assert call_error(refused, "renew", "path", "").detail == "renew: because"
    assert call_error(refused, "renew", "path", "", True).detail == "renew: no leader; try again"


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.search
def test_whatever_a_refusal_says(seed):
    rng = random.Random(seed)
    status = status_pb2.Status(message="because")
    status.details.add().Pack(error_details_pb2.ErrorInfo(reason="HELD", domain="raftlock"))
    whole = status.SerializeToString()
    for _ in range(200):
        assert isinstance(call_error(refusal(spoilt(whole, rng)), "get", "path", ""), raftlock.RaftLockError)
    status.details[0].value = b"\xff"
    assert type(call_error(refusal(status.SerializeToString()), "get", "path", "")) is raftlock.UnnamedError


@pytest.mark.parametrize("step", ["check_deadlines", "stream_closing"])
def test_a_failed_thread_ends_only_its_session(client, monkeypatch, step):
    def fail(*_):
        raise MemoryError

    held = client.lock(f"failed/{step}")
    monkeypatch.setattr(held._session.core, step, fail)
    if step == "stream_closing":
        monkeypatch.setattr(held._session.core, "receive", fail)
    assert held.lost.wait(30)
    with pytest.raises(raftlock.LostError, match="MemoryError"):
        held.release()
    client.lock("failed/next", timeout=30).release()

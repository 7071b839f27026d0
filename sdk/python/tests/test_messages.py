"""Errors say which lock, who has it, and why it was lost."""

import asyncio
import re
import signal
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import pytest
from conftest import eventually
from fake import SECOND, FakeClient, pb, story

import raftlock
from raftlock._rpc import DEADLINE_EXCEEDED, UNAVAILABLE, RpcError


def test_a_refused_try_names_the_lock_and_its_holder():
    with story() as c:
        c.agent.refuse["acquire"] = pb.Answer(reason=pb.REASON_HELD, detail='lock is held by "uid:0@b"')
        with pytest.raises(raftlock.HeldError, match=r"""^lock 'a': lock is held by "uid:0@b"$"""):
            c.try_lock("a")


def test_an_agent_that_names_no_holder():
    with story() as c, c.lock("a"), pytest.raises(raftlock.HeldError, match=r"^lock is held: 'a'$"):
        c.try_lock("a")


@pytest.mark.usefixtures("patient")
def test_a_timeout_says_which_thread_holds_the_lock(client):
    with client.lock("said/own", timeout=30), ThreadPoolExecutor(1) as pool:
        said = str(pool.submit(client.lock, "said/own", timeout=0, reentrant=True).exception())
        own = "timed out: lock 'said/own' is held by another thread of this client"
        assert re.fullmatch(own + r" with token \d+ in exclusive mode", said)
        with pytest.raises(raftlock.WaitTimeout, match=r"in this thread .*reentrant=True"):
            client.lock("said/own", timeout=0)
        with pytest.raises(raftlock.WaitTimeout, match="'said/own' is held by this client"):
            client.lock_all(["said/free", "said/own"], timeout=0)


@pytest.mark.usefixtures("patient")
def test_a_timeout_in_a_coroutine_advises_only_the_async_client(client):
    async def main():
        with client.lock("said/loop", timeout=30), pytest.raises(raftlock.WaitTimeout) as err:
            client.lock("said/loop", timeout=0)
        return str(err.value)

    said = asyncio.run(main())
    assert ("use AsyncClient" in said, "reentrant" in said) == (True, False)


@pytest.mark.usefixtures("patient")
def test_a_timeout_says_that_another_task_holds_the_lock(agent):
    async def main():
        async with raftlock.AsyncClient(agent.socket) as aio, aio.lock("said/task", timeout=30):
            with pytest.raises(raftlock.WaitTimeout, match=r"another task of this client with token"):
                await asyncio.create_task(aio.lock("said/task", timeout=0, reentrant=True))

    asyncio.run(main())


@pytest.mark.usefixtures("patient")
@pytest.mark.parametrize("terms", [{"shared": True}, {"permits": 2}])
def test_a_timeout_blames_a_waiting_writer(client, terms):
    name = f"said/writer/{next(iter(terms))}"
    with ThreadPoolExecutor(1) as pool, client.lock(name, timeout=30, **terms):
        pool.submit(lambda: client.lock(name, timeout=60).release())
        eventually(lambda: client.get(name).waiters)
        with pytest.raises(raftlock.WaitTimeout, match="a waiter that cannot share it is first in the queue"):
            client.lock(name, timeout=0, **terms)
        with pytest.raises(raftlock.WaitTimeout, match="is held by this client"):
            client.lock(name, timeout=0, permits=1)


@pytest.mark.usefixtures("patient")
def test_errors_name_the_admin_socket(agent):
    with raftlock.Client(agent.directory / "admin.sock") as wrong:
        with pytest.raises(raftlock.UnsupportedError, match="this is the admin socket"):
            wrong.get("a")
        with pytest.raises(raftlock.WaitTimeout, match="this is the admin socket"):
            wrong.lock("a", timeout=0)


@pytest.mark.parametrize("end", ["deadline", "gone", "release"])
def test_a_loss_says_who_revoked_the_lock(end):
    with story() as c:
        held, seq = c.lock("a"), c.agent.holder("a")
        standing = c.agent.seqs[seq].standing
        standing.revoked, standing.by, standing.why = True, "uid:0@b", "it hangs"
        c.agent.update(seq)
        if end != "deadline":
            c.agent.leave(seq, pb.REASON_REVOKED)
        if end == "gone":
            c.agent.update(seq)
        c.world.run(20 if end == "deadline" else 0)
        with pytest.raises(raftlock.LostError, match=r"^lock lost: 'a', revoked by uid:0@b: it hangs$"):
            held.release()


@pytest.mark.parametrize("stall", [60, 6])
def test_a_loss_says_that_the_process_stood_still(stall):
    """After the short stall the lock is still held, and it is lost a little later."""
    with story() as c:
        held, c.agent.silent = c.lock("a"), True
        c.world.jump(stall * SECOND)
        c.world.run(4)
        with pytest.raises(raftlock.LostError, match=rf"stalled for at least {stall - 1.1:.1f} s.*GIL"):
            held.release()


def test_a_loss_does_not_blame_a_stall_that_was_long_ago():
    with story() as c:
        held = c.lock("a")
        c.world.jump(6 * SECOND)
        c.world.run(30)
        c.agent.away = True
        c.agent.break_stream()
        c.world.run(10)
        with pytest.raises(raftlock.LostError, match="'a', its deadline passed: no connection to the agent"):
            held.release()


@pytest.mark.parametrize(
    ("reach", "ending"),
    [
        (pb.REASON_NO_LEADER, " while the agent could reach no leader"),
        (pb.REASON_NO_QUORUM, " while the agent could reach no quorum"),
        (pb.REASON_OK, ""),
    ],
)
def test_a_loss_names_the_outage(reach, ending):
    with story() as c:
        held, c.agent.silent = c.lock("a"), True
        c.agent.say(reach=pb.Reach(reason=reach))
        c.world.run(10)
        with pytest.raises(raftlock.LostError, match=f"'a', its deadline passed{ending}$"):
            held.release()


@pytest.mark.parametrize(
    ("reach", "timeout", "ending"),
    [
        (pb.REASON_NO_LEADER, raftlock.NoLeaderError, " while the agent could reach no leader"),
        (pb.REASON_NO_QUORUM, raftlock.NoQuorumError, " while the agent could reach no quorum"),
        (pb.REASON_OK, raftlock.WaitTimeout, ": no answer yet from the agent"),
        (None, raftlock.WaitTimeout, ": no connection to the agent: no answer yet"),
    ],
)
def test_an_agent_that_is_back_is_not_called_missing(
    reach: int | None, timeout: type[Exception], ending: str
) -> None:
    with story() as c:
        held, c.agent.away = c.lock("a"), True
        c.agent.break_stream()
        c.world.run(1)
        c.agent.away, c.agent.shy, c.agent.silent = False, True, True
        c.world.run(1)
        if reach is not None:
            c.agent.say(reach=pb.Reach(reason=reach))
        with pytest.raises(timeout) as raised:
            c.lock("b", timeout=10)
        assert "nobody listens" not in f"{raised.value} {c.core.stream.outage()}"
        with pytest.raises(raftlock.LostError, match=f"'a', its deadline passed{ending}$"):
            held.release()


def test_a_read_does_not_blame_an_earlier_dial(monkeypatch: pytest.MonkeyPatch) -> None:
    errors = [RpcError(UNAVAILABLE, "nobody listens", unsent=True), RpcError(DEADLINE_EXCEEDED, "")]

    def fail(*_: object) -> None:
        raise errors.pop(0)

    monkeypatch.setattr("raftlock._calls.call_once", fail)
    with story() as c, pytest.raises(raftlock.WaitTimeout, match="get 'a': no answer from the agent"):
        c.get("a")


DRAINED = "this host's agent is being drained, and accepts no new locks; try again later, or on another host"


@pytest.mark.parametrize(
    ("cause", "said"),
    [(pb.CAUSE_DRAINED, f"lock 'a': {DRAINED}"), (pb.CAUSE_UNSPECIFIED, f"queue full: 'a', {DRAINED}")],
)
def test_a_drain_is_told_by_its_cause_and_not_by_its_words(cause: pb.Cause, said: str) -> None:
    with story() as c:
        c.agent.refuse["acquire"] = pb.Answer(reason=pb.REASON_QUEUE_FULL, cause=cause, detail=DRAINED)
        with pytest.raises(raftlock.QueueFullError) as refused:
            c.try_lock("a")
        assert str(refused.value) == said
        assert isinstance(refused.value, raftlock.DrainedError) == (cause == pb.CAUSE_DRAINED)


def test_an_agent_that_refuses_the_session_is_not_called_missing() -> None:
    c = FakeClient()

    def refuse(a: pb.Attached) -> None:
        a.reason, a.detail, c.agent.attach = pb.REASON_QUEUE_FULL, "too many", refuse

    c.agent.attach = refuse
    with pytest.raises(raftlock.WaitTimeout, match=r": the agent refuses the session: queue full: too many$"):
        c.lock("a", timeout=10)
    c.agent.away = True
    with pytest.raises(raftlock.WaitTimeout, match=": no connection to the agent"):
        c.lock("a", timeout=10)


def test_an_old_socket_file_is_not_blamed_on_the_path(own_agent):
    own_agent.stop(signal.SIGKILL)
    with raftlock.Client(own_agent.socket) as client:

        def is_explained(call: Callable[..., object]) -> bool:
            with pytest.raises(raftlock.WaitTimeout) as late:
                call("a", timeout=0.2)
            assert "RAFTLOCK_SOCKET" not in str(late.value)
            return "as in a container that mounts it" in str(late.value)

        eventually(lambda: is_explained(client.lock))
        eventually(lambda: is_explained(client.get))

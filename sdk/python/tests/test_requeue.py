"""Which lock calls queue again when their lease ends, on virtual time. tests/contract has real faults."""

import contextlib
import signal

import pytest
from conftest import eventually, outputs, script
from fake import FakeAgent, FakeClient, pb, story, want_lost

import raftlock
from raftlock._clock import SECOND


def end_session(c: FakeClient, reason: int = pb.REASON_EXPIRED, held: str = "") -> None:
    """End the session. In the next one, a stranger holds the lock `held`."""
    old = c.agent
    old.end(reason)
    old.say(ended=pb.Ended(reason=reason))
    c.world.agent = FakeAgent(c.world)
    if held:
        c.agent.stranger_takes(held)


def grant_late(c: FakeClient, name: str) -> None:
    """Let the lease run out, grant the lock, and then renew the session again."""
    c.agent.silent = True
    c.agent.stranger_takes(name)

    def grant() -> None:
        c.agent.stranger_leaves(name)
        c.agent.silent = False

    c.world.after(10, grant)


def test_a_wait_goes_on_in_another_session():
    with story() as c:
        c.agent.stranger_takes("a")
        c.world.after(3, lambda: end_session(c))
        assert c.lock("a").valid()


def test_lock_all_begins_again_with_all_its_names():
    with story() as c:
        c.agent.stranger_takes("b")
        c.world.after(0.1, lambda: end_session(c))
        locks = c.lock_all(name for name in "ab")
        assert [lock.name for lock in locks] == ["a", "b"]
        assert locks.valid()


def test_a_late_grant_is_requested_again():
    with story() as c:
        grant_late(c, "a")
        assert c.lock("a").valid()
        assert c.agent.sent().count("acquire") > 1


def test_the_timeout_counts_from_the_call():
    with story() as c:
        c.agent.stranger_takes("a")
        c.world.after(20, lambda: end_session(c, held="a"))
        began = c.world.now
        with pytest.raises(raftlock.WaitTimeout):
            c.lock("a", timeout=30)
        assert c.world.now - began == 30 * SECOND


def test_no_request_follows_the_timeout():
    with story() as c:
        c.agent.stranger_takes("a")

        def pause() -> None:
            c.world.jump(60 * SECOND)
            end_session(c)

        c.world.after(6, pause)
        with pytest.raises(raftlock.WaitTimeout) as raised:
            c.lock("a", timeout=30)
        assert raised.value.queued  # so that adapters report a held lock
        assert c.agent.sent() == []


@pytest.mark.parametrize("call", ["lock", "try_lock"])
def test_an_idle_client_that_has_not_heard_of_the_end(call):
    with story() as c:
        c.lock("a").release()
        c.agent.deaf = True
        c.world.after(0.1, lambda: end_session(c))
        assert getattr(c, call)("a", timeout=0).valid()


@pytest.mark.parametrize("lost_first", [False, True])
@pytest.mark.parametrize("several", [False, True])
def test_a_wait_ends_with_a_session_that_held_a_lock(lost_first, several):
    with story() as c:
        outer = c.lock("outer")
        c.agent.silent = lost_first
        c.agent.stranger_takes("a")
        c.world.after(15, lambda: end_session(c))
        with pytest.raises(raftlock.SessionEndedError):
            c.lock_all(["a"]) if several else c.lock("a")
        want_lost(outer)


def lose_in_an_outage(c: FakeClient) -> None:
    """Let the lease run out. The client hears of its session's end 5 s later."""
    c.agent.deaf = c.agent.silent = True
    c.world.run(15)
    c.world.after(5, lambda: end_session(c))


@pytest.mark.parametrize("several", [False, True])
def test_a_wait_after_the_block_of_a_lost_lock_goes_on(several):
    with story() as c:
        with pytest.raises(raftlock.LostError), c.lock_all(["a", "b"]) if several else c.lock("a"):
            lose_in_an_outage(c)
        assert (c.lock_all(["a", "b"]) if several else c.lock("a")).valid()


@pytest.mark.parametrize("how", ["release", "start_release", "discard"])
@pytest.mark.parametrize("during_the_wait", [False, True])
def test_a_lost_lock_that_is_released_ends_no_wait(how, during_the_wait):
    with story() as c:
        lost = c.lock("a")
        lose_in_an_outage(c)

        def release() -> None:
            with contextlib.suppress(raftlock.LostError):
                getattr(lost, how)()

        c.world.after(1, release) if during_the_wait else release()
        assert c.lock("a").valid()


@pytest.mark.parametrize("inner", ["outer", "inner"])
def test_a_wait_fails_while_one_lost_handle_is_not_released(inner):
    with story() as c:
        outer = c.lock("outer")
        with pytest.raises(raftlock.LostError), c.lock(inner, reentrant=True):
            lose_in_an_outage(c)
        with pytest.raises(raftlock.SessionEndedError):
            c.lock("a")
        want_lost(outer)


def test_a_late_grant_fails_if_another_lock_was_lost():
    with story() as c:
        c.lock("outer")
        grant_late(c, "a")
        with pytest.raises(raftlock.LostError):
            c.lock("a")


@pytest.mark.parametrize("lost", [False, True])
def test_a_lock_with_another_ttl_ends_the_wait_only_if_it_was_lost(lost):
    with story() as other, story() as c:
        other.lock("outer")
        c._sessions.sessions.append(other.session)  # a fake client has only one session of its own
        c.agent.stranger_takes("a")

        def outage() -> None:
            c._sessions.sessions.remove(other.session)
            if lost:
                other.world.jump(60 * SECOND)
            end_session(c)

        c.world.after(3, outage)
        with pytest.raises(raftlock.SessionEndedError) if lost else contextlib.nullcontext():
            c.lock("a")


def test_a_loss_long_ago_ends_no_wait():
    with story() as c:
        c.lock("earlier", hold_at_most=1)
        c.agent.stranger_takes("a")
        c.world.after(15, lambda: end_session(c))
        assert c.lock("a").valid()


def test_a_refusal_of_the_session_ends_the_wait():
    with story() as c:
        c.agent.stranger_takes("a")
        c.world.after(3, lambda: end_session(c, pb.REASON_DENIED))
        with pytest.raises(raftlock.SessionEndedError):
            c.lock("a")


def test_a_close_between_two_sessions_ends_the_wait():
    with story() as c:
        c.agent.stranger_takes("a")
        c.world.after(3, lambda: end_session(c))
        c.world.after(3.01, c.close)
        with pytest.raises(raftlock.ClosedError):
            c.lock("a")
        assert c.agent.sent() == []


def test_a_late_grant_of_a_try_is_reported():
    with story() as c:
        c.agent.silent = True
        c.world.run(10)
        with pytest.raises(raftlock.LostError):
            c.try_lock("a", hold_at_least=60)


def test_a_maximum_time_that_ends_at_once_is_reported(client):
    with pytest.raises(raftlock.LostError, match="hold_at_most"):
        client.lock("requeue/tiny", hold_at_most=1e-9, timeout=30)


def test_a_stall_that_ends_a_wait_is_logged(agent, client):
    waits = "import raftlock, sys; raftlock.Client(sys.argv[1], ttl=2).lock('requeue/stall').release()"
    with client.lock("requeue/stall"):
        process = script(waits, agent.socket)
        eventually(lambda: client.get("requeue/stall").waiters)
        process.send_signal(signal.SIGSTOP)
        try:
            eventually(lambda: not client.get("requeue/stall").waiters)
        finally:
            process.send_signal(signal.SIGCONT)
    _, err = outputs(process)
    assert process.returncode == 0
    assert "1 waiting call(s) lost their place in the queue" in err
    assert "this process stalled" in err

"""What the timeout of a call means, and what the error says when it has passed."""

import math
import pickle

import pytest
from conftest import script
from fake import SECOND, TTL, story

import raftlock


@pytest.mark.parametrize("timeout", [0, 0.0001, -0.5, -30])
def test_a_free_lock_is_taken_whatever_the_timeout(timeout):
    with story() as c:
        assert c.lock("a", timeout=timeout).valid()
        assert c.try_lock("b", timeout=timeout).valid()
        with pytest.raises(raftlock.HeldError):
            c.try_lock("b", timeout=timeout)


def test_one_try_does_not_wait_for_the_lock():
    with story() as c:
        c.agent.stranger_takes("a")
        start = c.world.now
        with pytest.raises(raftlock.WaitTimeout):
            c.lock("a", timeout=0)
        assert c.world.now == start


@pytest.mark.parametrize("obstacle", ["no agent", "no leader", "silence"])
def test_one_try_ends_soon_when_nobody_answers(obstacle):
    with story() as c:
        if obstacle == "no agent":
            c.agent.away = True
            c.agent.break_stream()
        else:
            c.agent.deaf = True
        if obstacle == "no leader":
            c.agent.say(reach={"reason": "REASON_NO_LEADER"})
            c.world.settle()
        start = c.world.now
        with pytest.raises(TimeoutError):
            c.lock("a", timeout=0)
        limits = {"no agent": SECOND // 4, "no leader": 0, "silence": SECOND}
        assert c.world.now - start <= limits[obstacle]


@pytest.mark.parametrize("timeout", [None, -1, math.inf, 1e12])
def test_timeouts_without_a_limit(timeout):
    """The locks of threading use -1 for no limit too."""
    with story() as c:
        c.agent.stranger_takes("a")
        c.world.after(3000, lambda: c.agent.stranger_leaves("a"))
        assert c.lock("a", timeout=timeout).valid()


@pytest.mark.parametrize(
    ("least", "timeout", "seconds"),
    [(60, None, 30), (60, -1, 30), (2, None, 5), (60, 45, 45), (60, 2, 2), (10, 30, 10), (2, 30, 5)],
)
def test_a_try_with_a_minimum_time_gives_up(least, timeout, seconds):
    with story() as c:
        c.agent.away = True
        c.agent.break_stream()
        start = c.world.now
        with pytest.raises(raftlock.WaitTimeout):
            c.try_lock("a", hold_at_least=least, timeout=timeout)
        assert (c.world.now - start) / SECOND == pytest.approx(seconds, abs=0.3)


def test_other_tries_wait_for_their_agent():
    with story() as c:
        c.agent.away = True
        c.agent.break_stream()
        c.world.after(60, lambda: setattr(c.agent, "away", False))
        assert c.try_lock("a").valid()


def test_a_release_without_a_limit_ends_with_the_lease():
    with story() as c:
        held = c.lock("a")
        end = held.deadline
        c.agent.away = True
        c.agent.break_stream()
        with pytest.raises(raftlock.LostError, match="the lease ended") as err:
            held.release(timeout=None)
        assert err.value.applied == "unknown"
        assert end <= c.world.now / SECOND < end + 1


def test_a_release_without_a_limit_waits_while_the_lease_is_renewed():
    """The agent renews the session, and answers the release late. The lock was not lost."""
    with story() as c:
        held = c.lock("a")

        def answer():
            c.agent.deaf = False
            c.agent.stream.closed = True  # so the release is sent again

        c.agent.deaf = True
        c.world.after(30, answer)
        held.release(timeout=None)
        assert c.agent.holder("a") == 0


def test_a_release_without_a_limit_on_a_suspended_host():
    """The lease ends while the host is suspended. The call must not wait for as long again."""
    with story() as c:
        held, waited = c.lock("a"), []
        c.agent.away = True
        c.agent.break_stream()

        def wait_suspended(event, timeout):
            waited.append(timeout)
            c.world.jump(TTL)
            return event.is_set()

        c.session.wait = wait_suspended
        with pytest.raises(raftlock.LostError, match="the lease ended"):
            held.release(timeout=None)
        assert sum(waited) < 2
        c.session.wait = c.world.wait


@pytest.mark.usefixtures("patient")
def test_a_timeout_names_the_holder(agent, client):
    with raftlock.Client(agent.socket) as other, other.lock("named", timeout=30) as held:
        for timeout in (0, 0.05):
            with pytest.raises(raftlock.WaitTimeout) as err:
                client.lock("named", timeout=timeout)
            holder = client.get("named").holder
            name = f'"{holder.command}" (pid {holder.pid}) of "{holder.owner}"'
            said = f"timed out: lock 'named' is held by {name} with token {held.token} in exclusive mode"
            assert str(err.value) == said
            assert str(pickle.loads(pickle.dumps(err.value))) == said
        with pytest.raises(raftlock.HeldError) as refused:  # these words are the agent's
            client.try_lock("named")
        assert str(refused.value).endswith(said.removeprefix("timed out: lock 'named'"))
        with pytest.raises(raftlock.WaitTimeout, match="held by this client itself"):
            other.lock("named", timeout=0)


KEPT_OUT = """
import os, sys
import raftlock, raftlock._proto.read_pb2
if os.geteuid() == 0:
    os.setgid(65534)
    os.setuid(65534)
client = raftlock.Client(sys.argv[1])
for call in (lambda: client.lock("a"), lambda: client.try_lock("a"), lambda: client.get("a", timeout=None)):
    try:
        call()
    except raftlock.DeniedError as err:
        assert isinstance(err.__cause__, PermissionError), err.__cause__
        assert err.applied == "no"
        print(err)
"""


def test_a_user_who_may_not_open_the_socket_is_told_at_once(tmp_path):
    """The calls have no timeout. root may open every file, so the script changes to another user."""
    (tmp_path / "closed").mkdir(mode=0)
    path = str(tmp_path / "closed" / "agent.sock")
    process = script(KEPT_OUT, path)
    out, err = process.communicate(timeout=60)
    assert err == ""
    lines = out.splitlines()
    assert len(lines) == 3
    for line in lines:
        assert line.startswith(f"denied: connect to the agent at {path}: Permission denied; this process")
        assert "lacks the socket's group" in line
        assert "may not enter its directory" in line


@pytest.mark.parametrize("wait", [1e-9, 0.0002, 0.001])
def test_a_short_wait_gets_a_free_plain_lock(client, wait):
    held = client.acquire("short", "me", wait=wait)
    assert held.valid()
    with pytest.raises(raftlock.HeldError):
        client.acquire("short", "another", wait=wait)
    client.release("short", token=held.token)


@pytest.mark.parametrize("method", ["lock", "lock_all"])
def test_a_call_that_times_out_has_left_the_queue(method):
    with story() as c:
        c.agent.stranger_takes("a")
        with pytest.raises(raftlock.WaitTimeout):
            getattr(c, method)("a" if method == "lock" else ["a"], timeout=2)
        assert c.agent.sent()[-1] == "cancel"
        assert not c.session.core.requests.give_backs

"""Changes of locks as they happen, requests to the holders, and elections."""

import asyncio
import math
import threading
from contextlib import closing
from datetime import timedelta

import pytest
from conftest import Agent, eventually
from fake import pb
from test_aio import task
from test_session import refusal, served  # noqa: F401 - a fixture

import raftlock
from raftlock._clock import SECOND, boottime
from raftlock._proto import read_pb2
from raftlock._reads import Holder, lock_info
from raftlock._release_tracker import ReleaseTracker
from raftlock._watch import Wait


def position(index):
    return read_pb2.Position(index=index)


def change(what, lock, **fields):
    return read_pb2.Change(what=what, lock=lock, holder=read_pb2.Holder(token=7), **fields)


TAKEN, FREED = read_pb2.Change.WHAT_TAKEN, read_pb2.Change.WHAT_FREED


@pytest.mark.parametrize("interruption", [None, refusal("NO_LEADER", "no"), refusal("NO_QUORUM", "no")])
def test_a_watch_goes_on_where_it_was(served, interruption):  # noqa: F811
    answer, served.refusal = read_pb2.WatchResponse, interruption
    served.changes = [
        [answer(changes=[change(TAKEN, "a")])],  # broken before all was told
        [answer(changes=[change(TAKEN, "a")]), answer(position=position(5))],
        [answer(changes=[change(FREED, "a", reason=pb.REASON_RELEASED, position=position(9))])],
        [answer(missed=True), answer(changes=[change(TAKEN, "b")]), answer(position=position(20))],
        [],
    ]
    with raftlock.Client(served.path) as client:
        watch = client.watch(prefix="x")
        told = [next(watch) for _ in range(8)]
        watch.close()
    assert [(c.what, c.lock, c.position) for c in told] == [
        ("taken", "a", ""),
        ("missed", "", ""),
        ("taken", "a", ""),
        ("current", "", "5-0"),
        ("freed", "a", "9-0"),
        ("missed", "", ""),
        ("taken", "b", ""),
        ("current", "", "20-0"),
    ]
    assert told[0].holder.token == 7
    assert told[4].reason == "RELEASED"
    assert [r.after.index for r in served.watched] == [0, 0, 5, 9]
    assert served.watched[0].prefix == "x"


def test_a_watch_waits_no_longer_than_its_timeout(served):  # noqa: F811
    served.changes = [[read_pb2.WatchResponse(position=position(5))]]
    with raftlock.Client(served.path) as client, closing(client._follow("", "", "", 0.9)) as steps:
        wait = next(step for step in steps if isinstance(step, Wait))
    assert 0 < wait.seconds <= 0.9


def test_a_watch_without_a_leader(served):  # noqa: F811
    served.changes, served.refusal = [[] for _ in range(100)], refusal("NO_LEADER", "no")
    with raftlock.Client(served.path) as client, pytest.raises(raftlock.NoLeaderError):
        next(client.watch(timeout=1))


def test_a_watch_that_cannot_work():
    with raftlock.Client("/nowhere.sock") as client:
        with pytest.raises(raftlock.WaitTimeout) as err:
            next(client.watch(timeout=0.05))
        assert "/nowhere.sock" in str(err.value)
        with pytest.raises(raftlock.InvalidError):
            next(client.watch(after="yesterday"))
        with pytest.raises(raftlock.WaitTimeout) as err:
            client.force_release("a", timeout=0)
        assert err.value.applied == "no"
    with pytest.raises(raftlock.ClosedError):
        next(client.watch())


def test_watch(client):
    changes = client.watch(prefix="watched/", timeout=60)
    with client.lock("watched/a", timeout=30) as held:
        first, current = next(changes), next(changes)
        assert (first.what, first.lock, first.holder.token) == ("taken", "watched/a", held.token)
        assert current.what == "current"
        held.downgrade()
        converted = next(changes)
        assert (converted.what, converted.shared, converted.holder.token) == ("converted", True, held.token)
    assert next(changes).what == "freed"
    changes.close()
    later = client.watch(prefix="watched/", after=converted.position, timeout=60)
    assert next(later).what == "freed"
    later.close()
    assert [c.what for c in client.watch(prefix="nothing/", timeout=2)] == ["current"]


def test_close_ends_a_watch(agent):
    client = raftlock.Client(agent.socket)
    ended = []

    def watch():
        try:
            list(client.watch(prefix="nothing/"))
        except raftlock.ClosedError as err:
            ended.append(err)

    thread = threading.Thread(target=watch)
    thread.start()
    client.close()
    thread.join(30)
    assert ended


def test_kinds(client):
    """The kinds of locks against a real agent."""
    with client.lock("kinds/s", shared=True, timeout=30) as one:
        two = client.lock("kinds/s", shared=True, timeout=30)
        assert one.token == two.token
        with pytest.raises(raftlock.HeldError):
            one.upgrade()
        two.release()
        one.upgrade()
        assert one.token > two._hold.token
        with pytest.raises(raftlock.HeldError):
            client.try_lock("kinds/s", shared=True, timeout=30)
    held = [client.lock("kinds/p", permits=2, timeout=30) for _ in range(2)]
    assert [lock.permit for lock in held] == [0, 1]
    with pytest.raises(raftlock.HeldError):
        client.try_lock("kinds/p", permits=2, timeout=30)
    info = client.get("kinds/p", people=True)
    assert info.holders == 2
    assert [h.permit for h in info.held_by] == [0, 1]
    assert {h.process for h in info.held_by} == {"running"}
    assert info.held_by[0].lease_left > 0
    assert [len(i.held_by) for i in client.locks(prefix="kinds/p", people=True)] == [2]
    for lock in held:
        lock.release()
    client.lock("kinds/l", hold_at_least=60, timeout=30).release()
    assert client.get("kinds/l").kept > 0
    assert [i.name for i in client.locks(prefix="kinds/l")] == ["kinds/l"]
    assert list(client.locks(prefix="kinds/l", held=True)) == []
    client.lock("kinds/d", hold_at_least=60, timeout=30).discard()
    client.lock("kinds/d", timeout=30).release()
    with client.lock_all(["kinds/x", "kinds/y"], timeout=30) as locks:
        assert locks.valid()


def test_requests_to_the_holder(client):
    assert not client.ask_release("asked/a")
    with client.lock("asked/a", timeout=30) as held:
        token = held.token
        assert client.check_token("asked/a", token)
        assert not client.check_token("asked/a", token + 1)
        assert client.ask_release("asked/a", "backup")
        assert held.asked.wait(30)
        assert held.wanted.why == "backup"
        assert held.valid()
    assert not client.check_token("asked/a", token)


def test_holders_have_a_time_to_leave(client):
    assert client.ask_release_within("asked/b", 30)  # nobody holds it
    held = client.lock("asked/b", timeout=30)
    assert not client.ask_release_within("asked/b", 2)
    assert held.wanted.why == "(within 2 s)"
    after = threading.Timer(0.1, held.release)
    after.start()
    assert client.ask_release_within("asked/b", timedelta(minutes=1), "backup")
    after.join()
    for wrong in (0, -1, math.nan):
        with pytest.raises(raftlock.InvalidError):
            client.ask_release_within("asked/b", wrong)


def test_who_was_asked_and_left():
    """Only the holders of that lock count who held it at the beginning, whatever the watch missed."""

    def change(what, session="", lock="a"):
        holder = Holder(session=session, owner="ann", agent="n1", token=1) if session else None
        return raftlock.Change(what, lock if session else "", holder)

    tracker = ReleaseTracker("a", 1)
    begin = [change("taken", "1"), change("taken", "2"), change("taken", "3", "ab"), change("current")]
    assert [tracker.must_ask(c) for c in begin] == [False, False, False, True]
    for c in [change("freed", "3", "ab"), change("freed", "1"), change("taken", "4"), change("missed")]:
        assert not tracker.must_ask(c)
        assert not tracker.released
    # A session can share the lock several times.
    for c in [change("taken", "2"), change("taken", "2"), change("current"), change("freed", "2")]:
        assert not tracker.must_ask(c)
        assert not tracker.released
    assert not tracker.must_ask(change("freed", "2"))
    assert tracker.released


def test_locks_without_a_session(client):
    taken = client.acquire("plain", "cron", ttl=20, metadata={"k": "v"}, request_id="r")
    assert taken.valid()
    assert (taken.owner, taken.ttl, taken.permit) == ("cron", 20, None)
    assert client.acquire("plain", "cron", request_id="r").token == taken.token
    with pytest.raises(raftlock.HeldError):
        client.acquire("plain", "cron")
    for call in (client.renew, client.release):
        with pytest.raises(raftlock.InvalidError, match="token is missing"):
            call("plain", "cron")
    assert taken.valid()
    with pytest.raises(raftlock.HeldError):
        client.acquire("plain", "other", wait=1)
    assert client.renew("plain", "cron", ttl=40, token=taken.token).ttl == 40
    assert client.release("plain", "cron", token=taken.token).token == taken.token
    with pytest.raises(raftlock.NotHeldError):
        client.renew("plain", token=taken.token)
    permit = client.acquire("plain/p", "cron", permits=2)
    assert permit.permit == 0
    client.release("plain/p", token=permit.token)
    for bad in ({"ttl": 0.1}, {"wait": -1}):
        with pytest.raises(raftlock.InvalidError):
            client.acquire("plain", **bad)


def test_the_owner_follows_the_request_id(client):
    """It has the same name as in the Go client, so the repeat may come from there."""
    taken = client.acquire("named", request_id="r1")
    assert taken.owner == "auto-82f3e9c695dc6b8d1b11818d"
    assert client.acquire("named", request_id="r1").token == taken.token
    with pytest.raises(raftlock.HeldError):
        client.acquire("named")
    client.release("named", taken.owner)


def test_a_lock_without_a_session_and_another_clock(agent):
    """In a time namespace, the clock is another one than the agent's."""
    with raftlock.Client(agent.socket, _clock=lambda: boottime() - 60 * SECOND) as client:
        taken = client.acquire("clock", ttl=5)
        for held in (taken, client.renew("clock", token=taken.token)):
            assert 0 < held.deadline - client._clock() / SECOND < 5


def test_force_release(client, tmp_path, monkeypatch):
    """The host's policy has to allow it."""
    with client.lock("forced", timeout=30), pytest.raises(raftlock.DeniedError) as err:
        client.force_release("forced", "broken")
    assert err.value.applied == "no"
    (tmp_path / "policy.yaml").write_text("rules:\n- who: anyone\n  may: [take, read, force-release]\n")
    monkeypatch.setenv("RAFTLOCK_POLICY_FILE", str(tmp_path / "policy.yaml"))
    agent = Agent(tmp_path / "agent")
    agent.directory.mkdir()
    agent.start()
    try:
        with raftlock.Client(agent.socket) as other:
            held = other.lock("forced", timeout=30)
            assert other.force_release("forced", "broken")
            assert held.revoked.wait(30)
            assert held.wanted.why == "broken"
            held.release()
            assert not other.force_release("forced")
    finally:
        agent.stop()


def test_election(client):
    one, two = (raftlock.Election(client, "lead") for _ in range(2))
    with pytest.raises(raftlock.NotHeldError):
        one.proclaim("x")
    one.resign()
    assert one.leader() is None
    observed = one.observe(timeout=60)
    with one.campaign("a:1", timeout=30) as term:
        assert one.campaign("a:2") is term
        assert one.leader().value == "a:2"
        assert next(observed).value == "a:2"
        one.proclaim("a:3")
        assert next(observed).value == "a:3"
        waiting = threading.Thread(target=two.campaign, args=("b:1",))
        waiting.start()
        eventually(lambda: client.get("lead").waiters == 1)
        one.resign()
    waiting.join(30)
    assert next(observed).value == "b:1"
    assert two.term.valid()
    assert two.leader().token == two.term.token > term._hold.token
    two.resign()
    two.resign()
    observed.close()


@task
async def test_kinds_in_a_task(aio, client):
    async with aio.lock("aio-kinds", shared=True, timeout=30) as held:
        async with aio.lock("aio-kinds", shared=True, timeout=30) as other:
            assert held.token == other.token
        await held.upgrade()
        assert not held.shared
        await held.downgrade()
        await held.describe({"k": "v"})
        assert (await aio.get("aio-kinds")).metadata == {"k": "v"}
        assert await aio.ask_release("aio-kinds", "why")
        await held.asked.wait()
        assert held.wanted.why == "why"
        assert await aio.check_token("aio-kinds", held.token)
        assert not await aio.ask_release_within("aio-kinds", 2)
    assert await aio.ask_release_within("aio-kinds", 30)
    async with aio.lock("aio-again", reentrant=True, timeout=30) as held:
        async with aio.lock("aio-again", reentrant=True, timeout=30):
            pass
        assert held.valid()
    async with aio.lock_all(["aio-x", "aio-y"], timeout=30) as (x, y):
        assert x.valid()
        assert y.valid()
    assert not client.get("aio-y").held
    job = await aio.try_lock("aio-job", permits=1, hold_at_least=60, timeout=30)
    assert job.permit == 0
    job.discard()


@task
async def test_watch_in_a_task(aio, client):
    told = []
    async with aio.lock("aio-watch", timeout=30):
        async for change in aio.watch(prefix="aio-watch", timeout=60):
            told.append(change.what)
            if change.what == "current":
                break
    assert told == ["taken", "current"]
    election = raftlock.AsyncElection(aio, "aio-lead")
    async with await election.campaign("a", timeout=30) as term:
        await election.proclaim("b")
        assert (await election.leader()).value == "b"
        assert election.term is term
        async for leader in election.observe(timeout=60):
            assert leader.value == "b"
            break
    await election.resign()
    assert await election.leader() is None


def test_an_observer_outlives_a_time_without_a_quorum(served, monkeypatch):  # noqa: F811
    """It hears of a new leader, and the cluster cannot answer at first who that is."""
    served.changes = [[read_pb2.WatchResponse(changes=[change(TAKEN, "e")])] for _ in range(2)]
    info = read_pb2.LockInfo(name="e", held=True, holder=read_pb2.Holder(token=7))
    answers = 2 * [raftlock.NoQuorumError(), raftlock.NoLeaderError(), lock_info(info)]

    def get(*_, **__):
        answer = answers.pop(0)
        if isinstance(answer, Exception):
            raise answer
        return answer

    monkeypatch.setattr(raftlock.Client, "get", get)
    with raftlock.Client(served.path) as client:
        assert next(raftlock.Election(client, "e").observe()).token == 7

    async def main():
        async with raftlock.AsyncClient(served.path) as client:
            assert (await anext(raftlock.AsyncElection(client, "e").observe(timeout=30))).token == 7

    asyncio.run(main())
    assert not answers

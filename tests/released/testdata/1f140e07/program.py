"""Written for release 1f140e07; it has to pass with every later one. Do not change it.

It uses what that release added.
"""

import asyncio

import raftlock
from raftlock.redis_lock import Lock as RedisLock


def refused(error, call, *args, **named):
    try:
        call(*args, **named)
    except error:
        return
    raise AssertionError(f"{call} was not refused with {error}")


def kinds(client, other):
    with client.lock("py2/read", shared=True) as first:
        with other.try_lock("py2/read", shared=True) as second:
            assert first.shared and first.token == second.token
            refused(raftlock.HeldError, first.upgrade)
        first.upgrade()
        assert not first.shared
        first.downgrade()
    with client.lock("py2/permits", permits=2, hold_at_most=3600) as a, other.lock("py2/permits", permits=2) as b:
        assert (a.permit, b.permit) == (0, 1)
    client.try_lock("py2/job", hold_at_least=3600).discard()
    other.lock("py2/job", hold_at_least=3600, timeout=30).release()
    refused(raftlock.HeldError, client.try_lock, "py2/job")
    with client.lock_all(["py2/y", "py2/x"], timeout=30) as both:
        assert both.valid() and sorted(lock.name for lock in both) == ["py2/x", "py2/y"]
    with client.lock("py2/x", reentrant=True) as outer:
        with client.lock("py2/x", reentrant=True) as inner:
            assert inner.token == outer.token
        assert outer.valid()
    handle = client.lock("py2/x")
    with handle:
        handle.start_release()
        assert not handle.valid()


def holders(client, other):
    held = client.lock("py2/asked")
    held.describe({"step": "2"})
    assert other.get("py2/asked", people=True).metadata["step"] == "2"
    assert other.check_token("py2/asked", held.token) and other.ask_release("py2/asked", "deploy")
    assert held.asked.wait(30) and held.wanted.why == "deploy"
    seen = []
    for change in other.watch(prefix="py2/asked"):
        seen.append(change.what)
        if change.what == "current":
            held.release()
        elif change.what == "freed":
            break
    assert seen == ["taken", "current", "freed"], seen


def recipes(client, other):
    election = raftlock.Election(client, "py2/election")
    for _ in range(2):
        with election.campaign("one", timeout=30) as term:
            election.proclaim("two")
            leader = raftlock.Election(other, "py2/election").leader()
            assert (leader.value, leader.token) == ("two", term.token)
    assert election.leader() is None

    @raftlock.scheduled("py2/scheduled", at_least=3600)
    def job():
        return "done"

    assert job() == "done" and job() == raftlock.SKIPPED

    lock = RedisLock(client, "py2/redis", timeout=60, blocking_timeout=30)
    for _ in range(2):
        with lock:
            assert lock.owned() and lock.locked() and lock.fencing_token > 0
            assert not RedisLock(other, "py2/redis").acquire(blocking=False)
    assert not lock.locked()


async def tasks():
    async with raftlock.AsyncClient(ttl=30) as client:
        async with client.lock("py2/async", shared=True) as held:
            await held.upgrade()
            assert not held.shared
        async with client.lock_all(["py2/x", "py2/y"]) as both:
            assert both.valid()
        election = raftlock.AsyncElection(client, "py2/election")
        async with await election.campaign("three") as term:
            assert (await election.leader()).token == term.token


with raftlock.Client(ttl=30) as one, raftlock.Client(ttl=30) as two:
    kinds(one, two)
    holders(one, two)
    recipes(one, two)
asyncio.run(tasks())
print("passed")

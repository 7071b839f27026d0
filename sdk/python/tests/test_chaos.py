"""Random calls and failures, in which two rules must always be true.

If a handle is valid, the cluster has granted it the lock, and the deadline that the agent
sent has not passed. At the end, the client leaves nothing behind.
"""

import random

import pytest
from conftest import SEEDS
from fake import Cut, FakeClient, Phase, ask, pb

import raftlock
from raftlock._core.records import State

SECOND = 1_000_000_000


def harm(c, rng):
    kind = rng.randrange(13)
    agent, stream = c.agent, c.agent.stream
    if kind < 3 and stream is not None:
        stream.closed = True
    elif kind == 3:
        agent.away = not agent.away
    elif kind == 4:
        agent.silent = not agent.silent
    elif kind == 5:
        c.world.jump(rng.randrange(2 * SECOND))
    elif kind == 6:
        name = rng.choice("abc")
        agent.stranger_takes(name)
        c.world.after(rng.random() * 2, lambda: agent.stranger_leaves(name))
    elif kind == 7:
        agent.refuse["acquire"] = pb.Answer(reason=pb.REASON_NO_QUORUM, unknown=True)
    elif kind == 8:
        agent.refuse["release"] = pb.Answer(reason=pb.REASON_NO_LEADER, unknown=True)
    elif kind == 9:
        agent.cuts = [Cut(agent.requests + 1 + rng.randrange(4), late=rng.random() < 0.5)]
    elif kind == 10:
        agent.cuts = [Cut(agent.replies + 1 + rng.randrange(4), response=True)]


def judge(c, handles, lost):
    for lock in handles:
        if not lock.valid():
            if lock._hold.state is State.OVER:
                lost.add(lock)
        else:
            assert lock not in lost, "it came back"
            assert c.agent.holder(lock.name) == lock._hold.seq, "valid, and not the holder"
            assert c.world.now < c.agent.promised[lock._hold.seq], "valid past what was told"
    assert c.agent.wrong == []


def use(c, rng, handles):
    act = rng.randrange(4)
    try:
        if act == 0 and len(handles) < 8:
            handles.append(ask(c.session, rng.choice("abc")))
        elif act == 1 and handles:
            lock = handles.pop(rng.randrange(len(handles)))
            c.core.locking.obtained(lock._hold)  # undoes the acquire if the lock is not held
            c.core.locking.release(lock._hold)
        elif act == 2 and handles:
            lock = rng.choice(handles)
            if lock._hold.state is State.OVER:
                handles.remove(lock)
        elif act == 3 and rng.random() < 0.2:
            c.core.change_ttl(SECOND + rng.randrange(3 * SECOND))
    except raftlock.SessionEndedError:
        raise
    except raftlock.RaftLockError:
        pass


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.search
def test_chaos(seed):
    rng = random.Random(seed)
    c = FakeClient(ttl=2)
    c._session_for(c._ttl)
    handles, lost = [], set()
    for _ in range(300):
        c.world.jitter = rng.random()
        harm(c, rng)
        use(c, rng, handles)
        c.world.run(rng.random() * 0.2)
        judge(c, handles, lost)
    c.agent.away = c.agent.silent = False
    c.agent.refuse.clear()
    c.agent.cuts = []
    for lock in handles:
        try:
            c.core.locking.obtained(lock._hold)
            c.core.locking.release(lock._hold)
        except raftlock.RaftLockError:
            pass
    c.world.run(10)
    judge(c, handles, lost)
    assert c.agent.leftovers() == []
    left = c.core.requests
    assert c.core.stream.phase is Phase.READY
    assert (left.give_backs, left.unanswered, left.holds, left.acks.above) == ({}, {}, {}, [])
    c.close()

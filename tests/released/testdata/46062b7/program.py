"""Written for release 46062b7; it has to pass with every later one. Do not change it."""

import asyncio
import os
import sqlite3
import tempfile

import raftlock


def refused(error, call, *args, **named):
    try:
        call(*args, **named)
    except error as e:
        assert isinstance(e, raftlock.RaftLockError)
        return e
    raise AssertionError(f"{call} was not refused with {error}")


def locks():
    assert raftlock.DEFAULT_TTL == 10.0
    with raftlock.Client() as client, raftlock.Client(os.environ["RAFTLOCK_SOCKET"], ttl=5, lease_on_exit=True) as other:
        with client.lock("py/a", ttl=8, timeout=30, priority=2, metadata={"why": "test"}) as held:
            assert held.name == "py/a" and held.valid() and held.token > 0 and 0 < held.left() <= 8 and held.deadline > 0
            assert not held.lost.is_set() and not held.lost.wait(0.01) and not held.revoked.is_set()
            token = held.token
            e = refused(raftlock.HeldError, other.try_lock, "py/a", timeout=10)
            assert e.reason == "HELD" and e.applied == "no" and str(e)
            e = refused(raftlock.WaitTimeout, other.lock, "py/a", timeout=0.1)
            assert isinstance(e, TimeoutError) and isinstance(e, raftlock.CancelledError)
            held.renew(ttl=9)
            held.renew()

            info = client.get("py/a")
            assert info.held and info.name == "py/a" and info.metadata["why"] == "test" and info.waiters == 0 and not info.revoked
            assert info.holder.token == token and info.holder.owner and info.holder.agent and info.holder.session
            assert info.ttl == 9 and info.lease_left > 0
        assert not held.valid()
        refused(raftlock.ReleasedError, lambda: held.token)
        again = client.try_lock("py/a", timeout=10)
        assert again.token > token
        again.release(timeout=5)

        kept = [client.lock(f"py/list/{i}", timeout=10) for i in range(3)]
        names = [i.name for i in client.locks(prefix="py/list/", timeout=10)]
        assert names == ["py/list/0", "py/list/1", "py/list/2"], names
        assert [i.name for i in client.locks(pattern="py/*/1", owner=client.get("py/list/1").holder.owner)] == ["py/list/1"]
        assert list(client.locks(contested=True, metadata={"no": "such"}, stale=True)) == []
        assert client.get("nobody's", stale=True, timeout=5).holder is None

        status = client.status(timeout=10)
        assert status.has_quorum and status.quorum_size == 1 and status.leader_name == status.agent and status.reach == "OK", status
        assert status.version and status.cluster_id and status.leader_id == status.server_id and status.term > 0 and status.behind == 0
        assert status.sessions >= 1 and status.holds >= 3 and status.waits == 0
        (node,) = status.nodes
        assert node.name == status.agent and node.role == "voter" and node.leader and node.alive and node.address and node.server_id
        e = refused(raftlock.InvalidError, client.lock, "")
        assert isinstance(e, ValueError)
    refused(raftlock.RaftLockError, lambda: kept[0].token)
    refused(raftlock.ClosedError, client.lock, "py/a")
    client.close(timeout=1)


def guards():
    with tempfile.TemporaryDirectory() as folder:
        path = os.path.join(folder, "tokens.db")
        with raftlock.Guard(path) as guard:
            guard.check("a", 5)
            with guard.writing("a", 6):
                pass
            e = refused(raftlock.StaleTokenError, guard.check, "a", 5)
            assert e.reason == "STALE_TOKEN" and guard.highest("a") == 6
        guard = raftlock.Guard(path)
        assert guard.highest("a") == 6
        guard.close()
    db = sqlite3.connect(":memory:")
    with db:
        raftlock.Guard.check_within(db, "r", 2)
    refused(raftlock.StaleTokenError, raftlock.Guard.check_within, db, "r", 1)


async def tasks():
    async with raftlock.AsyncClient(ttl=5) as client:
        async with client.lock("py/async", timeout=30) as held:
            assert held.valid() and held.token and held.left() > 0 and held.name == "py/async" and not held.lost.is_set()
            try:
                await client.try_lock("py/async", timeout=10)
            except raftlock.HeldError:
                pass
            else:
                raise AssertionError("locked twice")
            try:
                await client.lock("py/async", timeout=0.1)
            except raftlock.WaitTimeout:
                pass
            else:
                raise AssertionError("locked twice")
            await held.renew(ttl=6)
            assert (await client.get("py/async")).holder.token == held.token
            assert [i.name async for i in client.locks(prefix="py/async")] == ["py/async"]
        handle = await client.lock("py/async")
        await handle.release()
        assert not handle.valid()
        assert (await client.status()).has_quorum
    await client.close()


locks()
guards()
asyncio.run(tasks())
print("passed")

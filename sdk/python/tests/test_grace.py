"""Work that outlasts the grace of close or resign keeps its lock. tests/contract has the plain cases."""

import asyncio
import contextlib
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from conftest import eventually, outputs, script

import raftlock
from raftlock._own_hold import _warn


@contextlib.contextmanager
def hung_leader(own, name):
    """Run work that returns when the block ends."""
    election, leads, leave = raftlock.Election(own, name), threading.Event(), threading.Event()
    with ThreadPoolExecutor() as pool:
        running = pool.submit(election.run, lambda *_: leads.set() or leave.wait(60))
        try:
            assert leads.wait(30)
            yield election
        finally:
            election.stop()
            leave.set()
        running.result(30)


def test_after_close_the_other_locks_are_lost_but_stay_taken(agent, client):
    own = raftlock.Client(agent.socket, grace=0)
    other = own.lock("grace/other", ttl=30)
    with hung_leader(own, "grace/a") as first:
        with hung_leader(own, "grace/b"):
            own.close()
            own.close()
        eventually(lambda: not client.get("grace/b").held)
        assert not first.term.valid()
        assert other.lost.is_set()
        for use in lambda: other.token, other.release, lambda: other.extend(1):
            with pytest.raises(raftlock.LostError, match="closed"):
                use()
        with pytest.raises(raftlock.ClosedError):
            own.lock("grace/other", reentrant=True)
        assert client.get("grace/a").held
        assert client.get("grace/other").held
    eventually(lambda: not client.get("grace/a").held)
    eventually(lambda: not client.get("grace/other").held)
    eventually(lambda: all(session.core.ended.is_set() for session in own._sessions.sessions))


def test_after_resign_only_the_return_frees_the_lock(agent, client, caplog):
    with raftlock.Client(agent.socket, grace=0) as own:
        other = own.lock("grace/unrelated")
        with hung_leader(own, "grace/resign") as election:
            for _ in range(2):
                with pytest.raises(raftlock.WaitTimeout, match="stays taken"):
                    election.resign()
            with pytest.raises(raftlock.ReleasedError):
                _ = election.term.token
            election.term.release()
            assert client.get("grace/resign").held
        eventually(lambda: not client.get("grace/resign").held)
        assert other.valid()
        election.resign()
    assert caplog.text.count("did not return within the grace") == 1


def test_a_waiter_learns_why_its_process_keeps_the_lock(agent, caplog):
    own = raftlock.Client(agent.socket, grace=0)
    with hung_leader(own, "grace/wait") as election:
        own.close()
        _warn(election.term._hold, threading.current_thread(), long=True)
    assert "keeps for work that did not return within the grace" in caplog.text


def test_close_cancels_a_block_inside_async_work(agent, client):
    async def main():
        own, inside, leave = raftlock.AsyncClient(agent.socket, grace=0), asyncio.Event(), asyncio.Event()

        async def inner():
            async with own.lock("grace/inner"):
                inside.set()
                await asyncio.sleep(30)

        async def work(_):
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.sleep(30)
            await leave.wait()

        election = raftlock.AsyncElection(own, "grace/async")
        running, block = asyncio.create_task(election.run(work)), asyncio.create_task(inner())
        await inside.wait()
        await asyncio.to_thread(eventually, lambda: election.term)
        await own.close()
        with pytest.raises(raftlock.LostError):
            await block
        assert client.get("grace/inner").held
        leave.set()
        with pytest.raises(raftlock.ClosedError):
            await running

    asyncio.run(main())
    eventually(lambda: not client.get("grace/inner").held)


PROGRAM = """
import sys
socket, name, lease_on_exit, ending = sys.argv[1:]
if ending == "gevent":
    from gevent import monkey
    monkey.patch_all()
import contextlib, os, threading, time, raftlock
client = raftlock.Client(socket, ttl=3600, lease_on_exit=bool(lease_on_exit), grace=0)
other, leads, leave = client.lock(name + "/other"), threading.Event(), threading.Event()
def run():
    with contextlib.suppress(raftlock.ClosedError):
        raftlock.Election(client, name).run(lambda *_: leads.set() or leave.wait())
thread = threading.Thread(target=run, daemon=ending != "returns")
thread.start()
leads.wait()
client.close()
if ending in ("fork", "gevent"):
    if not (child := os.fork()):
        leave.set()
        time.sleep(0.1)
        client.close()
        os._exit(0)
    os.waitpid(child, 0)
print([raftlock.Client(socket).get(it).held for it in (name, name + "/other")])
if ending == "returns":
    leave.set()
"""


@pytest.mark.parametrize(
    ("lease_on_exit", "ending"),
    [("", "hangs"), ("yes", "hangs"), ("yes", "returns"), ("", "fork"), ("", "gevent")],
)
def test_the_process_exits(agent, client, lease_on_exit, ending):
    name = f"grace/exit/{lease_on_exit}/{ending}"
    out, err = outputs(script(PROGRAM, agent.socket, name, lease_on_exit, ending))
    assert out == "[True, True]\n"
    assert "Traceback" not in err
    held = bool(lease_on_exit) and ending == "hangs"
    eventually(lambda: [client.get(it).held for it in (name, name + "/other")] == [held, held])

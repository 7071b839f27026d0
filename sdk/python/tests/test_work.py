"""Managed work, its maximum time, and warnings. tests/contract has the rows of docs/work.md."""

import asyncio
import contextlib
import gc
import pickle
import re
import threading
import time

import pytest
from conftest import ROOT, eventually, outputs, script
from fake import story, want_lost

import raftlock


def test_extend_replaces_the_maximum_time():
    with story() as c:
        lock = c.lock("a", hold_at_most=5)
        for _ in range(10):
            c.world.run(4)
            lock.extend(5)
        lock.extend(1)
        c.world.run(0.99)
        assert lock.valid()
        c.world.jump(10_000_000)  # no timer runs
        with pytest.raises(raftlock.LostError, match="maximum time"):
            lock.extend(5)
        want_lost(lock)


@pytest.mark.parametrize("bad", [-1, float("nan"), "5s"])
def test_a_bad_maximum_time_is_refused_before_the_first_run(bad):
    with pytest.raises((TypeError, raftlock.InvalidError), match=r"\bat_most must"):
        raftlock.scheduled("a", at_least=0, at_most=bad)


def test_the_maximum_time_ends_while_the_event_loop_is_stuck(agent, client, caplog):
    async def work(term):
        term.extend(0.1)
        client.lock("work/stuck", timeout=30).release()  # this blocks the loop
        eventually(lambda: "maximum time" in caplog.text)
        try:
            await asyncio.sleep(30)
        except asyncio.CancelledError:
            raise SystemExit("told") from None

    async def main():
        async with raftlock.AsyncClient(agent.socket, ttl=3600) as own:
            await raftlock.AsyncElection(own, "work/stuck").run(work)

    with pytest.raises(SystemExit, match="told"):
        asyncio.run(main())


@pytest.mark.parametrize(("at_most", "ttl"), [(4, 10), (3600, 4500), (1e6, 86400)])
def test_the_ttl_of_a_job_follows_from_its_maximum_time(agent, client, at_most, ttl):
    job = raftlock.scheduled("work/ttl", at_least=0, at_most=at_most, socket=agent.socket)
    assert job(lambda: raftlock.current_lock()._session.core.wanted_ttl)() == ttl * 1_000_000_000


def test_a_generator_has_its_lock_and_its_caller_has_none(agent, client):
    @raftlock.scheduled("work/current", at_least=0, at_most=60, socket=agent.socket)
    def job():
        yield raftlock.current_lock().token

    for token in job():
        assert token == client.get("work/current").holder.token
        with pytest.raises(raftlock.NotHeldError):
            raftlock.current_lock()


POOLS = """
import asyncio, contextvars, sys, threading, raftlock
from concurrent.futures import ThreadPoolExecutor
def name():
    try:
        return raftlock.current_lock().name
    except raftlock.NotHeldError:
        return None
async def in_task():
    return name()
def job(name):
    return raftlock.scheduled(name, at_least=0, at_most=60, socket=sys.argv[1])
pool = ThreadPoolExecutor(1)
@job("work/second")
async def second():
    print(pool.submit(name).result(), pool.submit(asyncio.run, in_task()).result())
    print(await asyncio.to_thread(name), await asyncio.create_task(in_task()))
    print(pool.submit(contextvars.copy_context().run, name).result())
@job("work/first")
def first():
    print(pool.submit(name).result(), pool.submit(job("work/third")(name)).result())
    (thread := threading.Thread(target=asyncio.run, args=[second()])).start()
    thread.join()
first()
"""


@pytest.mark.parametrize("inherit", ["0", "1"])
def test_a_thread_of_a_pool_belongs_to_no_job(agent, monkeypatch, inherit):
    monkeypatch.setenv("PYTHON_THREAD_INHERIT_CONTEXT", inherit)
    said = "None work/third\nNone None\nwork/second work/second\nwork/second\n"
    assert outputs(script(POOLS, agent.socket)) == (said, "")


def test_an_error_in_the_block_of_a_term_ends_run(client):
    def work(term, _):
        with term:
            raise KeyError("the plan")

    with pytest.raises(KeyError):
        raftlock.Election(client, "work/block").run(work)


def test_async_work_that_releases_its_own_term_is_not_cancelled(agent):
    async def work(term):
        async with term:
            raise KeyError("the plan")

    async def main():
        async with raftlock.AsyncClient(agent.socket) as own, asyncio.timeout(30):
            await raftlock.AsyncElection(own, "work/async-block").run(work)

    with pytest.raises(KeyError):
        asyncio.run(main())


def test_an_error_after_the_work_has_closed_its_client_is_only_logged(client, caplog):
    def work(*_):
        client.close()
        raise OSError("the query was aborted")

    with pytest.raises(raftlock.ClosedError):
        raftlock.Election(client, "work/own-close").run(work)
    assert "the query was aborted" in caplog.text


def test_close_ends_a_wait_of_the_work_and_keeps_its_term(agent, client):
    own, seen = raftlock.Client(agent.socket, grace=30), []

    def close():
        eventually(lambda: client.get("work/taken").waiters)
        own.close()

    def work(term, _):
        threading.Thread(target=close).start()
        with pytest.raises(raftlock.SessionEndedError):
            own.lock("work/taken")
        eventually(lambda: not client.get("work/taken").waiters)
        seen.append(term.valid())

    with client.lock("work/taken"), pytest.raises(raftlock.ClosedError):
        raftlock.Election(own, "work/waits").run(work)
    assert seen == [True]


def test_close_from_the_work_ends_the_session_before_the_process_exits(agent, client):
    text = """
import sys, threading, time, raftlock
client = raftlock.Client(sys.argv[1], ttl=3600, lease_on_exit=True, grace=30)
closed, others = threading.Event(), []
def work(term, ended):
    others.append(client.lock("work/other"))
    client.close()
    closed.set()
    time.sleep(0.2)
threading.Thread(target=raftlock.Election(client, "work/exit").run, args=[work], daemon=True).start()
closed.wait()
"""
    outputs(script(text, agent.socket))
    assert not client.get("work/other").held


def test_a_stuck_log_does_not_prolong_the_grace(agent, client, caplog):
    own, seen = raftlock.Client(agent.socket, grace=0), []
    closer = threading.Thread(target=own.close)

    def work(*_):
        caplog.handler.acquire()  # as when a signal handler interrupts a line of the log
        try:
            closer.start()
            closer.join(30)
            seen.extend([closer.is_alive(), client.get("work/log").held])
        finally:
            caplog.handler.release()

    with pytest.raises(raftlock.ClosedError):
        raftlock.Election(own, "work/log").run(work)
    assert seen == [False, True]


@pytest.mark.parametrize("how", ["close", "resign"])
def test_the_end_of_the_grace_is_logged_even_if_its_thread_is_late(agent, caplog, monkeypatch, how):
    keep_times = raftlock._work.Work._keep_times
    monkeypatch.setattr(raftlock._work.Work, "_keep_times", lambda w: w.over.wait() and keep_times(w))
    own = raftlock.Client(agent.socket, grace=0)
    election = raftlock.Election(own, f"work/late/{how}")

    def resign():
        with pytest.raises(raftlock.WaitTimeout):
            election.resign()

    def work(*_):
        stopper = threading.Thread(target=own.close if how == "close" else resign)
        stopper.start()
        stopper.join()
        election.stop()

    with own, contextlib.suppress(raftlock.ClosedError):
        election.run(work)
    assert "did not return within the grace" in caplog.text


def test_a_signal_handler_can_stop_an_election_at_any_line_of_a_wait(agent):
    text = """
import itertools, sys, raftlock
client = raftlock.Client(sys.argv[1])
def work(term, ended):
    lines = itertools.count()
    def trace(*_):
        if next(lines) == line:
            election.stop()
        return trace
    sys.settrace(trace)
    while not ended.wait(0.001):
        pass
    sys.settrace(None)
for line in range(40):
    election = raftlock.Election(client, "work/lines")
    election.run(work)
print("done")
"""
    assert outputs(script(text, agent.socket), 30) == ("done\n", "")


def test_an_error_after_resign_does_not_end_run(client):
    election, terms = raftlock.Election(client, "work/resign"), []

    def work(term, ended):
        terms.append(term)
        if len(terms) == 2:
            return election.stop()
        threading.Thread(target=election.resign).start()
        assert ended.wait(30)
        raise OSError("the query was aborted")

    election.run(work)
    assert len(terms) == 2
    assert pickle.loads(pickle.dumps(election)).term is None


def test_a_signal_handler_can_close_the_client_of_the_work(agent):
    text = """
import os, signal, sys, raftlock
def work(term, ended):
    os.kill(os.getpid(), signal.SIGTERM)
    print(ended.wait(30), term.valid())
with raftlock.Client(sys.argv[1], grace=3600) as client:
    signal.signal(signal.SIGTERM, lambda *_: client.close())
    try:
        raftlock.Election(client, "work/signal").run(work)
    except raftlock.ClosedError:
        print("closed")
"""
    assert outputs(script(text, agent.socket)) == ("True True\nclosed\n", "")


def test_the_recipe_for_a_thread_keeps_the_term(agent):
    page, recipe, seen = (ROOT / "docs/asyncio.md").read_text(), {}, []
    exec(re.search(r"```python\n([^`]*def in_thread[^`]*)```", page)[1], recipe)

    async def work(term):
        task, loop = asyncio.current_task(), asyncio.get_running_loop()

        def step(stop):
            for _ in range(2):
                loop.call_soon_threadsafe(task.cancel)
                assert stop.wait(30)
                time.sleep(0.1)
            seen.append(term.valid())

        await recipe["in_thread"](step)

    async def main():
        async with raftlock.AsyncClient(agent.socket) as own:
            await raftlock.AsyncElection(own, "work/thread").run(work)

    with pytest.raises(asyncio.CancelledError):
        asyncio.run(main())
    assert seen == [True]


def test_a_dropped_handle_is_logged_and_keeps_its_lock(client, caplog):
    client.lock("work/released").release()
    client.lock("work/limited", hold_at_most=3600)
    kept = client.lock("work/kept")
    client.lock("work/dropped")
    gc.collect()
    eventually(lambda: "'work/dropped' was dropped" in caplog.text)
    assert caplog.text.count("'work/") == 1
    assert client.get("work/dropped").held
    assert kept.valid()

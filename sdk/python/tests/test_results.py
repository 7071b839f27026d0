"""What a leader's work, a scheduled job or a guarded write returns is awaited or refused."""

import asyncio
import subprocess
import sys
import threading
import time
import weakref
from concurrent.futures import Future, ThreadPoolExecutor
from types import GeneratorType
from unittest import mock

import pytest
from conftest import eventually

import raftlock
from raftlock import _election


@pytest.fixture(autouse=True)
def quick_campaigns(monkeypatch):
    monkeypatch.setattr(_election, "CAMPAIGN_EVERY", 0.001)


def done(value=1):
    future = Future()
    future.set_result(value)
    return future


class LazyProxy:
    @property
    def __class__(self):
        raise RuntimeError("working outside of a request")


class Unhashable(type):
    __hash__ = None


class BrokenFuture(Future):
    def done(self):
        raise RuntimeError("it cannot tell")


def harmless():
    cycle, cancelled, used_up = [], Future(), (n for n in [1])
    cycle.append(cycle)
    cancelled.cancel()
    list(used_up)
    odd = [LazyProxy(), Unhashable("Odd", (), {})(), BrokenFuture(), mock.MagicMock()]
    return [None, 1, [1], done(), cancelled, cycle, used_up, threading.current_thread(), *odd]


def lead_once(client, work):
    election = raftlock.Election(client, "results/threads")
    election.run(lambda term, _: election.stop() or work(term))


class SecondTerm(Exception):
    pass


async def lead_once_async(agent, work):
    works = [work]

    async def lead(term):
        if not works:
            raise SecondTerm
        return works.pop()(term)

    async with raftlock.AsyncClient(agent.socket) as client:
        with pytest.raises(SecondTerm):
            await raftlock.AsyncElection(client, "results/async").run(lead)


def started(step):
    thread = threading.Thread(target=step)
    thread.start()
    return thread


BEGUN = {
    "future": lambda pool, step: pool.submit(step),
    "list": lambda pool, step: [done(), (pool.submit(step),)],
    "dict": lambda pool, step: {pool.submit(step): "a"},
    "future of a future": lambda pool, step: pool.submit(pool.submit, step),
    "thread": lambda pool, step: started(step),
}


@pytest.mark.parametrize("kind", BEGUN)
def test_work_that_has_begun_ends_under_the_lock(agent, client, kind):
    seen = []

    def work(term):
        return BEGUN[kind](pool, lambda: time.sleep(0.05) or seen.append(term.valid()))

    with ThreadPoolExecutor() as pool:
        lead_once(client, work)
        asyncio.run(lead_once_async(agent, work))
    assert seen == [True, True]


def test_a_child_process_ends_under_the_lock(client):
    child = subprocess.Popen(["sleep", "0.1"])
    lead_once(client, lambda _: child)
    assert child.returncode == 0


def test_harmless_results_pass(agent, client, caplog):
    for result in [*harmless(), harmless()]:
        lead_once(client, lambda _, it=result: it)
    asyncio.run(lead_once_async(agent, lambda _: [harmless(), asyncio.current_task()]))
    assert all("SecondTerm" in line for line in caplog.messages)


def test_an_error_is_raised_after_the_other_futures_have_ended(client, caplog):
    seen = []

    def work(term):
        slow = pool.submit(lambda: time.sleep(0.05) or seen.append(term.valid()))
        return [pool.submit({}.pop, "first"), slow, pool.submit({}.pop, "second")]

    with ThreadPoolExecutor() as pool, pytest.raises(KeyError, match="first"):
        lead_once(client, work)
    assert seen == [True]
    eventually(lambda: "KeyError: 'second'" in caplog.text)


def test_a_long_wait_is_logged(client, caplog, monkeypatch):
    monkeypatch.setattr("raftlock._work.OVERDUE_AFTER", 0.01)
    with ThreadPoolExecutor() as pool:
        lead_once(client, lambda _: pool.submit(eventually, lambda: "still running" in caplog.text))


def test_what_has_not_begun_is_refused(agent, client):
    async def numbers():
        yield 1

    generator, loop = (n for n in [1]), asyncio.new_event_loop()
    for result in generator, [generator], done(generator), numbers():
        with pytest.raises(TypeError, match="would run without it"):
            lead_once(client, lambda _, it=result: it)
        with pytest.raises(TypeError, match="would run without it"):
            asyncio.run(lead_once_async(agent, lambda _, it=result: it))
    for result in [asyncio.sleep(0)], loop.create_future():
        with pytest.raises(TypeError, match="would run without it"):
            lead_once(client, lambda _, it=result: it)
    loop.close()
    assert next(generator) == 1
    assert not client.get("results/threads").held


ASYNC = {
    "coroutine": lambda step: step(),
    "coroutines": lambda step: [step()],
    "task": lambda step: asyncio.create_task(step()),
    "tasks": lambda step: {asyncio.create_task(step())},
    "gather": lambda step: asyncio.gather(asyncio.sleep(0.01), step()),
}


@pytest.mark.parametrize("kind", ASYNC)
@pytest.mark.parametrize("cancel", [False, True])
def test_tasks_and_coroutines_end_under_the_lock(agent, kind, cancel):
    seen = []

    def work(term):
        election = asyncio.current_task()

        async def step():
            try:
                if cancel:
                    election.cancel()
                    await asyncio.sleep(30)
            finally:
                await asyncio.sleep(0.05)
                seen.append(term.valid())

        return ASYNC[kind](step)

    try:
        asyncio.run(lead_once_async(agent, work))
    except asyncio.CancelledError:
        seen.append("cancelled")
    assert seen == [True, "cancelled"][: 1 + cancel]


def test_a_failed_gather_waits_for_its_other_tasks(agent):
    seen = []

    async def step(term, fail):
        if fail:
            raise KeyError("the plan")
        await asyncio.sleep(0.05)
        seen.append(term.valid())

    with pytest.raises(KeyError):
        asyncio.run(lead_once_async(agent, lambda term: asyncio.gather(step(term, True), step(term, False))))
    assert seen == [True]


def test_an_async_election_neither_loads_nor_keeps_a_result(agent):
    loads = mock.PropertyMock(return_value=int)
    results = []

    class Lazy:
        __class__ = loads

    async def work(_):
        if results:
            raise KeyError(results[0]())
        result = Lazy()
        results.append(weakref.ref(result))
        return result

    async def main():
        async with raftlock.AsyncClient(agent.socket) as client:
            await raftlock.AsyncElection(client, "results/lazy").run(work)

    with pytest.raises(KeyError) as second_term:
        asyncio.run(main())
    assert loads.call_count == 0
    assert second_term.value.args == (None,)


@pytest.mark.parametrize("fails", [False, True])
@pytest.mark.parametrize("is_async", [False, True])
def test_a_scheduled_job_keeps_its_lock_for_a_list_of_futures(agent, client, is_async, fails):
    name, futures = f"results/job/{is_async}/{fails}", [Future(), Future()]
    once = raftlock.scheduled(
        name, at_least=600 * fails, at_most=60, socket=agent.socket, release_on_error=fails
    )

    async def job():
        return futures

    assert (asyncio.run(once(job)()) if is_async else once(lambda: futures)()) is futures
    futures[0].set_exception(KeyError())
    time.sleep(0.1)
    assert client.get(name).held
    futures[1].set_result(1)
    client.lock(name, timeout=30).release()


def test_a_scheduled_job_can_return_what_is_harmless(agent, client):
    once = raftlock.scheduled(lambda *_: "results/job", at_least=0, at_most=60, socket=agent.socket)

    async def returns(result):
        return result

    async def main(result):
        assert await once(returns)(result) is result

    for result in LazyProxy(), Unhashable("Odd", (), {})(), harmless(), {"rows": (n for n in [1])}:
        assert once(lambda it: it)(result) is result
        asyncio.run(main(result))
    with pytest.raises(TypeError, match="would run without it"):
        once(lambda: [returns(1)])()
    assert not client.get("results/job").held


def test_a_guard_waits_for_futures():
    guarded = raftlock.Guard(":memory:").writing("a", 1)
    for result in harmless():
        if not issubclass(type(result), GeneratorType):
            assert guarded(lambda it: it)(result) is result
    with ThreadPoolExecutor() as pool:
        assert guarded(lambda: [pool.submit(time.sleep, 0.05)])()[0].done()
    with pytest.raises(TypeError, match="the guard of 'a'"):
        guarded(lambda: [asyncio.sleep(0)])()


def test_a_scheduled_job_keeps_its_lock_until_all_of_a_failed_gather_has_ended(agent, client):
    async def main():
        first, second = asyncio.Future(), asyncio.Future()
        once = raftlock.scheduled("results/gather", at_least=0, at_most=60, socket=agent.socket)
        both = once(lambda: asyncio.gather(first, second))()
        first.set_exception(KeyError())
        with pytest.raises(KeyError):
            await both
        await asyncio.sleep(0.1)
        assert client.get("results/gather").held
        second.set_result(1)

    asyncio.run(main())
    client.lock("results/gather", timeout=30).release()


def test_a_scheduled_job_keeps_its_lock_for_a_child_process_of_asyncio(agent, client):
    @raftlock.scheduled("results/child", at_least=0, at_most=60, socket=agent.socket)
    async def job():
        return await asyncio.create_subprocess_exec("cat", stdin=subprocess.PIPE)

    async def main():
        child = await job()
        held = client.get("results/child").held
        await child.communicate(b"\n")
        assert held

    asyncio.run(main())
    client.lock("results/child", timeout=30).release()


@pytest.mark.parametrize("stays", [True, False])
def test_the_exit_waits_for_a_scheduled_jobs_child_process_but_not_for_a_future(agent, client, stays):
    name = f"results/exit/{stays}"
    result = "subprocess.Popen('cat')" if stays else "concurrent.futures.Future()"
    program = f"""if True:
        import concurrent.futures, subprocess, raftlock
        once = raftlock.scheduled({name!r}, at_least=0, at_most=600, socket={str(agent.socket)!r})
        once(lambda: [concurrent.futures.Future(), {result}])()
        print(flush=True)"""
    with subprocess.Popen([sys.executable, "-c", program], stdin=-1, stdout=-1) as script:
        script.stdout.readline()
        if stays:
            with pytest.raises(subprocess.TimeoutExpired):
                script.wait(1)
            assert client.get(name).held
        script.stdin.close()
        assert script.wait(30) == 0
    client.lock(name, timeout=30).release()

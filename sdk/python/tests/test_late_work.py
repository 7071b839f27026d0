"""Work that returns before it has run."""

import asyncio
import logging
import threading
import weakref
from concurrent.futures import Future
from unittest import mock

import pytest
from conftest import eventually

import raftlock
from raftlock import _election
from raftlock._log import log_later


@pytest.fixture(autouse=True)
def quick_campaigns(monkeypatch):
    monkeypatch.setattr(_election, "CAMPAIGN_EVERY", 0.001)


def warnings_in(caplog):
    ends = caplog.messages.count("the end")
    log_later(logging.WARNING, "the end")  # it is written after all earlier lines
    eventually(lambda: caplog.messages.count("the end") > ends)
    return [line for line in caplog.messages if "if it does the work" in line]


def done():
    future = Future()
    future.set_result(1)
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
    return [None, 1, [1], done(), LazyProxy(), Unhashable("Odd", (), {})()]


def lead_once(client, name, result):
    election = raftlock.Election(client, name)
    election.run(lambda *_: election.stop() or result)


async def lead_once_async(client, name, result):
    results = [result]

    async def work(_):
        if not results:
            raise KeyError("the second term")
        return results.pop()

    with pytest.raises(KeyError):
        await raftlock.AsyncElection(client, name).run(work)


def test_an_election_warns_once_for_each_client_of_an_unfinished_future(agent, client, caplog):
    for result in [*harmless(), BrokenFuture()]:
        lead_once(client, "late/harmless", result)
    assert warnings_in(caplog) == []

    future = Future()
    lead_once(client, "late/a", future)
    lead_once(client, "late/b", future)
    [said] = warnings_in(caplog)
    assert "'late/a' has returned an unfinished Future" in said
    assert not future.done()

    with raftlock.Client(agent.socket) as other:
        lead_once(other, "late/a", future)
    assert len(warnings_in(caplog)) == 2


def test_an_async_election_warns_of_what_its_work_has_not_awaited(agent, caplog):
    async def numbers():
        yield 1

    async def warnings_of(*results):
        caplog.clear()
        async with raftlock.AsyncClient(agent.socket) as client:
            for result in results:
                await lead_once_async(client, "late/async", result)
        return len(warnings_in(caplog))

    async def main():
        gate = asyncio.Event()
        task, coroutine = asyncio.create_task(gate.wait()), gate.wait()
        generator, async_generator = (n for n in [1]), numbers()
        for result in (task, coroutine, generator, async_generator, Future()):
            assert await warnings_of(result, result) == 1, result
        gate.set()
        assert [await task, await coroutine, next(generator), await anext(async_generator)] == [1] * 4
        assert await warnings_of(task, *harmless()) == 0

    asyncio.run(main())


def test_a_blocked_handler_does_not_keep_the_lock(client, caplog, monkeypatch):
    gate = threading.Event()
    monkeypatch.setattr(logging.getLogger("raftlock"), "filters", [lambda _: gate.wait(60)])
    try:
        lead_once(client, "late/blocked", Future())
        client.try_lock("late/blocked").release()
    finally:
        gate.set()
    assert len(warnings_in(caplog)) == 1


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
            await raftlock.AsyncElection(client, "late/lazy").run(work)

    with pytest.raises(KeyError) as second_term:
        asyncio.run(main())
    assert loads.call_count == 0
    assert second_term.value.args == (None,)


def test_a_guard_warns_once_of_an_unfinished_future(caplog):
    guard = raftlock.Guard(":memory:")
    for result in harmless():
        assert guard.writing("a", 1)(lambda it: it)(result) is result
    assert warnings_in(caplog) == []
    future = Future()
    for resource in "ab":
        assert guard.writing(resource, 1)(lambda: future)() is future
    [said] = warnings_in(caplog)
    assert "without the guard" in said


def test_a_scheduled_job_can_return_what_cannot_be_inspected(agent):
    scheduled = raftlock.scheduled("late/job", at_least=0, at_most=60, socket=agent.socket)

    async def returns(result):
        return result

    async def main(result):
        assert await scheduled(returns)(result) is result

    for result in (LazyProxy(), Unhashable("Odd", (), {})()):
        assert scheduled(lambda it: it)(result) is result
        asyncio.run(main(result))

"""Code under a lock that disturbs its task's count of cancellations."""

import asyncio
import contextlib
import inspect
import signal
from collections.abc import Awaitable, Callable

import pytest
import uvloop
from conftest import Agent

import raftlock

Step = Callable[[], Awaitable[None]]


async def failed_task_group() -> None:
    async def fail() -> None:
        raise KeyError

    with contextlib.suppress(ExceptionGroup):
        async with asyncio.TaskGroup() as group:
            group.create_task(fail())


async def cancelled_task_group() -> None:
    async with asyncio.TaskGroup() as group:
        group.cancel()
        await asyncio.sleep(30)


async def timer_that_uncancels() -> None:
    asyncio.get_running_loop().call_later(0, asyncio.current_task().cancel)
    with contextlib.suppress(asyncio.CancelledError):
        await asyncio.sleep(30)
    asyncio.current_task().uncancel()


async def timeout() -> None:
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(0):
            await asyncio.sleep(30)


async def several() -> None:
    await failed_task_group()  # first: it cancels a task whose count is raised
    await timer_that_uncancels()
    asyncio.current_task().cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await asyncio.sleep(30)
    asyncio.current_task().uncancel()


async def lose(lock: raftlock.AsyncLock | raftlock.Lock) -> None:
    lock.extend(0.001)
    await asyncio.sleep(30)


@pytest.fixture(params=[failed_task_group, cancelled_task_group, timer_that_uncancels, timeout, several])
def disturb(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Step:
    monkeypatch.setattr("raftlock._election.CAMPAIGN_EVERY", 0.001)
    return request.param


def run(agent: Agent, test: Callable[[raftlock.AsyncClient], Awaitable[None]]) -> None:
    async def main() -> None:
        async with raftlock.AsyncClient(agent.socket) as client:
            try:
                await test(client)
            except asyncio.CancelledError:
                pytest.fail("the task was cancelled")
        assert asyncio.current_task().cancel.__self__ is asyncio.current_task()

    asyncio.run(main())


@pytest.mark.parametrize("end", ["return", "loss", "error after a loss", "inner loss"])
def test_a_leader_stays_in_its_election(agent: Agent, disturb: Step, end: str) -> None:
    async def test(client: raftlock.AsyncClient) -> None:
        terms = []

        async def work(term: raftlock.AsyncLock) -> None:
            terms.append(term)
            if len(terms) == 2:
                raise KeyError("the second term")
            await disturb()
            if end == "loss":
                await lose(term)
            elif end == "error after a loss":
                with contextlib.suppress(asyncio.CancelledError):
                    await lose(term)
                raise OSError
            elif end == "inner loss":
                with pytest.raises(raftlock.LostError):
                    async with client.lock("cancels/inner") as inner:
                        await lose(inner)

        with pytest.raises(KeyError, match="second term"):
            await raftlock.AsyncElection(client, "cancels/stays").run(work)

    run(agent, test)


@pytest.mark.parametrize("lost", [False, True])
@pytest.mark.parametrize("by", ["task", "callback", "child task"])
def test_a_stop_that_the_work_swallows_ends_run(agent: Agent, disturb: Step, by: str, lost: bool) -> None:
    async def test(client: raftlock.AsyncClient) -> None:
        leads = asyncio.Event()

        async def stop() -> None:
            running.cancel()

        async def work(term: raftlock.AsyncLock) -> None:
            assert not leads.is_set(), "it leads again"
            await disturb()
            leads.set()
            with contextlib.suppress(asyncio.CancelledError):
                await (asyncio.create_task(stop()) if by == "child task" else asyncio.sleep(30))
            await disturb()
            if lost:
                await lose(term)

        running = asyncio.create_task(raftlock.AsyncElection(client, "cancels/stops").run(work))
        cancel = running.cancel  # bound before the term, as for a signal handler
        await asyncio.wait_for(leads.wait(), 30)
        if by == "task":
            await stop()
        elif by == "callback":
            asyncio.get_running_loop().call_soon(cancel)
        with pytest.raises(asyncio.CancelledError):
            await running

    run(agent, test)


@pytest.mark.parametrize(
    ("by", "error"),
    [
        ("Ctrl-C", KeyboardInterrupt),
        ("signal handler", asyncio.CancelledError),
        ("outer group", ExceptionGroup),
        ("outer timeout", TimeoutError),
        ("child task after a loss", asyncio.CancelledError),
    ],
)
def test_a_stop_in_the_context_of_the_work_ends_run(
    agent: Agent, by: str, error: type[BaseException]
) -> None:
    terms = []

    async def main() -> None:
        loop, task = asyncio.get_running_loop(), asyncio.current_task()

        async def fail() -> None:
            raise KeyError

        async def stop() -> None:
            task.cancel()

        async def work(term: raftlock.AsyncLock) -> None:
            terms.append(term)
            assert len(terms) == 1
            if by == "Ctrl-C":
                loop.call_soon(signal.raise_signal, signal.SIGINT)
            elif by == "signal handler":
                loop.add_signal_handler(signal.SIGUSR2, task.cancel)
                signal.raise_signal(signal.SIGUSR2)
            elif by == "outer group":
                group.create_task(fail())
            elif by == "outer timeout":
                limit.reschedule(loop.time() + 0.01)
            else:
                with contextlib.suppress(asyncio.CancelledError):
                    await lose(term)
                group.create_task(stop())
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.sleep(30)

        async with (
            raftlock.AsyncClient(agent.socket) as client,
            asyncio.timeout(None) as limit,
            asyncio.TaskGroup() as group,
        ):
            await raftlock.AsyncElection(client, "cancels/context").run(work)

    before = signal.signal(signal.SIGINT, signal.default_int_handler)  # a background job ignores it
    try:
        with pytest.raises(error):
            asyncio.run(main())
    finally:
        signal.signal(signal.SIGINT, before)
    assert len(terms) == 1


@pytest.mark.parametrize("new_loop", [asyncio.new_event_loop, uvloop.new_event_loop])
@pytest.mark.parametrize("then", ["returns", "loses the lock"])
def test_a_stop_from_a_timer_of_the_work_ends_run(agent: Agent, new_loop: Callable, then: str) -> None:
    terms = []

    async def main() -> None:
        task = asyncio.current_task()

        def timeout() -> None:  # the name of aiohttp's callback, which means nothing
            task.cancel()

        async def work(term: raftlock.AsyncLock) -> None:
            terms.append(term)
            assert len(terms) == 1
            asyncio.get_running_loop().call_later(0.01, timeout)
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.sleep(30)
            if then == "loses the lock":
                await lose(term)

        async with raftlock.AsyncClient(agent.socket) as client:
            await raftlock.AsyncElection(client, "cancels/timer").run(work)

    with pytest.raises(asyncio.CancelledError), asyncio.Runner(loop_factory=new_loop) as runner:
        runner.run(main())


def test_a_task_is_not_wrapped_while_it_holds_its_lock(agent: Agent) -> None:
    async def test(client: raftlock.AsyncClient) -> None:
        async with client.lock("cancels/wrapped"):
            assert inspect.isbuiltin(asyncio.current_task().cancel)

    run(agent, test)


def test_nested_task_groups_that_fail_together(agent: Agent) -> None:
    async def fail() -> None:
        raise KeyError

    async def test(client: raftlock.AsyncClient) -> None:
        async with client.lock("cancels/nested") as held:
            with contextlib.suppress(ExceptionGroup):
                async with asyncio.TaskGroup() as outer, asyncio.TaskGroup() as inner:
                    outer.create_task(fail())
                    inner.create_task(fail())
            await lose(held)

    with pytest.raises(raftlock.LostError):
        run(agent, test)


def test_a_loss_raises_lost_error(agent: Agent, disturb: Step) -> None:
    async def test(client: raftlock.AsyncClient) -> None:
        async def one() -> None:
            async with client.lock("cancels/one") as held:
                await disturb()
                await lose(held)

        async def three() -> None:
            async with client.lock_all(f"cancels/{n}" for n in range(3)) as held:
                await disturb()
                await lose(held[1])

        @raftlock.scheduled("cancels/job", at_least=0, at_most=60, socket=agent.socket)
        async def job() -> None:
            await disturb()
            await lose(raftlock.current_lock())

        for block in (one, three, job):
            with pytest.raises(raftlock.LostError):
                await asyncio.create_task(block())

    run(agent, test)


def test_healthy_work_is_not_reported_as_overdue(
    agent: Agent, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr("raftlock._work.OVERDUE_AFTER", 0.1)

    @raftlock.scheduled("cancels/healthy", at_least=0, at_most=60, socket=agent.socket)
    async def job() -> None:
        await failed_task_group()
        await asyncio.sleep(1.3)  # the count is read once a second

    asyncio.run(job())
    assert "has not returned" not in caplog.text


def test_timeouts_end_as_usual(agent: Agent, disturb: Step) -> None:
    async def test(client: raftlock.AsyncClient) -> None:
        await disturb()
        async with client.lock("cancels/taken"):
            with pytest.raises(raftlock.WaitTimeout):
                await client.lock("cancels/taken", timeout=0.01)
        async for change in client.watch(prefix="cancels/none", timeout=0.05):
            assert change.what == "current"

    run(agent, test)


def test_a_task_group_that_fails_while_it_is_told_to_stop(agent: Agent) -> None:
    """The group then takes the client's cancellation back, and makes one of its own."""
    terms = []

    async def child(term: raftlock.AsyncLock) -> None:
        with contextlib.suppress(asyncio.CancelledError):
            await lose(term)
        raise OSError("the query was aborted")

    async def work(term: raftlock.AsyncLock) -> None:
        terms.append(term)
        if len(terms) == 2:
            raise KeyError("the second term")
        async with asyncio.TaskGroup() as group:
            group.create_task(child(term))

    with pytest.raises(KeyError, match="second term"):
        run(agent, lambda client: raftlock.AsyncElection(client, "cancels/group").run(work))


@pytest.mark.parametrize("tidies", [False, True])
def test_a_block_that_takes_back_the_cancellation_of_its_loss_can_be_stopped(agent: Agent, tidies) -> None:
    async def test(client: raftlock.AsyncClient) -> None:
        lost = asyncio.Event()

        async def block() -> None:
            async with client.lock("cancels/back") as held:
                with contextlib.suppress(asyncio.CancelledError):
                    await lose(held)
                if tidies:
                    await asyncio.sleep(0.001)
                running.uncancel()
                if tidies:
                    await asyncio.sleep(0.05)
                lost.set()
                await asyncio.sleep(30)

        running = asyncio.create_task(block())
        await asyncio.wait_for(lost.wait(), 30)
        running.cancel()
        with pytest.raises(asyncio.CancelledError):
            await running

    run(agent, test)


@pytest.mark.parametrize("bound_early", [False, True])
def test_a_lost_block_sets_no_timer_and_misses_no_stop(agent: Agent, bound_early: bool) -> None:
    async def test(client: raftlock.AsyncClient) -> None:
        tidying, tidied, taken_back = asyncio.Event(), asyncio.Event(), asyncio.Event()

        async def block() -> None:
            async with client.lock("cancels/idle") as held:
                with contextlib.suppress(asyncio.CancelledError):
                    await lose(held)
                tidying.set()
                await tidied.wait()
                if not bound_early:
                    taken_back.set()  # so the stop is the very next callback
                running.uncancel()
                taken_back.set()
                await asyncio.sleep(30)

        running = asyncio.create_task(block())
        cancel = running.cancel
        await tidying.wait()
        await asyncio.sleep(0.02)
        assert all(timer.cancelled() for timer in asyncio.get_running_loop()._scheduled)
        tidied.set()
        await taken_back.wait()
        cancel() if bound_early else running.cancel()
        with pytest.raises(asyncio.CancelledError):
            await running
        assert inspect.isbuiltin(running.uncancel)

    run(agent, test)

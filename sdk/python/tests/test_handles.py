"""A handle never pretends: a with block on it either holds the lock, or does not begin."""

import asyncio
import random
import threading
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass

import pytest
from conftest import SEEDS, outputs, script
from fake import pb, story

import raftlock


@dataclass(eq=False)
class Grant:
    """The model of one grant of a lock."""

    name: str
    handles: int = 0  # that are not released
    lost: bool = False


@dataclass(eq=False)
class Model:
    """The model of one handle."""

    grant: Grant
    released: bool = False
    in_block: bool = False

    def __post_init__(self):
        self.grant.handles += 1

    def holds(self):
        return not self.released and not self.grant.lost

    def release(self):
        self.grant.handles -= not self.released
        self.released, self.in_block = True, False


def entering(models):
    """Begin a block in the model. Return the errors of which one must be raised."""
    for model in models:
        if model.holds() and model.in_block:
            return (raftlock.InvalidError,)
        if not model.holds():
            for other in models:
                if not other.in_block:
                    other.release()
            return (raftlock.LostError, raftlock.ReleasedError)
    for model in models:
        model.in_block = True
    return ()


class Threads:
    """Calls handles, each time in another thread."""

    def wrap(self, handle):
        return handle

    async def call(self, handle, method, *args):
        return await asyncio.to_thread(getattr(handle, method), *args)


class Tasks:
    """Calls handles for asyncio, each time in another task."""

    def wrap(self, handle):
        if isinstance(handle, raftlock.Locks):
            return raftlock.AsyncLocks(map(raftlock.AsyncLock, handle))
        return raftlock.AsyncLock(handle)

    async def call(self, handle, method, *args):
        method = {"__enter__": "__aenter__", "__exit__": "__aexit__"}.get(method, method)
        return await asyncio.create_task(getattr(handle, method)(*args))


async def random_life(c, caller, rng):
    grants, things, blocks = {}, [], []  # a thing is a handle or a Locks, with the models of its handles
    election = raftlock.Election(c, "a")

    def taken(name):
        return name in grants and grants[name].handles > 0 and not grants[name].lost

    def granted(name):
        grants[name] = Grant(name)
        return Model(grants[name])

    for _ in range(120):
        name = rng.choice("ab")
        step = rng.choice(["take", "take", "enter", "enter", "enter", "leave", "release", "lose"])
        if step == "take" and taken(name):
            things.append((caller.wrap(c.lock(name, reentrant=True)), [Model(grants[name])]))
        elif step == "take" and not taken("a") and not taken("b") and rng.random() < 0.5:
            locks, models = caller.wrap(c.lock_all(["a", "b"])), [granted("a"), granted("b")]
            things += [(locks, models), (locks[0], models[:1]), (locks[1], models[1:])]
        elif step == "take":
            handle = election.campaign() if name == "a" and rng.random() < 0.5 else c.lock(name)
            things.append((caller.wrap(handle), [granted(name)]))
        elif step == "lose" and taken(name):
            seq, grants[name].lost = c.agent.holder(name), True
            c.agent.leave(seq, pb.REASON_EXPIRED)
            c.agent.update(seq)
        elif step == "enter" and things:
            handle, models = thing = rng.choice(things[-4:])
            if errors := entering(models):
                with pytest.raises(errors, match=r"with client\.lock\(name\)"):
                    await caller.call(handle, "__enter__")
            else:
                await caller.call(handle, "__enter__")
                blocks.append(thing)
        elif (step == "leave" and blocks) or (step == "release" and things):
            leave = step == "leave"
            handle, models = blocks.pop(rng.randrange(len(blocks))) if leave else rng.choice(things[-4:])
            try:
                await caller.call(handle, *(("__exit__", None, None, None) if leave else ("release",)))
            except raftlock.LostError:
                assert any(model.grant.lost for model in models)
            else:
                assert not any(model.grant.lost and not model.released for model in models)
            for model in models:
                model.release()
        c.world.settle()
        for handle, models in things:
            assert handle.valid() == all(model.holds() for model in models)
        assert [c.agent.holder(name) != 0 for name in "ab"] == [taken(name) for name in "ab"]
    for handle, _ in blocks:  # an open block would keep its lock through close
        await caller.call(handle, "__exit__", KeyError, KeyError(), None)


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("caller", [Threads(), Tasks()], ids=["threads", "tasks"])
def test_a_block_holds_its_lock_or_raises(monkeypatch, caller, seed):
    with story() as c:

        async def wait(event, timeout):
            return c.world.wait(event, timeout)

        monkeypatch.setattr("raftlock._aio_lock._wait", wait)
        asyncio.run(random_life(c, caller, random.Random(seed)))


def test_one_of_many_threads_enters(client):
    held, start = client.lock("handles/race", timeout=30), threading.Barrier(8)
    entered, refused = [], []

    def enter():
        start.wait(30)
        try:
            entered.append(held.__enter__())
        except raftlock.InvalidError as err:
            refused.append(err)

    threads = [threading.Thread(target=enter) for _ in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert (len(entered), len(refused), held.valid()) == (1, 7, True)
    held.release()


def test_a_second_campaign_does_not_end_the_block_of_the_first():
    with story() as c:
        election = raftlock.Election(c, "e")
        with election.campaign("one") as term:
            with pytest.raises(raftlock.InvalidError, match="another with block"), election.campaign("two"):
                pass
            assert term.valid()


def test_a_lock_is_no_decorator():
    with story() as c:
        aio = raftlock.AsyncClient("/nowhere.sock")
        for decorator in (c.lock("a"), c.lock_all(["b", "c"]), aio.lock("a")):
            with pytest.raises(TypeError, match="inside the function"):
                decorator(print)
        c.world.settle()
        assert c.agent.leftovers() == []


def test_async_with_on_a_blocking_client_gives_the_lock_back():
    async def enter(handle):
        with pytest.raises(TypeError, match="AsyncClient"):
            async with handle:
                pass

    with story() as c:
        for handle in (c.lock("a", hold_at_least=60), c.lock_all(["b", "c"])):
            assert not isinstance(handle, AbstractAsyncContextManager)
            asyncio.run(enter(handle))
        c.world.settle()
        assert c.agent.leftovers() == []
        with c.lock("a") as held:
            asyncio.run(enter(held))
            assert held.valid()


def test_what_asyncio_does_with_a_coroutine(agent):
    async def main():
        async with raftlock.AsyncClient(agent.socket) as aio, asyncio.timeout(60):
            election = raftlock.AsyncElection(aio, "handles/a")
            for call in (
                lambda: aio.lock("handles/a"),
                lambda: aio.try_lock("handles/a"),
                lambda: aio.lock_all(["handles/a", "handles/b"]),
                election.campaign,
            ):
                for start in (asyncio.create_task, asyncio.shield, lambda it: asyncio.wait_for(it, 30)):
                    async with await start(call()) as held:
                        assert held.valid()
                once = call()
                async with once as held:
                    with pytest.raises(RuntimeError, match="anew"):
                        await once.__aenter__()
                    assert held.valid()
                with pytest.raises(RuntimeError, match="anew"):
                    await asyncio.create_task(once)
                never_started = asyncio.create_task(call())
                never_started.cancel()
                with pytest.raises(asyncio.CancelledError):
                    await never_started

    asyncio.run(main())


def test_two_tasks_cannot_share_a_call(agent, client):
    async def main():
        async with raftlock.AsyncClient(agent.socket) as aio, asyncio.timeout(60):
            with client.lock("handles/shared"):
                call = aio.lock("handles/shared")
                first, second = asyncio.create_task(call), asyncio.create_task(call)
                with pytest.raises(RuntimeError, match="anew"):
                    await second
            assert (await first).valid()

    asyncio.run(main())


FORKS = """
import os, sys, raftlock
client = raftlock.Client(sys.argv[1])
handles = client.lock("handles/f"), client.lock_all(["handles/g"]), raftlock.Election(client, "h").campaign()
if os.fork() == 0:
    for handle in handles:
        try:
            with handle:
                print("entered")
        except raftlock.ForkedError:
            print("refused")
    sys.stdout.flush()
    os._exit(0)
os.wait()
for handle in handles:
    with handle:
        print(handle.valid())
"""


def test_a_forked_child_enters_no_block(agent):
    assert outputs(script(FORKS, agent.socket)) == ("refused\n" * 3 + "True\n" * 3, "")


RESTARTS = """
import os, sys, raftlock
client = raftlock.Client(sys.argv[1])
held = client.try_lock("handles/exec", timeout=30)
print(held.valid(), flush=True)
if len(sys.argv) == 2:
    client.close()
    os.execv(sys.executable, [*sys.orig_argv, "again"])
"""


def test_a_program_that_closes_before_exec_gets_its_lock_again(agent):
    assert outputs(script(RESTARTS, agent.socket)) == ("True\nTrue\n", "")


@pytest.mark.parametrize("shared", [False, True])
def test_a_plain_lock_is_invalid_once_this_process_releases_it(agent, client, shared):
    name = f"handles/plain/{shared}"
    for with_token in (True, False):
        first = client.acquire(name, "me" if with_token else "", shared=shared)
        owner = first.owner if shared or not with_token else ""
        renewed = client.renew(name, owner, token=first.token)
        with pytest.raises(raftlock.RaftLockError):
            client.release(name, first.owner, token=first.token + 1)
        assert (first.valid(), renewed.valid()) == (True, True)
        with raftlock.Client(agent.socket) as other:
            other.release(name, owner, token=first.token if with_token else 0)
        assert (first.valid(), renewed.valid()) == (False, False)

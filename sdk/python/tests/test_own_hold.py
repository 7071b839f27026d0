"""A call that waits for a lock of its own process says so."""

import asyncio
import threading
import weakref

import pytest
from conftest import script
from fake import story

import raftlock


def warnings_of(c, caplog, name, timeout):
    caplog.clear()
    with pytest.raises(raftlock.WaitTimeout):
        c.lock(name, timeout=timeout)
    return caplog.messages


def test_a_wait_for_its_own_hold_is_logged(caplog):
    with story() as c:
        c.agent.stranger_takes("theirs")
        assert warnings_of(c, caplog, "theirs", 60) == []
        c.lock("mine")
        [said] = warnings_of(c, caplog, "mine", 2)
        assert "'mine', which this thread holds itself" in said
        assert "without releasing it" in said
        assert "reentrant=True" in said
        assert warnings_of(c, caplog, "mine", 60) == []


def test_in_a_coroutine_the_only_advice_is_the_async_client(caplog):
    async def main():
        with story() as c, c.lock("a"):
            return warnings_of(c, caplog, "a", 2)

    [said] = asyncio.run(main())
    assert said.endswith("use AsyncClient")
    assert "reentrant" not in said


def test_a_long_wait_for_another_thread_is_logged(caplog):
    other = threading.Thread()
    with story() as c:
        c.lock("a")._hold.owner = weakref.ref(other)
        assert warnings_of(c, caplog, "a", 4) == []
        [said] = warnings_of(c, caplog, "a", 6)
        assert "'a', which this process holds itself" in said


CELL = """
import asyncio, sys, raftlock
async def cell():
    return await raftlock.AsyncClient(sys.argv[1]).lock(sys.argv[2])
async def twice():
    first, second = await cell(), await cell()
if sys.argv[2] == "task":
    asyncio.run(twice())
for _ in range(2):
    held = raftlock.Client(sys.argv[1]).lock(sys.argv[2])
"""


@pytest.mark.parametrize("kind", ["thread", "task"])
def test_a_cell_that_is_run_twice_warns_without_any_logging_setup(agent, kind):
    with script(CELL, agent.socket, kind) as process:
        limit = threading.Timer(60, process.kill)
        limit.start()
        said = process.stderr.readline()
        limit.cancel()
        process.kill()
    assert f"which this {kind} holds itself" in said
    assert ("they need AsyncClient" in said) == (kind == "thread")

"""The LostError of a block says whether the block ran to its end."""

import asyncio

import pytest

import raftlock
from raftlock.testing import Agent

SENTENCE = "The work ran to its end, so its writes may have been committed."


@pytest.fixture(scope="module")
def agent():
    with Agent() as it:
        yield it


@pytest.fixture(params=["lock", "lock_all"])
def take(request):
    return lambda client: client.lock("a") if request.param == "lock" else client.lock_all(["b", "a"])


def test_a_block_that_ran_to_its_end(agent, take):
    with pytest.raises(raftlock.LostError) as lost, take(agent.client()):
        agent.lose("a")
    assert str(lost.value).count(SENTENCE) == 1


@pytest.mark.parametrize("cancelled", [False, True])
def test_an_async_block(agent, take, cancelled):
    async def main():
        async with take(agent.async_client()):
            agent.lose("a")
            if cancelled:
                await asyncio.sleep(30)

    with pytest.raises(raftlock.LostError) as lost:
        asyncio.run(main())
    assert (SENTENCE in str(lost.value)) != cancelled


def test_a_block_that_was_stopped_by_its_token(agent):
    def work(held):
        agent.lose("a")
        assert held.lost.wait(30)
        return held.token

    with pytest.raises(raftlock.LostError) as lost, agent.client().lock("a") as held:
        work(held)
    assert SENTENCE not in str(lost.value)

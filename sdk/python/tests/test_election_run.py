"""Election.run and AsyncElection.run, with an agent that fails on command."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from conftest import eventually

import raftlock
from raftlock import _election
from raftlock.testing import Agent

FAULTS = {
    "lost": lambda agent: agent.lose("e"),
    "expired": lambda agent: agent.expire(),
    "revoked": lambda agent: agent.client().force_release("e"),
}


@pytest.fixture
def agent(monkeypatch, tmp_path):
    monkeypatch.setattr(_election, "CAMPAIGN_EVERY", 0.01)
    (tmp_path / "policy.yaml").write_text("rules:\n- who: anyone\n  may: [take, read, force-release]\n")
    with Agent("--policy-file", str(tmp_path / "policy.yaml")) as it:
        yield it


@pytest.mark.parametrize("fault", FAULTS)
def test_run_campaigns_again_after_its_work(agent, fault, caplog):
    tokens, rival = [], agent.client()

    def work(term, ended):
        tokens.append(term.token)
        if len(tokens) == 2:
            raise KeyError("the plan")
        FAULTS[fault](agent)
        assert ended.wait(30)
        assert rival.get("e").held == (fault == "revoked")
        raise OSError("the query was aborted")

    with pytest.raises(KeyError):
        raftlock.Election(agent.client(), "e").run(work)
    assert tokens[0] < tokens[1]
    assert "OSError: the query was aborted" in caplog.text
    assert not rival.get("e").held


@pytest.mark.parametrize("fault", FAULTS)
def test_async_run_campaigns_again_after_its_work(agent, fault):
    steps = []

    async def work(term):
        steps.append("leads")
        if len(steps) > 1:
            raise KeyError("the plan")
        try:
            FAULTS[fault](agent)
            await asyncio.sleep(30)
        except asyncio.CancelledError:
            steps.append(await asyncio.to_thread(str, "stopped"))
            raise

    with pytest.raises(KeyError):
        asyncio.run(raftlock.AsyncElection(agent.async_client(), "e").run(work))
    assert steps == ["leads", "stopped", "leads"]
    assert not agent.client().get("e").held


def test_a_candidate_outlives_its_session_and_can_be_stopped(agent, caplog):
    rival, election = agent.client(), raftlock.Election(agent.client(), "e")
    held, leads = rival.lock("e"), threading.Event()

    def work(term, ended):
        leads.set()
        assert ended.wait(30)
        assert term.valid()

    with ThreadPoolExecutor() as pool:
        try:
            running = pool.submit(election.run, work, "here")
            eventually(lambda: rival.get("e").waiters == 1)
            agent.expire()
            assert leads.wait(30)
            assert held.lost.wait(30)
            assert "campaign for 'e' failed" not in caplog.text
            follower = raftlock.Election(rival, "e")
            waiting = pool.submit(follower.run, lambda *_: pytest.fail("it leads"))
            eventually(lambda: rival.get("e").waiters == 1)
            follower.stop()
            waiting.result(30)
            assert follower.leader().value == "here"
        finally:
            election.stop()
        running.result(30)
    eventually(lambda: not rival.get("e").held)


def test_a_candidate_that_lost_another_lock_campaigns_again(agent, caplog):
    rival, client = agent.client(), agent.client()
    election, held = raftlock.Election(client, "e"), [rival.lock("e"), client.lock("other")]
    with ThreadPoolExecutor() as pool:
        try:
            running = pool.submit(election.run, lambda *_: election.stop())
            eventually(lambda: rival.get("e").waiters == 1)
            agent.expire()
            running.result(30)
        finally:
            election.stop()
    assert all(lock.lost.wait(30) for lock in held)
    assert "campaign for 'e' failed" in caplog.text


def test_run_pauses_between_campaigns(agent, monkeypatch):
    election, pauses = raftlock.Election(agent.client(), "e"), []
    monkeypatch.setattr(_election, "CAMPAIGN_EVERY", 1.0)
    monkeypatch.setattr(_election, "boottime", lambda: 0)
    monkeypatch.setattr(election._stopped, "wait", pauses.append)
    election.run(lambda *_: len(pauses) == 2 and election.stop())
    assert pauses == [1.0] * 3


@pytest.mark.parametrize("swallow", [False, True])
def test_a_cancelled_run_resigns_after_its_work(agent, swallow):
    still_led = []

    async def work(term):
        asyncio.current_task().cancel()
        try:
            await asyncio.sleep(30)
        except asyncio.CancelledError:
            still_led.append(term.valid())
            if not swallow:
                raise

    with pytest.raises(asyncio.CancelledError):
        asyncio.run(raftlock.AsyncElection(agent.async_client(), "e").run(work))
    assert still_led == [True]
    assert not agent.client().get("e").held


def test_run_ends_if_waiting_cannot_help(agent):
    async def coroutine(*_):
        pass

    client = agent.client()
    election = raftlock.Election(client, "e")
    for work in (None, coroutine, lambda *_: coroutine(), lambda: None):
        with pytest.raises(TypeError):
            election.run(work)
    with pytest.raises(TypeError, match="async function"):
        asyncio.run(raftlock.AsyncElection(agent.async_client(), "e").run(lambda _: None))
    with pytest.raises(raftlock.ClosedError):
        election.run(lambda *_: client.close())

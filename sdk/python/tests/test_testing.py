"""raftlock.testing and its fixture. test_testing_report.py has their ordinary use."""

import asyncio
import os
from pathlib import Path

import pytest
from conftest import outputs, script

import raftlock
from raftlock.testing import Agent


def test_asyncio(raftlock_agent):
    async def work():
        async with raftlock_agent.async_client().lock("a") as held:
            raftlock_agent.lose(held)
            assert held.lost.is_set()

    with pytest.raises(raftlock.LostError):
        asyncio.run(work())


def test_a_client_of_the_application_finds_the_agent_and_heals(raftlock_agent):
    with raftlock.Client() as client:
        for fault in (lambda: raftlock_agent.lose("a"), raftlock_agent.expire, raftlock_agent.reset):
            held = client.try_lock("a")
            fault()
            assert held.lost.wait(30)


def test_a_client_can_lock_right_after_expire(raftlock_agent):
    client = raftlock_agent.client()
    for _ in range(20):
        held = client.try_lock("a")
        raftlock_agent.expire()
        assert not held.valid()


def test_a_stale_handle_does_not_take_the_lock_from_the_next_holder(raftlock_agent):
    client = raftlock_agent.client()
    (released := client.lock("a")).release()
    raftlock_agent.lose(lost := client.lock("a"))
    with client.lock("a"):
        raftlock_agent.lose(lost)
        with pytest.raises(raftlock.ReleasedError):
            raftlock_agent.lose(released)


def test_mistakes_are_explained(raftlock_agent, monkeypatch):
    with pytest.raises(RuntimeError, match='"free": nobody holds'):
        raftlock_agent.lose("free")
    with pytest.raises(RuntimeError, match="has ended"):
        Agent("--nonsense")
    monkeypatch.delenv("RAFTLOCK_SIDECAR")
    monkeypatch.setenv("PATH", "")
    with pytest.raises(FileNotFoundError, match="install raftlock-bin"):
        Agent()


def test_close_during_an_outage_leaves_nothing():
    with Agent() as agent:
        held = agent.client().lock("a")
        agent.disconnect()
    agent.close()
    assert not held.valid()
    assert not Path(agent.socket).parent.exists()
    with pytest.raises(RuntimeError, match="has ended"):
        agent.reset()


def test_close_does_not_wait_for_a_forked_child():
    text = """
import os, sys
from raftlock.testing import Agent
with Agent() as agent:
    done, parent = os.pipe()
    if os.fork() == 0:
        os.close(parent)
        os.read(done, 1)
        os._exit(0)
print(agent.socket)
"""
    out, err = outputs(script(text))
    assert err == ""
    assert not os.path.exists(os.path.dirname(out))


def test_the_plugin_does_not_import_the_client():
    load = "import inspect, sys, pytest_raftlock; inspect.getmembers(pytest_raftlock)"  # as pytest does
    out, _ = outputs(script(f"{load}; print('raftlock' in sys.modules)"))
    assert out == "False\n"

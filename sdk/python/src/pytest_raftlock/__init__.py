"""The pytest fixture raftlock_agent.

pytest loads this module in every project that has raftlock installed. So it is a package of its own,
and imports raftlock only for a test that asks for the fixture.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:  # pytest reads every name in a plugin, so a lazy import would load at once
    from raftlock.testing import Agent


@pytest.fixture(scope="session")
def raftlock_session_agent() -> Iterator[Agent]:
    """The agent behind raftlock_agent. Override this fixture to give it flags."""
    from raftlock.testing import Agent

    with Agent() as agent:
        yield agent


@pytest.fixture
def raftlock_agent(raftlock_session_agent: Agent, monkeypatch: pytest.MonkeyPatch) -> Iterator[Agent]:
    """A raftlock.testing.Agent whose locks are all free. RAFTLOCK_SOCKET names it during the test."""
    agent = raftlock_session_agent
    agent.reset()
    monkeypatch.setenv("RAFTLOCK_SOCKET", agent.socket)
    monkeypatch.setenv("RAFTLOCK_ADMIN_SOCKET", agent.admin_socket)
    yield agent
    agent.close_clients()

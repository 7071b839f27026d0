"""A lock ends for its holder before anybody else can get it, in any order of events.

Hypothesis draws the events, and runs them on the real state machine and on lease_model.py. To add an event,
add a rule. RAFTLOCK_SEED gives other orders, and RAFTLOCK_EXAMPLES more of them.
"""

import inspect
import os
import sys
import textwrap
from collections import deque

import hypothesis
import pytest
from conftest import FIRST_SEED
from fake import FakeSession
from hypothesis import strategies as st
from hypothesis.stateful import (
    RuleBasedStateMachine,
    invariant,
    precondition,
    rule,
    run_state_machine_as_test,
)
from lease_model import Agent, Grant, Leader

from raftlock._clock import SECOND
from raftlock._core.holds import Holds
from raftlock._core.records import Hold, State
from raftlock._core.ttls import TTLs

TTLS = st.sampled_from([SECOND, 4 * SECOND, 10 * SECOND])
# What moves after an event: requests, responses, and the cluster's answer to a resume. The rest is held up.
# With "renewal", a heartbeat is answered first, so its lease crosses the requests.
EVERYTHING = ("requests", "responses", "resume")
MOVES = st.sampled_from(
    [EVERYTHING, EVERYTHING, ("renewal", *EVERYTHING), ("renewal", *EVERYTHING), ("requests",), ("renewal",)]
)


class BrokenPromise(AssertionError):
    pass


class Promise(RuleBasedStateMachine):
    def __init__(self):
        super().__init__()
        self.now = SECOND
        self.core = FakeSession(ttl=10 * SECOND, clock=lambda: self.now).core
        self.leader = Leader(self.core.clock, 10 * SECOND)
        self.agent = Agent(self.leader)
        self.requests = deque([self.core.attach()])  # on their way to the agent
        self.changes = []  # the TTLs of the calls that wait for their turn
        self.expired = set()
        self.move(EVERYTHING)
        self.acquire(True, EVERYTHING)
        self.acquire(False, EVERYTHING)

    def held(self):
        return [hold for hold in self.core.requests.holds.values() if hold.state is State.HELD]

    def check(self):
        for hold in self.held():
            if hold.deadline <= self.now:
                self.expired.add(hold.seq)
            elif hold.seq in self.expired:
                raise BrokenPromise(f"lock {hold.seq} is valid again")
            else:
                frees_at = {
                    "the leader, or one that is elected now,": self.leader.takes_at(hold.seq),
                    "the agent": self.agent.releases_at(hold.seq),
                    "an agent that is restarted now": self.core.holds.session_deadline,  # as Resume names it
                }
                for who, at in frees_at.items():
                    if at < hold.deadline:
                        raise BrokenPromise(f"{who} may free lock {hold.seq} {hold.deadline - at} ns early")

    def move(self, moves):
        """Deliver messages, and check the promise after each."""
        renews = "renewal" in moves
        while True:
            if self.changes and not self.core.ttls.requested:
                self.core.change_ttl(self.changes.pop(0))
                renews = "renewal" in moves
            if renews and self.agent.confirmed:
                renews, self.now = False, self.now + SECOND // 100
                self.agent.expire()
                self.agent.renew()
            self.check()
            while message := self.core.next_message()[0]:
                self.requests.append(message)
            if "requests" in moves and self.requests:
                self.agent.receive(self.requests.popleft())
            elif "responses" in moves and self.agent.out:
                self.core.receive(self.agent.out.popleft())
                for hold in self.held():
                    hold.handed_over = True
            elif "resume" in moves and self.agent.attaching:
                self.agent.attached()
            else:
                return

    # The application.

    @invariant()
    def takes_a_lock_whenever_it_has_none(self):
        if not self.held() and self.agent.confirmed and len(self.core.requests.holds) < 3:
            self.acquire(True, EVERYTHING)

    @precondition(lambda self: len(self.core.requests.holds) < 3)
    @rule(free=st.booleans(), moves=MOVES)
    def acquire(self, free, moves):
        self.core.locking.acquire(Hold("a"))
        self.move(moves)
        if free and self.leader.waits:
            self.grant(moves)

    @precondition(lambda self: len(self.held()) > 1)
    @rule(moves=MOVES)
    def release(self, moves):
        self.core.locking.release(self.held()[0])
        self.move(moves)

    @precondition(lambda self: any(hold.deadline > self.now for hold in self.held()))
    @rule(moves=MOVES)
    def convert(self, moves):
        hold = max(self.held(), key=lambda hold: hold.deadline)
        self.core.converting.convert(hold, None, not hold.shared)
        self.move(moves)

    @rule(ttls=st.lists(TTLS, min_size=1, max_size=3), moves=MOVES)
    def change_ttl(self, ttls, moves):
        self.changes += ttls
        self.move(moves)

    # The host.

    @rule(nanos=st.sampled_from([SECOND // 100, SECOND // 10, SECOND // 2, 3 * SECOND]), moves=MOVES)
    def time_passes(self, nanos, moves):
        self.now += nanos
        self.agent.expire()
        self.move(moves)

    @rule(moves=MOVES)
    def agent_restarts(self, moves):
        self.agent = Agent(self.leader)
        self.stream_breaks(moves)

    @rule(moves=MOVES)
    def stream_breaks(self, moves):
        self.agent.out.clear()
        self.agent.attaching = None
        self.core.stream_closed("broken", 0)
        self.requests = deque([self.core.attach()])
        self.agent.receive(self.requests.popleft())
        self.move(moves)

    # The cluster.

    @precondition(lambda self: self.agent.change)
    @rule(applied=st.booleans(), known=st.sampled_from([True, True, False]), moves=MOVES)
    def answer_change(self, applied, known, moves):
        self.agent.changed(applied, known)
        self.move(moves)

    @precondition(lambda self: self.agent.conversion)
    @rule(moves=MOVES)
    def answer_conversion(self, moves):
        self.agent.converted()
        self.move(moves)

    @precondition(lambda self: self.leader.waits)
    @rule(moves=MOVES)
    def grant(self, moves):
        seq = min(self.leader.waits)
        self.leader.waits.remove(seq)
        self.leader.grants[seq] = Grant(self.leader.next_token())
        self.agent.report()
        self.move(moves)

    @precondition(lambda self: self.agent.entries)
    @rule(moves=MOVES)
    def ask_for_release(self, moves):
        self.agent.update(min(self.agent.entries))
        self.move(moves)

    @precondition(lambda self: self.leader.grants)
    @rule(moves=MOVES)
    def revoke(self, moves):
        grant = self.leader.grants[min(self.leader.grants)]
        grant.revoked_until = min(grant.revoked_until, self.leader.fresh_deadline())
        self.agent.report()
        self.move(moves)


def search(examples, **settings):
    settings = hypothesis.settings(
        max_examples=examples,
        stateful_step_count=60,
        deadline=None,
        database=None,
        suppress_health_check=list(hypothesis.HealthCheck),
        **settings,
    )
    run_state_machine_as_test(hypothesis.seed(FIRST_SEED)(lambda: Promise()), settings=settings)


@pytest.fixture(autouse=True)
def no_files_in_the_clone(tmp_path):
    hypothesis.configuration.set_hypothesis_home_dir(tmp_path)


@pytest.mark.search
def test_the_promise_holds():
    search(int(os.environ.get("RAFTLOCK_EXAMPLES") or 100))


# Each removes one rule: the method, a part of its source, and what replaces that part.
MUTANTS = {
    "a resume names a deadline before a lock's": (
        Holds._is_held,
        "self.session_deadline = max(self.session_deadline, deadline)",
        "pass",
    ),
    "a resume confirms a TTL that is only requested": (TTLs.attached, "if self.requested:", "if False:"),
    "a smaller TTL spares deadlines in flight": (TTLs.safe_deadline, "if excess <= 0:", "if True:"),
    "a revoked lock is renewed": (Holds._is_held, "hold.stop_renewals()", "pass"),
}


@pytest.mark.parametrize("name", MUTANTS)
def test_the_search_notices_a_missing_rule(name, monkeypatch):
    method, old, new = MUTANTS[name]
    source, scope = textwrap.dedent(inspect.getsource(method)), dict(vars(sys.modules[method.__module__]))
    assert source.count(old) == 1
    exec(source.replace(old, new), scope)
    monkeypatch.setattr(f"{method.__module__}.{method.__qualname__}", scope[method.__name__])
    with pytest.raises(BrokenPromise):
        search(3000, phases=[hypothesis.Phase.generate], report_multiple_bugs=False)

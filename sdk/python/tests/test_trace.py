"""Spans and trace contexts, with and without OpenTelemetry."""

import asyncio
import time

import pytest
from conftest import outputs, script
from fake import FakeClient, ask, pb, story
from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from opentelemetry.sdk.trace.sampling import ALWAYS_OFF
from test_requeue import end_session

import raftlock
from raftlock._acquire_trace import COPIES_MAX
from raftlock._trace import current_metadata

EXPORTER = InMemorySpanExporter()
PROVIDER = TracerProvider()
PROVIDER.add_span_processor(SimpleSpanProcessor(EXPORTER))


@pytest.fixture
def spans(monkeypatch):
    monkeypatch.setattr("raftlock._trace._otel.get_tracer", PROVIDER.get_tracer)
    EXPORTER.clear()
    return EXPORTER


def ids(span):
    return f"00-{span.trace_id:032x}-{span.span_id:016x}-"


def by_name(spans):
    return {s.name: s for s in spans.get_finished_spans()}


def seconds(span):
    return round((span.end_time - span.start_time) / 1e9)


def explained(spans, status=trace.StatusCode.UNSET):
    """Check that there is one acquire, and return its children with their lengths in whole seconds."""
    *children, call = spans.get_finished_spans()
    assert (call.name, call.status.status_code) == ("raftlock.acquire", status)
    for child in children:
        assert child.parent == call.context
        assert call.start_time <= child.start_time < child.end_time <= call.end_time
    return [(child.name, seconds(child)) for child in children]


def test_trace_goes_to_the_agent(spans):
    with story() as c:
        with PROVIDER.get_tracer("application").start_as_current_span("work") as work:
            c.lock("a").release()
        sent = [m.trace.traceparent for m in c.agent.log if m.HasField("trace")]
        made = by_name(spans)
        for name, traceparent in zip(("raftlock.acquire", "raftlock.release"), sent):
            span = made[name]
            assert span.parent.span_id == work.get_span_context().span_id
            assert traceparent.startswith(ids(span.context))
            assert span.attributes["raftlock.lock"] == "a"
            assert span.attributes["raftlock.session"] == c.agent.id.hex()
        assert made["raftlock.acquire"].attributes["raftlock.token"] == 1
        assert made["raftlock.acquire"].attributes["raftlock.outcome"] == "held"
        assert made["raftlock.release"].attributes["raftlock.outcome"] == "released"


def test_each_of_several_locks_has_its_own_span(spans):
    with story() as c:
        c.agent.stranger_takes("b")
        c.world.after(1, lambda: c.agent.stranger_leaves("b"))
        with PROVIDER.get_tracer("application").start_as_current_span("work") as work:
            c.lock_all(["a", "b", "c"]).release()
        made = [s for s in spans.get_finished_spans() if s.name == "raftlock.acquire"]
        outcomes = [(s.attributes["raftlock.lock"], s.attributes["raftlock.outcome"]) for s in made]
        assert outcomes == [("a", "held"), ("b", "held"), ("c", "held")]
        assert all(span.parent.span_id == work.get_span_context().span_id for span in made)
        contexts = {span.attributes["raftlock.lock"]: span.context for span in made}
        sent = [m for m in c.agent.log if m.HasField("acquire")]
        assert len(sent) == 6
        assert all(m.trace.traceparent.startswith(ids(contexts[m.acquire.lock])) for m in sent)
        waits = [s for s in spans.get_finished_spans() if s.name == "wait"]
        assert [s.parent for s in waits] == [contexts["a"], contexts["c"]], "the agent has the wait of b"
        assert [(s.attributes["raftlock.lock"], seconds(s)) for s in waits] == [("b", 1)] * 2


def test_many_locks_do_not_multiply_their_waits(spans):
    names = [f"{n:02}" for n in range(60)]
    with story() as c:
        for n, name in enumerate(names[-10:], 1):
            c.agent.stranger_takes(name)
            c.world.after(n / 10, lambda name=name: c.agent.stranger_leaves(name))
        c.lock_all(names)
    calls = [s for s in spans.get_finished_spans() if s.name == "raftlock.acquire"]
    waits = [s for s in spans.get_finished_spans() if s.name == "wait"]
    assert len(calls) == len(names)
    assert len(waits) <= COPIES_MAX
    assert [s.attributes["raftlock.lock"] for s in waits if s.parent == calls[0].context] == names[-10:]


def test_the_span_of_a_try_says_why_it_was_not_sent(spans, monkeypatch):
    def refuse():
        raise raftlock.DeniedError("no")

    with story() as c:
        monkeypatch.setattr(c.core.requests, "check_open", refuse)
        with pytest.raises(raftlock.DeniedError):
            c.lock_all(["a", "b"])
    assert by_name(spans)["raftlock.acquire"].attributes["raftlock.outcome"] == "refused"


def test_trace_is_repeated(spans):
    """A repeated request has the same trace on every stream."""
    with story() as c:
        c.agent.deaf = True
        lock = ask(c.session, "a", trace=pb.Trace(traceparent="00-1-2-01"))
        c.world.settle()
        c.agent.break_stream()
        c.world.run(1)
        c.agent.deaf = False
        c.agent.break_stream()
        c.world.run(1)
        assert lock.valid()
        sent = [m.trace.traceparent for m in c.agent.log if m.HasField("acquire")]
        assert sent == ["00-1-2-01"] * len(sent)
        assert len(sent) > 1


def test_trace_tells_why_not(spans):
    with story() as c:
        c.agent.stranger_takes("a")
        with pytest.raises(raftlock.HeldError):
            c.try_lock("a")
        refused = by_name(spans)["raftlock.acquire"]
        spans.clear()
        with pytest.raises(raftlock.WaitTimeout):
            c.lock("a", timeout=1)
        cancelled = by_name(spans)["raftlock.acquire"]
    for span, outcome, reason in ((refused, "refused", "HELD"), (cancelled, "cancelled", "CANCELLED")):
        assert span.status.status_code is trace.StatusCode.UNSET, "nothing failed"
        assert span.attributes["raftlock.outcome"] == outcome
        assert span.attributes["raftlock.reason"] == reason


def test_no_child_repeats_a_span_of_the_agent(spans):
    with story() as c:
        c.agent.stranger_takes("a")
        c.world.after(1, lambda: c.agent.say(reach=pb.Reach(reason=pb.REASON_NO_LEADER)))
        c.world.after(2, lambda: c.agent.say(reach=pb.Reach(reason=pb.REASON_OK)))
        c.world.after(3, lambda: c.agent.stranger_leaves("a"))
        c.lock("a")
    assert explained(spans) == []


@pytest.mark.parametrize(("took", "want"), [(0.009, []), (0.01, [("open session", 0)])])
def test_a_short_delay_has_no_span(spans, took, want):
    with FakeClient() as c:
        c.agent.attach = lambda _: c.world.jump(round(took * 1e9))
        c.lock("a")
    assert explained(spans) == want


@pytest.mark.parametrize("cause", ["no agent", "open session", "no leader"])
def test_trace_says_why_no_session_opened(spans, cause):
    c = FakeClient()
    c.agent.away, c.agent.shy = cause == "no agent", True
    if cause == "no leader":
        c.world.after(0.001, lambda: c.agent.say(reach=pb.Reach(reason=pb.REASON_NO_QUORUM)))
    with pytest.raises(TimeoutError):
        c.lock("a", timeout=3)
    assert explained(spans, trace.StatusCode.ERROR) == [(cause, 3)]


def test_an_agent_that_refuses_to_open_is_not_away(spans):
    c = FakeClient()

    def refuse(attached):
        attached.reason, c.agent.attach = pb.REASON_NO_LEADER, refuse

    c.agent.attach = refuse
    c.world.after(100, lambda: setattr(c.agent, "away", True))
    with pytest.raises(TimeoutError):
        c.lock("a", timeout=103)
    assert explained(spans, trace.StatusCode.ERROR) == [("no leader", 100), ("no agent", 3)]


def test_trace_of_a_wait_across_a_restart(spans):
    with story() as c:
        c.agent.stranger_takes("a")
        c.agent.away = True
        c.world.after(1, c.agent.break_stream)
        c.world.after(3, lambda: setattr(c.agent, "away", False))
        c.world.after(6, lambda: c.agent.stranger_leaves("a"))
        c.lock("a")
    assert explained(spans) == [("wait", 1), ("no agent", 2), ("wait", 3)]


@pytest.mark.parametrize("take", [lambda c: c.lock("a"), lambda c: c.lock_all(["a"])])
def test_a_call_that_queues_again_has_one_span(spans, take):
    with story() as c:
        c.agent.stranger_takes("a")
        c.world.after(3, lambda: end_session(c))
        take(c)
    assert explained(spans) == [("wait", 3), ("open session", 0)]
    attributes = by_name(spans)["raftlock.acquire"].attributes
    assert (attributes["raftlock.outcome"], attributes["raftlock.session"]) == ("held", c.agent.id.hex())
    assert "raftlock.reason" not in attributes


@pytest.mark.parametrize(("ahead", "want"), [(63, []), (64, [("backlog", 2)])])
def test_trace_of_a_request_behind_many_others(spans, ahead, want):
    with story() as c:
        c.agent.deaf = True
        for n in range(ahead):
            c.ask(str(n))
        with pytest.raises(raftlock.WaitTimeout):
            c.lock("a", timeout=2)
    assert explained(spans, trace.StatusCode.ERROR) == want


def test_trace_of_the_backlog(spans, monkeypatch):
    monkeypatch.setattr("raftlock._core.requests.UNANSWERED_MAX", 1)
    with story() as c:
        c.agent.deaf = True
        c.ask("ahead")
        ahead, c.agent.deaf = c.agent.log[-1], False
        c.world.after(2, lambda: c.agent.handle(c.agent.stream, ahead))
        c.lock("a")
    assert explained(spans) == [("backlog", 2)]


@pytest.mark.parametrize("take", [lambda c: c.lock("a"), lambda c: c.lock_all(["a"])])
def test_trace_of_a_cancelled_task(spans, tmp_path, take):
    async def give_up():
        async with raftlock.AsyncClient(tmp_path / "none") as c, asyncio.timeout(0.1):
            asyncio.get_running_loop().call_soon(time.sleep, 0.03)  # a delay, even if the time is up already
            await take(c)

    with pytest.raises(TimeoutError):
        asyncio.run(give_up())
    assert {name for name, _ in explained(spans)} & {"open session", "no agent"}
    assert by_name(spans)["raftlock.acquire"].attributes["raftlock.outcome"] == "cancelled"


def test_trace_that_nobody_records(monkeypatch):
    """A trace that is not sampled is sent too, so that the agent does not start a new one."""
    never = TracerProvider(sampler=ALWAYS_OFF)
    monkeypatch.setattr("raftlock._trace._otel.get_tracer", never.get_tracer)
    with story() as c:
        c.lock("a").release()
        sent = [m.trace.traceparent for m in c.agent.log if m.HasField("trace")]
        assert len(sent) == 2
        assert all(len(t) == 55 and int(t[53:], 16) & 1 == 0 for t in sent)


def test_trace_of_unary_calls():
    assert current_metadata() == []
    with PROVIDER.get_tracer("application").start_as_current_span("work") as work:
        ((key, value),) = current_metadata()
        assert key == "traceparent"
        assert value.startswith(ids(work.get_span_context()))


def test_without_a_provider_no_trace_is_sent():
    with story() as c:
        c.lock("a").release()
        assert not any(m.HasField("trace") for m in c.agent.log)


def test_without_opentelemetry(agent):
    """The script makes the import of opentelemetry fail, as if it were not installed."""
    process = script(
        "import sys; sys.modules['opentelemetry'] = None\n"
        "import raftlock\n"
        "with raftlock.Client(sys.argv[1]).lock('untraced', timeout=30) as held: print(held.valid())",
        agent.socket,
    )
    assert outputs(process) == ("True\n", "")

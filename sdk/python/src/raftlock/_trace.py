"""Spans and trace contexts, if opentelemetry-api is installed (raftlock[otel]).

Without it there are no spans, and requests carry no trace context. All SDKs and the agent use
the same names for spans and attributes.
"""

import contextlib
from collections.abc import Iterator
from typing import Any

from raftlock._errors import HeldError, RaftLockError
from raftlock._proto import session_pb2 as pb

_otel: Any = None
_propagator: Any = None
try:
    from opentelemetry import trace
    from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator
except ImportError:
    pass
else:
    _otel, _propagator = trace, TraceContextTextMapPropagator()

ACQUIRE = "raftlock.acquire"  # lasts from the call of lock, try_lock or lock_all until it returns
RELEASE = "raftlock.release"  # lasts from the call of release until it returns


class Span:
    """The span of a request. Without OpenTelemetry, it does nothing."""

    def __init__(self, span: Any, trace: pb.Trace | None) -> None:
        self._span = span
        self.trace = trace  # the trace context to send with the request, or None if there is none

    def set(self, **attributes: str | int | bool) -> None:
        """Set attributes. An underscore at the end of a name is removed: try_ sets raftlock.try."""
        if self._span is not None:
            for key, value in attributes.items():
                self._span.set_attribute("raftlock." + key.rstrip("_"), value)

    def failed(self, err: RaftLockError) -> None:
        """Set the outcome and the reason of a call that failed."""
        if self._span is None:
            return
        outcome = "unknown" if err.applied == "unknown" else "refused"
        if isinstance(err, TimeoutError):
            outcome = "cancelled"
        self.set(outcome=outcome, reason=err.reason)
        if isinstance(err, HeldError) or err.queued:
            return  # somebody else holds the lock; that is a normal answer, not an error
        self._span.set_status(_otel.Status(_otel.StatusCode.ERROR, str(err)))

    def is_recording(self) -> bool:
        """Whether the span is sampled, and has not ended."""
        return self._span is not None and bool(self._span.is_recording())

    def current(self) -> contextlib.AbstractContextManager[object]:
        """Make this the current span within a with block."""
        if self._span is None:
            return _NO_SPAN_BLOCK
        return trace.use_span(self._span, record_exception=False, set_status_on_exception=False)

    def add_child(self, name: str, start: int, end: int, lock: str) -> None:
        """Add a finished child to a recording span. Times are those of time.time_ns."""
        parent, tracer = _otel.set_span_in_context(self._span), _otel.get_tracer("raftlock")
        tracer.start_span(name, parent, attributes={"raftlock.lock": lock}, start_time=start).end(end)

    def end(self, at: int) -> None:
        """End the span."""
        if self._span is not None:
            self._span.end(at)


NO_SPAN = Span(None, None)
_NO_SPAN_BLOCK = contextlib.nullcontext(NO_SPAN)


def _carrier(context: Any = None) -> dict[str, str]:
    carrier: dict[str, str] = {}
    if _propagator is not None:
        _propagator.inject(carrier, context)
    return carrier


def current_metadata() -> list[tuple[str, str]]:
    """Return the current trace context as the metadata of a call without a session."""
    return [(key, value) for key, value in _carrier().items() if value]


def request_span(name: str) -> contextlib.AbstractContextManager[Span]:
    """Start a span that ends with the with block. If the block fails, the span says why."""
    span = start_span(name)
    return _NO_SPAN_BLOCK if span is NO_SPAN else _finishing(span)


def start_span(name: str, at: int | None = None) -> Span:
    """Start a span below the current one. The caller must end it."""
    if _otel is None:
        return NO_SPAN
    recorded = _otel.get_tracer("raftlock").start_span(name, kind=_otel.SpanKind.CLIENT, start_time=at)
    if recorded is _otel.INVALID_SPAN:  # OpenTelemetry is installed, but not set up
        return NO_SPAN
    carrier = _carrier(_otel.set_span_in_context(recorded))  # propagated even for unsampled spans
    if "traceparent" not in carrier:
        return Span(recorded, None)
    trace = pb.Trace(traceparent=carrier["traceparent"], tracestate=carrier.get("tracestate", ""))
    return Span(recorded, trace)


@contextlib.contextmanager
def _finishing(span: Span) -> Iterator[Span]:
    """End a span with the with block. If the block fails, the span says why."""
    with _otel.use_span(span._span, end_on_exit=True, record_exception=False, set_status_on_exception=False):
        try:
            yield span
        except RaftLockError as err:
            span.failed(err)
            raise

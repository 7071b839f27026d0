"""Spans and trace contexts, if opentelemetry-api is installed (raftlock[otel]).

Without it there are no spans, and requests carry no trace context. All SDKs and the agent use
the same names for spans and attributes.
"""

from __future__ import annotations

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

ACQUIRE = "raftlock.acquire"  # lasts from a request of lock or try_lock until its grant or failure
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

    def abandon(self) -> None:
        """End the span as "cancelled", if it is still open."""
        if self._span is not None and self._span.is_recording():
            self.set(outcome="cancelled")
            self._span.end()


_NO_SPAN = Span(None, None)
_NO_SPAN_BLOCK = contextlib.nullcontext(_NO_SPAN)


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
    return _NO_SPAN_BLOCK if span is _NO_SPAN else finishing(span)


def start_span(name: str) -> Span:
    """Start a span below the current one. The caller must pass it to finishing, or abandon it."""
    if _otel is None:
        return _NO_SPAN
    recorded = _otel.get_tracer("raftlock").start_span(name, kind=_otel.SpanKind.CLIENT)
    if recorded is _otel.INVALID_SPAN:  # OpenTelemetry is installed, but not set up
        return _NO_SPAN
    carrier = _carrier(_otel.set_span_in_context(recorded))  # propagated even for unsampled spans
    if "traceparent" not in carrier:
        return Span(recorded, None)
    trace = pb.Trace(traceparent=carrier["traceparent"], tracestate=carrier.get("tracestate", ""))
    return Span(recorded, trace)


@contextlib.contextmanager
def finishing(span: Span) -> Iterator[Span]:
    """End a span with the with block. If the block fails, the span says why."""
    if span._span is None:
        yield span
        return
    with _otel.use_span(span._span, end_on_exit=True, record_exception=False, set_status_on_exception=False):
        try:
            yield span
        except RaftLockError as err:
            span.failed(err)
            raise

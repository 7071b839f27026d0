// The spans of docs/tracing.md. Every copy of @opentelemetry/api 1.x registers the application's tracer
// provider under one global symbol. Reading it there loads nothing, and works in bundles and linked packages.
import { RaftLockError } from './error.js';

export interface TraceContext {
  traceparent?: string;
  tracestate?: string;
}

type Attributes = Record<string, string | number | boolean | undefined>;

// The parts of OpenTelemetry's API that are used here.
interface ApiSpan {
  spanContext(): { traceId: string; spanId: string; traceFlags: number; traceState?: { serialize(): string } };
  setAttributes(attributes: Attributes): unknown;
  setStatus(status: { code: number; message: string }): unknown;
  end(): void;
}
interface Api {
  trace?: { getTracer(name: string): { startSpan(name: string, options: object): ApiSpan } };
  context?: { active(): { getValue(key: symbol): ApiSpan | undefined } };
}
const API = Symbol.for('opentelemetry.js.api.1');
const ACTIVE_SPAN = Symbol.for('OpenTelemetry Context Key SPAN');
const KIND_CLIENT = 2;
const STATUS_ERROR = 2;

const api = () => (globalThis as { [API]?: Api })[API];

/** Returns the trace context of a span, or else of the active one. It is sent even if the trace is not sampled. */
export function traceContext(span?: ApiSpan): TraceContext {
  return guarded(() => contextOf(span ?? api()?.context?.active().getValue(ACTIVE_SPAN))) ?? {};
}

function contextOf(span: ApiSpan | undefined): TraceContext {
  if (!span) return {};
  const { traceId, spanId, traceFlags, traceState } = span.spanContext();
  const traceparent = `00-${traceId}-${spanId}-${traceFlags.toString(16).padStart(2, '0')}`;
  if (!isTraceparent(traceparent)) return {};
  const tracestate = traceState?.serialize();
  return tracestate ? { traceparent, tracestate } : { traceparent };
}

export function isTraceparent(text: string): boolean {
  return /^(?!ff)[\da-f]{2}-(?!0{32})[\da-f]{32}-(?!0{16})[\da-f]{16}-[\da-f]{2}(-|$)/.test(text);
}

/** The span of one call. It records nothing without a tracer provider, or if the application gives the context. */
export class Span {
  readonly context: TraceContext;
  readonly #span?: ApiSpan;

  constructor(name: 'acquire' | 'release', attributes: Attributes, given: TraceContext | undefined) {
    this.#span = guarded(() => {
      const tracer = given ? undefined : api()?.trace?.getTracer('raftlock');
      return tracer?.startSpan(`raftlock.${name}`, { kind: KIND_CLIENT, attributes: prefixed(attributes) });
    });
    this.context = given ?? traceContext(this.#span);
  }

  /** The attributes are computed only if there is a span. A fault of the service sets the status Error. */
  end(attributes: () => Attributes, error?: unknown, isFault = true): void {
    const reason = error instanceof RaftLockError ? error.reason : undefined;
    guarded(() => {
      this.#span?.setAttributes(prefixed({ ...attributes(), reason }));
      if (error instanceof Error && isFault) this.#span?.setStatus({ code: STATUS_ERROR, message: error.message });
      this.#span?.end();
    });
  }
}

let warned = false;

// A fault in the application's tracing must not keep a lock from its caller, or from being released.
function guarded<T>(call: () => T): T | undefined {
  try {
    return call();
  } catch (error) {
    if (!warned) process.emitWarning(`OpenTelemetry fails, so spans of locks are missing: ${error}`, 'RaftLockWarning');
    warned = true;
    return undefined;
  }
}

function prefixed(attributes: Attributes): Attributes {
  const given = Object.entries(attributes).filter(([, value]) => value !== undefined);
  return Object.fromEntries(given.map(([key, value]) => [`raftlock.${key}`, value]));
}

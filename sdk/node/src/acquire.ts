import { monotonic } from './clock.js';
import { Lock } from './lock.js';
import type { LockOptions } from './options.js';
import { OwnHolds } from './own-holds.js';
import { Request } from './request.js';
import type { Session } from './session.js';
import { isTraceparent, Span, type TraceContext } from './trace.js';
import { clearTimeout, onAbort, PATIENCE_MS, setInterval, setTimeout } from './wait.js';

const LOOK_MS = 1000;
const LOOKS = PATIENCE_MS / LOOK_MS;

/** Waits for a lock, or with once only tries it. The options have been checked. */
export async function acquire(session: Session, name: string, options: LockOptions, once: boolean): Promise<Lock> {
  const { signal, timeoutMs: wanted, holdAtLeastMs, holdAtMostMs, traceparent, tracestate, ...same } = options;
  const timeoutMs = once ? limitOfTry(wanted, holdAtLeastMs) : wanted;
  if (signal?.aborted) throw signal.reason;
  session.warnings.checkMinimum(holdAtLeastMs);
  const given = givenTrace(session, traceparent, tracestate);
  const span = new Span('acquire', { lock: name, try: once }, given);
  const minimum = holdAtLeastMs && Math.ceil(holdAtLeastMs); // a computed time can have a fraction
  const fields = { try: once, hold_at_least_ms: minimum, ...same, ...span.context };
  const request = new Request(name, fields, holdAtMostMs);
  const own = new OwnHolds(session.socketOption, name);

  const giveUp = (reason: string, what: string) => request.token || session.release(request, reason, what);
  const timeOut = () => {
    const first = session.trouble || (own.inTheWay(options.permits) && 'this process holds it');
    const cause = [first, whyQueued(request)].filter(Boolean).join('; ');
    giveUp('TIMEOUT', `not granted in ${timeoutMs} ms${cause && `: ${cause}`}`);
  };
  if (timeoutMs) request.timeoutAt = monotonic() + timeoutMs;
  const timeout = timeoutMs ? setTimeout(timeOut, timeoutMs) : undefined;
  // This timer also keeps the process alive.
  const watch = setInterval(explainWait(session, name, own, options.permits), LOOK_MS);
  const forget = onAbort([signal], () => giveUp('CANCELLED', 'the wait was aborted'));
  session.ask(request);
  await request.decided.promise;
  clearTimeout(timeout);
  clearTimeout(watch);
  forget();

  if (request.token) {
    span.end(() => ({ session: session.id, outcome: 'held', token: request.token }));
    own.add(request);
    return new Lock(session, request, given);
  }
  const reason = request.error?.reason;
  const gaveUp = reason === 'TIMEOUT' || reason === 'CANCELLED';
  const isFault = gaveUp ? session.trouble !== '' : reason !== 'HELD';
  span.end(() => ({ session: session.id, outcome: gaveUp ? 'cancelled' : 'refused' }), request.error, isFault);
  throw signal?.aborted ? signal.reason : request.error;
}

// A try that outwaits another host's minimum time would run the same job again.
function limitOfTry(timeoutMs = PATIENCE_MS, holdAtLeastMs = 0): number {
  return holdAtLeastMs > 0 ? Math.min(timeoutMs, Math.max(holdAtLeastMs, PATIENCE_MS)) : timeoutMs;
}

function whyQueued({ queued }: Request): string {
  if (!queued) return '';
  const ahead = queued.position > 1 ? `, with ${queued.position - 1} ahead in the queue` : '';
  return `it was held by ${queued.holder || 'somebody'} when the wait began${ahead}`;
}

// A wrong trace context often comes from a request's header, so it must not fail the call.
function givenTrace(session: Session, traceparent = '', tracestate?: string): TraceContext | undefined {
  if (isTraceparent(traceparent)) return { traceparent, tracestate };
  if (traceparent || tracestate) {
    const got = JSON.stringify(traceparent).slice(0, 80);
    session.warnings.emit('trace', `the trace context is ignored: traceparent must have W3C's format, got ${got}`);
  }
  return undefined;
}

// Returns a function to be called each second while the wait lasts. It warns of a wait that may never end.
function explainWait(session: Session, name: string, own: OwnHolds, permits: number | undefined) {
  let last = own.inTheWay(permits);
  let looksAtHold = 0;
  let looksAtTrouble = 0;
  return () => {
    const hold = own.inTheWay(permits);
    looksAtHold = hold === last ? looksAtHold + 1 : 0;
    looksAtTrouble = session.trouble ? looksAtTrouble + 1 : 0;
    if (session.trouble) {
      if (looksAtTrouble === LOOKS + 1)
        session.warnings.emit('waiting', `still waiting for "${name}": ${session.trouble}`);
    } else if (hold && looksAtHold >= LOOKS && own.shouldWarn()) {
      const advice =
        'Other work may still be using it, an earlier call may have returned without releasing it, ' +
        'or the holder awaits this call, which then waits for ever: locks are not reentrant';
      session.warnings.emit(
        'own hold',
        `still waiting for "${name}", which this process holds itself with token ${hold.token}. ${advice}`,
      );
    }
    last = hold;
  };
}

// The loop of Client.lead.
import { inspect } from 'node:util';
import { monotonic } from './clock.js';
import { RaftLockError } from './error.js';
import type { Lock } from './lock.js';
import { pause, type Signal } from './wait.js';
import type { Warnings } from './warnings.js';
import { isAbort, type Works } from './work.js';

/** Campaigns start at least this far apart, so that a failing one does not spin. */
const CAMPAIGN_MS = 1000;
const SHORT_TERM_MS = 100;
const SHORT_TERMS = 3;
/** No later campaign would get another answer. */
const PERMANENT = ['INVALID', 'DENIED', 'CLOSED'];

interface Election {
  name: string;
  campaign(): Promise<Lock>;
  work(lock: Lock): unknown;
  stop: Signal;
  closing: AbortSignal;
  works: Works;
  warnings: Warnings;
}

/** Campaigns, leads and campaigns again, until a campaign or the work fails for good. */
export async function lead(election: Election): Promise<never> {
  const { name, stop, closing, warnings } = election;
  try {
    return await loop(election);
  } catch (error) {
    const wasWanted = (stop?.aborted && error === stop.reason) || (closing.aborted && hasReason(error, ['CLOSED']));
    const cause = error instanceof Error ? error : inspect(error);
    if (!wasWanted) warnings.emit('left', `lock "${name}": left the election: ${cause}`);
    throw error;
  }
}

async function loop(election: Election): Promise<never> {
  const { name, stop, closing, warnings } = election;
  let lastRefusal = '';
  let shortTerms = 0; // in a row, until the warning
  for (;;) {
    const began = monotonic();
    const lock = await election.campaign().catch((error) => {
      if (stop?.aborted || !(error instanceof RaftLockError) || PERMANENT.includes(error.reason)) throw error;
      if (error.reason !== lastRefusal)
        warnings.emit('lead', `campaigning again after ${error.reason}: ${error.message}`);
      lastRefusal = error.reason;
    });
    if (lock) {
      lastRefusal = '';
      const wasShort = await runTerm(election, lock);
      if (wasShort || shortTerms >= SHORT_TERMS) shortTerms++;
      else shortTerms = 0;
      if (shortTerms === SHORT_TERMS) {
        const advice = 'What it has started runs without the lock: return only after lock.signal aborts';
        warnings.emit('short', `lock "${name}": the work returns at once, which ends each term. ${advice}`);
      }
    }
    await pause(Math.max(began + CAMPAIGN_MS - monotonic(), 1), stop, closing);
  }
}

// Reports whether the work has returned at once, without being told to.
async function runTerm({ work, stop, closing, works, warnings }: Election, lock: Lock): Promise<boolean> {
  const failures: unknown[] = [];
  let wasShort = false;
  const term = async () => {
    const began = monotonic();
    try {
      if (lock.signal.aborted) return;
      throwFailure((await works.finish(lock, await work(lock))).failures, lock.signal);
      wasShort = monotonic() - began < SHORT_TERM_MS && !lock.signal.aborted;
    } catch (error) {
      const wasOver = !lock.valid() || lock.revoked.aborted || closing.aborted;
      if (isAbort(error, lock.signal) || (wasOver && hasReason(error, ['LOST', 'RELEASED', 'CLOSED']))) return;
      if (!wasOver || stop?.aborted) failures.push(error);
      else warnings.emit('lead', `the work for "${lock.name}" failed after its term had ended: ${inspect(error)}`);
    }
  };
  await works.run(lock, [stop, lock.revoked], term).catch(() => {}); // a loss has its own warning
  if (failures.length > 0) throw failures[0];
  return wasShort;
}

// Nobody gets a leader's result, so a rejection in it is the work's error. One that follows from the abort comes last.
function throwFailure(failures: unknown[], signal: AbortSignal): void {
  for (const failure of failures) if (!isAbort(failure, signal)) throw failure;
  if (failures.length > 0) throw signal.reason;
}

function hasReason(error: unknown, reasons: string[]): boolean {
  return error instanceof RaftLockError && reasons.includes(error.reason);
}

// Runs the application's work under a lock: once, or term after term.
import { inspect } from 'node:util';
import { monotonic } from './clock.js';
import { RaftLockError } from './error.js';
import { Lock } from './lock.js';
import { keepAlive, onAbort, pause } from './wait.js';
import type { Warnings } from './warnings.js';

/** Campaigns start at least this far apart, so that a failing one does not spin. */
const CAMPAIGN_MS = 1000;
/** No later campaign would get another answer. */
const PERMANENT = ['INVALID', 'DENIED', 'CLOSED'];

/** Runs the work, and then unlocks. The work's own error wins over that of a loss. */
export async function runAndUnlock<T>(lock: Lock, work: (lock: Lock) => T): Promise<Awaited<T>> {
  let result: Awaited<T>;
  try {
    lock.signal.throwIfAborted(); // other code may have run since the grant
    result = await keepAlive(work(lock));
  } catch (error) {
    const thrown = isAbort(error, lock.signal) ? lock.signal.reason : error;
    await lock.unlock().catch(() => {}); // a loss is in lock.signal, and in a warning
    throw thrown;
  }
  await lock.unlock();
  return result;
}

interface Election {
  campaign(): Promise<Lock>;
  work(lock: Lock): unknown;
  stop: AbortSignal | null | undefined;
  closed: AbortSignal;
  warnings: Warnings;
}

/** Campaigns, leads and campaigns again, until a campaign or the work fails for good. */
export async function lead(election: Election): Promise<never> {
  const { stop, closed, warnings } = election;
  for (;;) {
    const began = monotonic();
    const lock = await election.campaign().catch((error) => {
      if (stop?.aborted || !(error instanceof RaftLockError) || PERMANENT.includes(error.reason)) throw error;
      warnings.emit('lead', `campaigning again after ${error.reason}: ${error.message}`);
    });
    if (lock) await runTerm(election, lock);
    await pause(Math.max(began + CAMPAIGN_MS - monotonic(), 1), stop, closed);
  }
}

async function runTerm({ work, stop, warnings }: Election, lock: Lock): Promise<void> {
  const forget = onAbort([stop, lock.revoked], (reason) => Lock.stopWork(lock, reason));
  try {
    if (!lock.signal.aborted) await keepAlive(work(lock));
  } catch (error) {
    const wasOver = !lock.valid() || lock.revoked.aborted;
    if (isAbort(error, lock.signal) || (wasOver && error instanceof RaftLockError && error.reason === 'LOST')) return;
    if (!wasOver || stop?.aborted) throw error;
    warnings.emit('lead', `the work for "${lock.name}" failed after its term had ended: ${inspect(error)}`);
  } finally {
    forget();
    await lock.unlock().catch(() => {});
  }
}

// fetch rejects with the signal's reason. Node.js's other functions wrap it in an AbortError.
function isAbort(error: unknown, signal: AbortSignal): boolean {
  const { name, cause } = Object(error);
  return (
    signal.aborted && (error === signal.reason || (name === 'AbortError' && (cause ?? signal.reason) === signal.reason))
  );
}

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import type { TestContext } from 'node:test';
import { setTimeout as poll } from 'node:timers/promises';

export const raftlock = (...args: string[]) => execFileSync('raftlock', args, { encoding: 'utf8' });
export const PATIENT = { timeoutMs: 60_000 };
export const HOUR = 3_600_000;
/** The options of a client whose test leaves locks to close(). */
export const HASTY = { ttlMs: HOUR, graceMs: 0 };

/** Blocks the event loop, as a computation does. */
export const block = (ms: number) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

/** Resolves to the message of the signal's reason. A held lock does not keep the process alive, so this does. */
export async function aborted(signal: AbortSignal): Promise<string> {
  const timer = setTimeout(() => assert.fail('the signal did not abort'), PATIENT.timeoutMs);
  if (!signal.aborted) await once(signal, 'abort');
  clearTimeout(timer);
  return signal.reason.message;
}

export async function until(condition: () => unknown): Promise<void> {
  for (const end = Date.now() + PATIENT.timeoutMs; !(await condition()); await poll(10)) {
    assert.ok(Date.now() < end, `still not true: ${condition}`);
  }
}

/** Returns the list to which this test's warnings are added. */
export function warningsOf(t: TestContext): string[] {
  const warnings: string[] = [];
  t.mock.method(process, 'emitWarning', (message: string) => warnings.push(message));
  return warnings;
}

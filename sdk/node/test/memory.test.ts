// Nothing keeps a lock that has ended. "make release-check STEPS=limits" measures the heap over many locks.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { Client, type Lock } from 'raftlock';
import { aborted, HOUR, until, warningsOf } from './support.js';

setFlagsFromString('--expose-gc');
const collectGarbage: () => void = runInNewContext('gc');

// Both the handle and the client's own record of the hold refer to this signal.
const traceOf = (lock: Lock): WeakRef<object> => new WeakRef(lock.asked);

function collected(trace: WeakRef<object> | undefined): Promise<void> {
  assert.ok(trace);
  return until(() => {
    collectGarbage();
    return !trace.deref();
  });
}

const endings: Record<string, (lock: Lock, client: Client) => Promise<unknown>> = {
  'an unlock': (lock) => lock.unlock(),
  'a loss': async (lock) => {
    lock.extend(1);
    await aborted(lock.signal);
    await lock.unlock().catch(() => {});
  },
  'close, with a listener that refers to it': (lock, client) => {
    lock.revoked.addEventListener('abort', () => lock.unlock());
    return client.close();
  },
};

for (const [name, end] of Object.entries(endings)) {
  test(`a lock is collected after ${name}`, async (t) => {
    warningsOf(t);
    await using client = new Client({ ttlMs: HOUR });
    const use = async () => {
      const lock = await client.lock(name);
      await end(lock, client);
      t.mock.reset(); // a mock keeps the stacks of its calls
      return traceOf(lock);
    };
    await collected(await use());
  });
}

test('a job that schedules its own next run does not keep the earlier runs', async () => {
  await using client = new Client({ ttlMs: HOUR });
  const traces: WeakRef<object>[] = [];
  await new Promise<void>((resolve, reject) => {
    const job = async (): Promise<void> => {
      await client.withLock('job', async (lock) => {
        if (traces.length === 10) return await collected(traces[5]).then(resolve, reject);
        // The next run begins in this run's async context, and has this closure on its stack.
        setImmediate(async () => {
          traces.push(traceOf(lock));
          await job();
        });
      });
    };
    job().catch(reject);
  });
});

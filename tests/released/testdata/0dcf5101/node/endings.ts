// A program for the previous release's client: it must compile and pass with today's.
// It ends holds in several ways, at an agent of its own.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { ClientOptions } from 'raftlock';
import { startAgent } from 'raftlock/testing';

const agent = await startAgent('--log-level', 'error');
const options: ClientOptions = { ttlMs: 60_000, graceMs: 60_000 };
const [ours, theirs] = [agent.client(options), agent.client(options)];
const patient = { timeoutMs: 60_000 };

const brief = await ours.lock('brief', { holdAtMostMs: 3_600_000 });
brief.extend(100);
await theirs.lock('brief', patient);
assert.throws(() => brief.extend(100), { reason: 'LOST' });

const named = await ours.lock('named');
await agent.lose('named');
while (named.valid()) await theirs.get('named', patient);

let begin = () => {};
const begun = new Promise<void>((resolve) => (begin = resolve));
const work = ours.withLock('work', async (lock) => {
  begin();
  await once(lock.signal, 'abort');
  assert.equal(await theirs.tryLock('work', patient), null);
});
await begun;
await Promise.all([assert.rejects(work, { reason: 'LOST' }), ours.close()]);
await theirs.lock('work', patient);
await agent.close();
console.log('passed');

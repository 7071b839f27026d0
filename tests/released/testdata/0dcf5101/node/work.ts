// A program for the previous release's client: it must compile and pass with today's.
// It uses managed work, reads and the test agent.
import assert from 'node:assert/strict';
import { Client, type Holder, type LeadOptions, type LockInfo, type WaitOptions, type Work } from 'raftlock';
import { startAgent, type TestAgent } from 'raftlock/testing';

const agent: TestAgent = await startAgent();
assert.notEqual(agent.adminSocket, agent.socket);
const [ours, theirs] = [agent.client({ ttlMs: 60_000, programName: 'checkout' }), new Client({ socket: agent.socket })];
const patient: WaitOptions = { timeoutMs: 60_000 };

const name: Work<string> = (lock) => lock.name;
assert.equal(await ours.withLock('a', name), 'a');
await ours.withLock('a', patient, async (lock) => {
  assert.equal(await theirs.tryWithLock('a', patient, name), null);
  const info: LockInfo | null = await theirs.get('a', patient);
  const holders: readonly Holder[] | undefined = info?.holders;
  assert.equal(holders?.[0]?.token, lock.token);
  assert.equal(holders?.[0]?.command, 'checkout');
  assert.deepEqual(lock.toJSON(), { name: 'a', token: lock.token, valid: true });
});
assert.equal(await theirs.get('a'), null);
assert.equal(await theirs.tryWithLock('a', name), 'a');
await assert.rejects(ours.withLock('a', (lock) => agent.lose(lock)), { reason: 'LOST' });

const brief = await ours.lock('brief', { holdAtMostMs: 200 });
while (brief.valid()) await theirs.get('brief', patient);

const [stop, why] = [new AbortController(), new Error('enough')];
const campaign: LeadOptions = { signal: stop.signal };
await assert.rejects(ours.lead('leader', campaign, () => stop.abort(why)), (error) => error === why);

await agent.disconnect();
await assert.rejects(ours.lock('b', { timeoutMs: 100 }), { reason: 'TIMEOUT' });
await agent.reconnect();
await ours.withLock('job', { holdAtLeastMs: 3_600_000 }, name);
await agent.reset();
assert.equal(await theirs.tryWithLock('job', patient, name), 'job');
await theirs.close();
await ours.lock('c');
await agent.expire();
assert.equal(await agent.client().tryWithLock('c', patient, name), 'c');
await agent.close();
await agent[Symbol.asyncDispose]();
console.log('passed');

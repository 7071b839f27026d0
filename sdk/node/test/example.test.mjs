import assert from 'node:assert/strict';
import { after, beforeEach, test } from 'node:test';
import { startAgent } from 'raftlock/testing';

const agent = await startAgent();
beforeEach(() => agent.reset());
after(() => agent.close());

test('two clients contend', async () => {
  const [first, second] = [agent.client(), agent.client()];
  const lock = await first.lock('report');
  assert.equal(await second.tryLock('report'), null);
  await lock.unlock();
  assert.equal(await second.tryWithLock('report', () => 'ran'), 'ran');
});

test('the lock is lost in the middle of the work', async () => {
  const job = agent.client().withLock('report', async (lock) => {
    await agent.lose(lock);
    assert.ok(lock.signal.aborted);
  });
  await assert.rejects(job, { reason: 'LOST' });
});

test('the cluster is unreachable, and returns', async () => {
  const client = agent.client();
  await agent.disconnect();
  await assert.rejects(client.lock('report', { timeoutMs: 100 }), { reason: 'TIMEOUT' });
  await agent.reconnect();
  assert.equal(await client.withLock('report', () => 'ran'), 'ran');
});

for (const turn of ['first', 'second']) {
  test(`a job with a minimum time runs in the ${turn} test`, async () => {
    const run = () => agent.client().tryWithLock('nightly', { holdAtLeastMs: 3_600_000 }, () => 'ran');
    assert.equal(await run(), 'ran');
    assert.equal(await run(), null);
  });
}

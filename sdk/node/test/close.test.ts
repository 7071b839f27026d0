// What close() waits for, and what outlasts its grace. tests/contract has the cases that all clients share.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { Client, type Lock, type LockOptions } from 'raftlock';
import { aborted, HOUR, PATIENT, raftlock, until, warningsOf } from './support.js';

/** Begins work that ignores its signal, and returns at end(). */
async function stubborn(client: Client, name: string, options: LockOptions = {}) {
  let lock: Lock | undefined;
  let end = () => {};
  const call = client.withLock(name, options, (given) => {
    lock = given;
    return new Promise<void>((resolve) => {
      end = resolve;
    });
  });
  await until(() => lock);
  const ended = () => {
    end();
    return assert.rejects(call, { reason: 'LOST', message: /the client was closed\. The work ran to its end/ });
  };
  return { lock: lock as Lock, end: ended };
}

test('each work keeps its lock until it returns, and the other locks stay until the last has', async (t) => {
  const warnings = warningsOf(t);
  const client = new Client({ ttlMs: HOUR, graceMs: 0 });
  await using rival = new Client({ ttlMs: HOUR });
  const outer = await client.lock('outer');
  const [first, second] = [await stubborn(client, 'first'), await stubborn(client, 'second')];
  await client.close();
  assert.match(`${warnings}`, /did not return within the grace of 0 ms, and keeps the lock until it does/);
  assert.deepEqual([outer.valid(), first.lock.valid(), outer.signal.aborted], [false, false, true]);
  assert.throws(() => first.lock.extend(HOUR), { reason: 'LOST' });
  await assert.rejects(outer.unlock(), { reason: 'LOST' });
  await assert.rejects(client.lock('new'), { reason: 'CLOSED' });
  assert.equal(await rival.tryLock('first', PATIENT), null);

  await first.end();
  await rival.withLock('first', PATIENT, () => {});
  for (const name of ['second', 'outer']) assert.equal(await rival.tryLock(name, PATIENT), null);
  await second.end();
  for (const name of ['second', 'outer']) await rival.withLock(name, PATIENT, () => {});
});

test('the other locks are free when the work has lost its own', async (t) => {
  warningsOf(t);
  await using rival = new Client({ ttlMs: HOUR });
  for (const when of ['before close', 'after close']) {
    const client = new Client({ ttlMs: HOUR, graceMs: 0 });
    const outer = await client.lock(`outer ${when}`);
    const work = await stubborn(client, when);
    if (when === 'after close') await client.close();
    raftlock('admin', 'force-release', when, '--yes', '--now');
    await until(() => !work.lock.valid());
    await client.close();
    await rival.withLock(outer.name, PATIENT, () => {});
  }
});

test('close waits for each handle, and one that is unlocked is free at once', async (t) => {
  const warnings = warningsOf(t);
  const client = new Client({ ttlMs: HOUR, graceMs: HOUR });
  await using rival = new Client({ ttlMs: HOUR });
  const [first, second, lost] = [await client.lock('one'), await client.lock('two'), await client.lock('three')];
  const closing = client.close();
  assert.match(await aborted(first.signal), /the client was closed/);
  await assert.rejects(first.unlock(), { reason: 'LOST' });
  await rival.withLock('one', PATIENT, () => {});
  assert.equal(await rival.tryLock('two', PATIENT), null);
  await assert.rejects(second.unlock(), { reason: 'LOST' });
  raftlock('admin', 'force-release', lost.name, '--yes', '--now');
  await closing;
  assert.doesNotMatch(`${warnings}`, /grace/);
});

test('a block keeps its lock past the grace, whether it ends before other work or after it', async (t) => {
  warningsOf(t);
  await using rival = new Client({ ttlMs: HOUR });
  for (const last of ['block', 'work']) {
    const client = new Client({ ttlMs: HOUR, graceMs: 0 });
    const work = await stubborn(client, 'beside');
    const block = new AsyncDisposableStack();
    block.use(await client.lock('block'));
    await client.lock('bare');
    await client.close();
    const ends = [work.end, () => assert.rejects(block.disposeAsync(), { reason: 'LOST' })];
    if (last === 'work') ends.reverse();
    for (const end of ends) {
      assert.equal(await rival.tryLock('block', PATIENT), null);
      await end();
      if (end === work.end) await rival.withLock('bare', PATIENT, () => {});
    }
    for (const name of ['block', 'beside']) await rival.withLock(name, PATIENT, () => {});
  }
});

test('a kept lock does not keep the process alive, and is free when that exits', async () => {
  const program = `const client = new (require('raftlock').Client)({ graceMs: 0, ttlMs: ${HOUR} });
    client.withLock('exits', () => new Promise(() => client.close()));`;
  const { status, stderr } = spawnSync(process.execPath, ['-e', program], { encoding: 'utf8', timeout: 60_000 });
  assert.equal(status, 0, stderr);
  assert.match(stderr, /keeps the lock/);
  assert.doesNotMatch(stderr, /has not returned/);
  await using rival = new Client({ ttlMs: HOUR });
  await rival.withLock('exits', PATIENT, () => {});
});

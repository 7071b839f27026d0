// These tests need an agent and the CLI: tests/clients runs them. tests/conformance covers the protocol's duties.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import net from 'node:net';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { Client, type LockOptions } from 'raftlock';

const raftlock = (...args: string[]) => execFileSync('raftlock', args, { encoding: 'utf8' });
const PATIENT = { timeoutMs: 60_000 };
const HOUR = 3_600_000;

// A held lock does not keep the process alive, so this does.
async function aborted(signal: AbortSignal): Promise<string> {
  const timer = setTimeout(() => assert.fail('the signal did not abort'), PATIENT.timeoutMs);
  if (!signal.aborted) await once(signal, 'abort');
  clearTimeout(timer);
  return signal.reason.message;
}

test('options reach the agent', async () => {
  await using client = new Client({ ttlMs: HOUR });
  await client.lock('shared', { shared: true });
  assert.ok(await client.tryLock('shared', { ...PATIENT, shared: true }));
  assert.equal(await client.tryLock('shared', PATIENT), null);

  const permits = [await client.lock('permits', { permits: 2 }), await client.lock('permits', { permits: 2 })];
  assert.deepEqual([permits[0]?.permit, permits[1]?.permit], [0, 1]);

  const first = await client.lock('größe "1"', { metadata: { job: 'nightly' } });
  assert.match(raftlock('get', 'größe "1"', '--json'), /"job": ?"nightly"/);
  const low = client.lock('größe "1"');
  const high = client.lock('größe "1"', { priority: 1 });
  await client.lock('after both are queued');
  await first.unlock();
  await (await high).unlock();
  assert.ok((await low).valid());
});

test('a handle that was unlocked never touches the next hold', async () => {
  await using client = new Client({ ttlMs: HOUR });
  const old = await client.lock('twice');
  await Promise.all([old.unlock(), old.unlock()]);
  await using next = await client.lock('twice');
  await old.unlock();
  assert.deepEqual([old.valid(), old.signal.aborted, next.valid()], [false, true, true]);
  assert.throws(() => old.token, { reason: 'RELEASED' });
  assert.equal(await client.tryLock('twice', PATIENT), null);
});

test('close ends holds, waits and later calls', async () => {
  const client = new Client({ ttlMs: HOUR });
  const lock = await client.lock('closed');
  const waiting = assert.rejects(client.lock('closed'), { reason: 'CLOSED' });
  const lost = aborted(lock.signal);
  const closing = client.close();
  assert.equal(lock.valid(), false);
  assert.match(await lost, /the client was closed/);
  await Promise.all([closing, client.close(), waiting]);
  await assert.rejects(lock.unlock(), { reason: 'LOST', message: /the client was closed/ });
  await assert.rejects(client.tryLock('closed'), { reason: 'CLOSED' });
  await using next = new Client({ ttlMs: HOUR });
  await next.lock('closed', PATIENT);
});

test('a blocked event loop loses the hold, and the client goes on', async () => {
  await using client = new Client({ ttlMs: 1000 });
  const lock = await client.lock('blocked');
  const waiting = client.lock('blocked', PATIENT);
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1500);
  assert.deepEqual([lock.signal.aborted, lock.valid()], [true, false]);
  assert.throws(() => lock.token, { reason: 'LOST' });
  await assert.rejects(lock.unlock(), { reason: 'LOST' });
  await waiting;
  assert.equal(lock.valid(), false);
});

test('time in suspend counts', async (t) => {
  await using client = new Client({ ttlMs: HOUR });
  const lock = await client.lock('suspend');
  const afterSuspend = `${Number.parseFloat(fs.readFileSync('/proc/uptime', 'latin1')) + 3601} 0`;
  const read = t.mock.method(fs, 'readSync', (_: number, buffer: Buffer) => buffer.write(afterSuspend));
  assert.equal(lock.valid(), false);
  read.mock.restore();
  assert.equal(lock.valid(), false);
});

test('a wait that ends leaves nothing behind, not even a minimum time', async () => {
  await using client = new Client({ ttlMs: HOUR });
  const holder = await client.lock('wait');
  const stop = new AbortController();
  const options = { signal: stop.signal, holdAtLeastMs: HOUR, metadata: { who: 'next' } };
  const waiting = client.lock('wait', options);
  await assert.rejects(client.lock('wait', { timeoutMs: 50 }), { reason: 'TIMEOUT' });

  const unlocking = holder.unlock();
  while (!raftlock('get', 'wait', '--json').includes('"next"')); // granted, but the event loop has not read it
  stop.abort(new Error('enough'));
  await assert.rejects(waiting, /enough/);
  await assert.rejects(client.lock('wait', options), /enough/);
  await unlocking;
  await client.lock('wait', PATIENT);
});

test('an abort after the grant leaves the lock held', async () => {
  await using client = new Client({ ttlMs: HOUR });
  const stop = new AbortController();
  const lock = await client.lock('granted', { signal: stop.signal });
  stop.abort();
  assert.equal(await client.tryLock('granted', PATIENT), null);
  assert.ok(lock.valid());
});

test('the holder hears when it is asked, and when the lock is revoked', async () => {
  await using client = new Client({ ttlMs: HOUR });
  await using lock = await client.lock('asked');
  raftlock('ask', 'asked', '--why', 'a hotfix');
  assert.match(await aborted(lock.asked), /asks for it: a hotfix/);
  raftlock('admin', 'force-release', 'asked', '--yes');
  assert.match(await aborted(lock.revoked), /revoked/);
  assert.ok(lock.valid());
});

test('errors name the cause', async () => {
  const socket = `${process.env.RAFTLOCK_SOCKET}.node`;
  await using client = new Client({ socket });
  await client.connect(1).catch(() => setImmediate()); // after a pause, a timeout could come before the first error
  await assert.rejects(client.tryLock('a', { timeoutMs: 300 }), { reason: 'TIMEOUT', message: /\.node: ENOENT/ });
  await assert.rejects(client.connect(300), { reason: 'TIMEOUT', message: /^no session in 300 ms: .*ENOENT/ });
  const old = net.createServer((peer) => peer.end('HTTP/1.1 400 Bad Request\r\n').on('error', () => {}));
  old.listen(socket).unref();
  await assert.rejects(client.lock('a', PATIENT), { reason: 'UNSUPPORTED', message: /0\.3\.0 or later/ });
  old.close();
});

test('wrong arguments change nothing', async () => {
  assert.throws(() => new Client({ ttlMs: 10 }), /ttlMs must be from 200 to 86400000, got 10/);
  assert.throws(() => new Client({ ttl: 10 } as object), /are socket and ttlMs, got { ttl: 10 }/);
  await using client = new Client({ ttlMs: HOUR });
  await using lock = await client.lock('kept');
  for (const name of ['', 'a\n', 'a'.repeat(513), '\ud800', 7, undefined]) {
    await assert.rejects(client.lock(name as string), /TypeError: the name of a lock must be a string of 1 to 512/);
  }
  for (const [options, error] of [
    [5000, /options must be a plain object, got 5000/],
    [AbortSignal.abort(), /options must be a plain object/],
    [{ timeout: 5 }, /unknown field "timeout"/],
    [{ timeoutMs: Number.NaN }, /timeoutMs must be from 1 to \d+, got NaN/],
    [{ metadata: { a: 1 } }, /must be a string, got number/],
    [{ metadata: { a: 'x'.repeat(9e6) } }, /at most 64 KiB/],
    [{ permits: 0 }, /between 1 and 4096/],
    [{ shared: true, permits: 2 }, { reason: 'INVALID' }],
  ] as const) {
    await assert.rejects(client.lock('a', options as LockOptions), error);
  }
  assert.ok(lock.valid());
});

// These tests need an agent and the CLI: tests/clients runs them. tests/conformance covers the protocol's duties.
import assert from 'node:assert/strict';
import { getEventListeners } from 'node:events';
import fs from 'node:fs';
import net from 'node:net';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { inspect } from 'node:util';
import { Client, type LockOptions } from 'raftlock';
import { startAgent } from 'raftlock/testing';
import { aborted, block, HASTY, HOUR, PATIENT, raftlock, warningsOf } from './support.js';

test('options reach the agent', async () => {
  await using client = new Client(HASTY);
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
  await using client = new Client(HASTY);
  const old = await client.lock('twice');
  await Promise.all([old.unlock(), old.unlock()]);
  await using next = await client.lock('twice');
  await old.unlock();
  assert.deepEqual([old.valid(), old.signal.aborted, next.valid()], [false, true, true]);
  assert.throws(() => old.token, { reason: 'RELEASED' });
  assert.equal(await client.tryLock('twice', PATIENT), null);
});

test('close ends holds, waits and later calls', async () => {
  const client = new Client(HASTY);
  const lock = await client.lock('closed');
  const waiting = assert.rejects(client.lock('closed'), { reason: 'CLOSED' });
  const lost = aborted(lock.signal);
  const closing = client.close();
  assert.equal(lock.valid(), false);
  assert.match(await lost, /the client was closed/);
  await Promise.all([closing, client.close(), waiting]);
  await assert.rejects(lock.unlock(), { reason: 'LOST', message: /the client was closed/ });
  await assert.rejects(client.tryLock('closed'), { reason: 'CLOSED' });
  await using next = new Client(HASTY);
  await next.lock('closed', PATIENT);
});

test('a blocked event loop loses the hold, and the client goes on', async () => {
  await using client = new Client({ ttlMs: 1000, graceMs: 0 });
  const lock = await client.lock('blocked');
  const waiting = client.lock('blocked', PATIENT);
  block(1500);
  assert.deepEqual([lock.signal.aborted, lock.valid()], [true, false]);
  assert.throws(() => lock.token, { reason: 'LOST', message: /the event loop was blocked.* for about \d{4,} ms/ });
  await assert.rejects(lock.unlock(), { reason: 'LOST' });
  await waiting;
  assert.equal(lock.valid(), false);
});

test('time in suspend counts', async (t) => {
  await using client = new Client(HASTY);
  const lock = await client.lock('suspend');
  const afterSuspend = `${Number.parseFloat(fs.readFileSync('/proc/uptime', 'latin1')) + 3601} 0`;
  const read = t.mock.method(fs, 'readSync', (_: number, buffer: Buffer) => buffer.write(afterSuspend));
  assert.equal(lock.valid(), false);
  read.mock.restore();
  assert.throws(() => lock.token, /the host was suspended.* by about 360\d{4} ms/);
});

test('a wait that ends leaves nothing behind, not even a minimum time', async () => {
  await using client = new Client(HASTY);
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
  await using client = new Client(HASTY);
  const stop = new AbortController();
  const lock = await client.lock('granted', { signal: stop.signal });
  stop.abort();
  assert.equal(await client.tryLock('granted', PATIENT), null);
  assert.ok(lock.valid());
});

test('the holder hears when it is asked, and when the lock is revoked', async () => {
  await using client = new Client(HASTY);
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
  await assert.rejects(client.lock('a', PATIENT), { reason: 'UNSUPPORTED', message: /not a RaftLock agent/ });
  old.close();
});

test('an error shows only the beginning of a long value', async () => {
  const long = 'x'.repeat(100_000);
  const isShort = ({ message }: Error) => message.includes('xxx') && message.length < 500;
  assert.throws(() => new Client({ socket: long }), isShort);
  assert.throws(() => new Client({ [long]: 1 }), isShort);
  await using client = new Client();
  await assert.rejects(client.lock(long), isShort);
  for (const options of [{ [long]: 1 }, { [long]: NaN }, { metadata: { [long]: NaN } }, new Error(long)]) {
    await assert.rejects(client.lock('a', options as object), isShort);
  }
});

test('wrong arguments change nothing', async () => {
  assert.throws(() => new Client({ ttlMs: 10 }), /ttlMs must be from 200 to 86400000, got 10/);
  assert.throws(() => new Client({ ttlMs: '5000' } as object), /ttlMs must be a whole number .*, got '5000'/);
  assert.throws(() => new Client({ socket: 7 } as object), /socket must be a path, got 7/);
  assert.throws(() => new Client({ socket: '/a'.repeat(54) }), /socket must be a path of 1 to 107 bytes/);
  assert.throws(() => new Client({ ttl: 10 } as object), /are socket, ttlMs, graceMs and programName, got { ttl: 10 }/);
  await using client = new Client(HASTY);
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
    [{ metadata: { cut: '\ud83d' } }, /half of a surrogate pair/],
    [{ holdAtLeastMs: Number.NaN }, /holdAtLeastMs must be a finite number.*, got NaN/],
    [{ permits: Infinity }, /permits must be a finite number/],
    [{ onLost() {} }, /onLost must be .*, got \[Function/],
    [{ name: 'b' }, /name is not an option/],
    [{ metadata: new Map([['a', 'b']]) }, /metadata must be an object of strings/],
    [{ metadata: { a: Number.NaN } }, /metadata.a must be a string, got NaN/],
    [{ holdAtMostMs: 0 }, /holdAtMostMs must be a number above 0, got 0/],
    [{ signal: new AbortController() }, /signal must be an AbortSignal/],
    [{ permits: 0 }, /between 1 and 4096/],
    [{ shared: true, permits: 2 }, { reason: 'INVALID' }],
  ] as const) {
    await assert.rejects(client.lock('a', options as LockOptions), error);
  }
  assert.ok(lock.valid());
});

test('no argument is ignored in silence', async (t) => {
  const warnings = warningsOf(t);
  await using client = new Client(HASTY);
  const call = (object: object, method: string, ...args: unknown[]) => Reflect.get(object, method).apply(object, args);
  const work = () => assert.fail('the work ran');
  for (const method of ['lock', 'tryLock']) {
    await assert.rejects(
      call(client, method, 'extra', {}, work),
      /takes no more arguments \(withLock takes a callback/,
    );
    await assert.rejects(call(client, method, 'extra', work), /withLock takes a callback/);
  }
  for (const method of ['withLock', 'tryWithLock', 'lead']) {
    await assert.rejects(call(client, method, 'extra', {}), /must be a function, got undefined/);
    await assert.rejects(call(client, method, 'extra', work, { shared: true }), /the work is the last argument/);
    await assert.rejects(
      call(client, method, 'extra', function* () {}),
      /must not be a generator/,
    );
  }
  await assert.rejects(call(client, 'lead', 'extra', PATIENT, work), /lead has no timeoutMs/);
  await assert.rejects(call(client, 'get', 'extra', { stale: true }), /the options of get are .*, got { stale/);
  await assert.rejects(call(client, 'connect', 1000, work), /takes no more arguments/);
  assert.throws(() => Reflect.construct(Client, [{}, 1000]), /takes no more arguments, got 1000/);
  assert.equal(await client.get('extra', PATIENT), null);

  await call(await client.lock('extra', { traceparent: 'wrong' }), 'unlock', work);
  assert.equal(await client.get('extra', PATIENT), null);
  assert.match(
    warnings.join('\n'),
    /traceparent must have W3C's format, got "wrong"\nunlock\(\) ignores its arguments/,
  );
});

test('each session has the name of its program', async () => {
  await using agent = await startAgent();
  const client = agent.client({ programName: `check\ud800out${'\n'.repeat(9 << 20)}` });
  for (let i = 0; i < 2; i++) {
    await client.lock('named', PATIENT);
    assert.match((await client.get('named', PATIENT))?.holders[0]?.command ?? '', /^check.?out$/);
    await agent.expire();
  }
  assert.throws(() => new Client({ programName: 5 } as object), /programName must be a string, got 5/);
});

test('null means absent', async () => {
  await using client = new Client({ socket: null, ttlMs: null, programName: null } as object);
  const keys = ['signal', 'timeoutMs', 'shared', 'permits', 'priority', 'holdAtLeastMs', 'holdAtMostMs', 'traceparent'];
  const options = { ...Object.fromEntries(keys.map((key) => [key, null])), metadata: { a: 'b', c: null } };
  await using _ = await client.lock('null', options as object);
  assert.deepEqual((await client.get('null', PATIENT))?.metadata, { a: 'b' });
});

test('the stack of an error has the call that gets it', async () => {
  await using client = new Client(HASTY);
  await using nobody = new Client({ socket: '/nonexistent' });
  const lock = await client.lock('stack');
  const lost = await client.lock('stack lost', { holdAtMostMs: 1 });
  await aborted(lost.signal);
  for (const call of [
    () => client.lock('stack', { timeoutMs: 1 }),
    () => client.withLock('stack', { timeoutMs: 1 }, () => {}),
    () => client.tryLock('stack', { permits: 0 }),
    () => nobody.connect(1),
    () => nobody.get('stack', { timeoutMs: 1 }),
    () => lost.unlock(),
    async () => lost.token,
  ]) {
    const chargeCustomer = () => call();
    await assert.rejects(chargeCustomer(), { stack: /^RaftLockError: .*\n(.*\n)* +at chargeCustomer/ });
  }
  assert.ok(lock.valid());
});

test('a lock prints its name, token and state', async () => {
  await using client = new Client(HASTY);
  const lock = await client.lock('a "name"');
  const { token } = lock;
  assert.equal(inspect(lock), `Lock("a \\"name\\"", token ${token}, held)`);
  await lock.unlock();
  assert.equal(`${lock}`, `Lock("a \\"name\\"", token ${token}, unlocked)`);
  assert.deepEqual(JSON.parse(JSON.stringify(lock)), { name: 'a "name"', token, valid: false });
});

test('holdAtMostMs ends a hold, but does not count the wait', async (t) => {
  const warnings = warningsOf(t);
  await using client = new Client(HASTY);
  const first = await client.lock('at most', { holdAtMostMs: 300 });
  const long = await client.lock('at most', { ...PATIENT, holdAtMostMs: 366 * 24 * HOUR });
  assert.match(await aborted(first.signal), /lost: it was held for the 300 ms of holdAtMostMs/);
  assert.deepEqual(warnings, [first.signal.reason.message]);
  assert.ok(long.valid());
});

test('thousands of calls share one listener, and those over the limit are told', async () => {
  await using client = new Client(HASTY);
  const stop = new AbortController();
  const reasonOf = (i: number) => client.lock(`many/${i}`, { signal: stop.signal }).catch((error) => error.reason);
  const calls = Array.from({ length: 4096 }, (_, i) => reasonOf(i));
  assert.equal(getEventListeners(stop.signal, 'abort').length, 1);
  assert.equal(await reasonOf(4096), 'LIMIT');
  stop.abort({ reason: 'stop' });
  assert.deepEqual(await Promise.all(calls), Array(4096).fill('stop'));
  assert.equal(getEventListeners(stop.signal, 'abort').length, 0);
});

test('get tells who holds a lock', async () => {
  await using client = new Client(HASTY);
  for (const name of ['get/../a b?c#%41ü', '..', 'acquire']) {
    assert.equal(await client.get(name, PATIENT), null);
    await using lock = await client.lock(name, { metadata: { job: 'nightly' } });
    const info = await client.get(name, PATIENT);
    assert.deepEqual(
      [info?.name, info?.token, info?.metadata, info?.keptMs],
      [name, lock.token, { job: 'nightly' }, 0],
    );
    assert.match(info?.holders[0]?.owner ?? '', /@/);
  }

  const readers = [await client.lock('get', { shared: true }), await client.lock('get', { shared: true })];
  client.lock('get').catch(() => {});
  await (await client.lock('get kept', { holdAtLeastMs: HOUR })).unlock();
  const [shared, kept] = await Promise.all([client.get('get', PATIENT), client.get('get kept', PATIENT)]);
  assert.deepEqual([shared?.shared, shared?.waiters], [true, 1]);
  assert.deepEqual(
    shared?.holders.map((holder) => holder.token),
    readers.map((lock) => lock.token),
  );
  assert.ok(kept && kept.holders.length === 0 && kept.keptMs > HOUR / 2 && kept.keptMs < 2 * HOUR);
  assert.equal((await Promise.all(Array.from({ length: 50 }, () => client.get('get', PATIENT)))).length, 50);
});

test('get waits for the agent, until its timeout, its signal or close', async () => {
  const socket = `${process.env.RAFTLOCK_SOCKET}.later`;
  const client = new Client({ socket });
  await assert.rejects(client.get('a', { timeoutMs: 1 }), { reason: 'TIMEOUT' });
  await assert.rejects(client.get('a', { signal: AbortSignal.abort(new Error('enough')) }), /enough/);
  const later = client.get('get later', PATIENT);
  await setImmediate();
  fs.symlinkSync(`${process.env.RAFTLOCK_SOCKET}`, socket);
  assert.equal(await later, null);
  fs.unlinkSync(socket);
  await Promise.all([assert.rejects(client.get('a', PATIENT), { reason: 'CLOSED' }), client.close()]);
});

test('the options of a client can be a module, as from "import * as options"', async () => {
  const source = 'data:text/javascript,export const ttlMs = 60000';
  await new Client(await import(source)).close();
  assert.throws(
    () => new Client(new Map() as object),
    /the options of a client are socket, ttlMs, graceMs and programName/,
  );
});

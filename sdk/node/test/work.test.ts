// withLock, tryWithLock and lead.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import net from 'node:net';
import { test } from 'node:test';
import { setTimeout as work } from 'node:timers/promises';
import { Client, type Lock } from 'raftlock';
import { aborted, HOUR, PATIENT, raftlock, until, warningsOf } from './support.js';

const declined = new Error('card declined');
const isDeclined = (error: unknown) => error === declined;

test('withLock holds the lock until the work has ended', async () => {
  await using client = new Client({ ttlMs: HOUR });
  const result = await client.withLock('with', { metadata: { a: 'b' } }, async (lock) => {
    assert.equal((await client.get('with', PATIENT))?.token, lock.token);
    assert.equal(await client.tryWithLock('with', PATIENT, () => assert.fail('it ran twice')), null);
    return 7;
  });
  assert.equal(result, 7);
  await assert.rejects(
    client.withLock('with', () => Promise.reject(declined)),
    isDeclined,
  );
  await assert.rejects(
    client.tryWithLock('with', PATIENT, () => assert.fail(declined)),
    isDeclined,
  );
  assert.equal(await client.get('with', PATIENT), null);
});

test('after a loss, withLock rejects with the error of the work, and else with LOST', async (t) => {
  const warnings = warningsOf(t);
  await using client = new Client({ ttlMs: HOUR });
  const run = (rest: (lock: Lock) => unknown) => client.withLock('loses', { holdAtMostMs: 1000 }, rest);
  await assert.rejects(
    run((lock) => aborted(lock.signal).then(() => Promise.reject(declined))),
    isDeclined,
  );
  assert.match(`${warnings}`, /^lock "loses" with token \d+: lost: it was held for/);
  await assert.rejects(
    run((lock) => aborted(lock.signal)),
    { reason: 'LOST', message: /maximum time\. The work ran to its end, so its writes may have been committed\.$/ },
  );
  await assert.rejects(
    run(({ signal }) => work(HOUR, null, { signal })),
    { reason: 'LOST', message: /maximum time$/ },
  );
});

test('work that never looks at its lock, and a block, are told that their writes may stand', async (t) => {
  warningsOf(t);
  await using client = new Client({ ttlMs: HOUR });
  const lost = { reason: 'LOST', message: /time\. The work ran to its end, so its writes may have been committed\.$/ };
  const outlast = (lock: Lock) => {
    lock.extend(1);
    return until(() => !lock.valid());
  };
  await assert.rejects(client.withLock('stands', outlast), lost);
  await assert.rejects(async () => {
    await using lock = await client.lock('stands');
    await outlast(lock);
  }, lost);
});

test("an AbortError of the work's own is passed on", async () => {
  await using client = new Client({ ttlMs: HOUR });
  const { reason } = AbortSignal.abort();
  await assert.rejects(
    client.withLock('own abort', () => Promise.reject(reason)),
    (error) => error === reason,
  );
});

test('lead campaigns again after each term, and only when the work has returned', async (t) => {
  const warnings = warningsOf(t);
  await using client = new Client({ ttlMs: HOUR });
  const stop = new AbortController();
  const tokens: number[] = [];
  const stillHeld = async (lock: Lock) => (await client.get('leader', PATIENT))?.token === lock.token;
  const terms = [
    () => {},
    async (lock: Lock) => {
      raftlock('ask', 'leader');
      await aborted(lock.asked);
      assert.equal(lock.signal.aborted, false);
      raftlock('admin', 'force-release', 'leader', '--yes');
      assert.match(await aborted(lock.signal), /revoked/);
      assert.ok(await stillHeld(lock));
      throw declined;
    },
    async (lock: Lock) => {
      raftlock('admin', 'force-release', 'leader', '--yes', '--now');
      await work(HOUR, null, { signal: lock.signal });
    },
    async (lock: Lock) => {
      stop.abort(new Error('shutting down'));
      assert.equal(await aborted(lock.signal), 'shutting down');
      assert.ok(await stillHeld(lock));
    },
  ];
  const began = performance.now();
  const leading = client.lead('leader', { signal: stop.signal }, (lock) => terms[tokens.push(lock.token) - 1]?.(lock));
  await assert.rejects(leading, (error) => error === stop.signal.reason);
  assert.equal(new Set(tokens).size, 4);
  assert.ok(performance.now() - began > 2900, 'campaigns start a second apart');
  assert.equal(await client.get('leader', PATIENT), null);
  assert.match(`${warnings}`, /failed after its term had ended: Error: card declined/);
});

test('lead ends with an error of the work, a permanent refusal, its signal or close', async () => {
  const client = new Client({ ttlMs: HOUR });
  await assert.rejects(
    client.lead('ends', () => Promise.reject(declined)),
    isDeclined,
  );
  assert.equal(await client.get('ends', PATIENT), null);
  await assert.rejects(
    client.lead('ends', { permits: 0 }, () => {}),
    { reason: 'INVALID' },
  );

  const stop = new AbortController();
  const leader = assert.rejects(
    client.lead('ends', (lock) => aborted(lock.signal)),
    { reason: 'CLOSED' },
  );
  const candidate = client.lead('ends', { signal: stop.signal }, () => assert.fail('two leaders'));
  await until(async () => (await client.get('ends', PATIENT))?.waiters);
  stop.abort(declined);
  await assert.rejects(candidate, isDeclined);
  await Promise.all([client.close(), leader]);
});

test('lead repeats a campaign that failed for a passing reason', async (t) => {
  const warnings = warningsOf(t);
  await using client = new Client({ ttlMs: HOUR });
  const stop = new AbortController();
  for (let i = 0; i < 4096; i++) client.lock('fills the client', { signal: stop.signal }).catch(() => {});
  const leading = client.lead('passing', () => Promise.reject(declined));
  stop.abort();
  await assert.rejects(leading, isDeclined);
  assert.match(`${warnings[0]}`, /^campaigning again after LIMIT/);
});

test('lead outlasts an agent that has yet to be upgraded', async (t) => {
  const warnings = warningsOf(t);
  const socket = `/tmp/raftlock-old-${process.pid}.sock`;
  const old = net.createServer((peer) => peer.on('error', () => {}).end('HTTP/1.1 400 Bad Request\n')).listen(socket);
  t.after(() => old.close());
  const client = new Client({ socket });
  const leading = assert.rejects(
    client.lead('upgrade', () => {}),
    { reason: 'CLOSED' },
  );
  await Promise.race([until(() => warnings.length), leading]);
  await Promise.all([client.close(), leading]);
  assert.match(`${warnings[0]}`, /^campaigning again after UNSUPPORTED/);
});

test('after a revocation or close, withLock rejects with LOST only if the work has used its signal', async (t) => {
  warningsOf(t);
  const client = new Client({ ttlMs: HOUR, graceMs: HOUR });
  const revoke = (lock: Lock) => raftlock('admin', 'force-release', lock.name, '--yes');
  assert.equal(await client.withLock('told', (lock) => revoke(lock) && aborted(lock.revoked).then(() => 7)), 7);
  await assert.rejects(
    client.withLock('told', (lock) => revoke(lock) && aborted(lock.signal)),
    { reason: 'LOST', message: /revoked/ },
  );
  const revoked = await client
    .withLock('still held', async (lock) => {
      revoke(lock);
      await aborted(lock.signal);
      assert.deepEqual([lock.valid(), lock.signal.reason.lost], [true, false]);
      throw lock.signal.reason;
    })
    .catch((error) => error);
  assert.equal(revoked.lost, true);
  const both = Promise.allSettled([
    client.withLock('heeds', (lock) => aborted(lock.signal)),
    client.withLock('finishes', async (lock) => {
      await until(async () => client.get('heeds', PATIENT).then(() => false, Boolean));
      return lock.valid();
    }),
  ]);
  await client.withLock('after both', () => {});
  await client.close();
  const [heeds, finishes] = await both;
  assert.equal(heeds.status === 'rejected' && heeds.reason.reason, 'LOST');
  assert.deepEqual(finishes, { status: 'fulfilled', value: true });
});

test('extend and graceMs refuse wrong times, and a lock that has ended is not extended', async () => {
  for (const graceMs of [-1, NaN, '5', 2 ** 31]) assert.throws(() => new Client({ graceMs } as object), /graceMs must/);
  await using client = new Client({ ttlMs: HOUR });
  const lock = await client.lock('extended');
  for (const ms of [0, NaN, '5', undefined]) assert.throws(() => lock.extend(ms as number), TypeError);
  await lock.unlock();
  assert.throws(() => lock.extend(HOUR), { reason: 'RELEASED' });
});

for (const call of ['tryWithLock', 'lead']) {
  test(`work that hangs in ${call} does not keep the process alive after close`, () => {
    const program = `const client = new (require('raftlock').Client)({ graceMs: 100 });
      client.${call}('hangs', { holdAtMostMs: 1e6 }, (lock) => new Promise(() => lock.extend(100)));
      process.on('warning', ({ message }) => /maximum time/.test(message) && client.close());`;
    const { status, stderr } = spawnSync(process.execPath, ['-e', program], { encoding: 'utf8', timeout: 60_000 });
    assert.equal(status, 0, stderr);
    assert.match(stderr, /maximum time.*did not return within the grace/s);
    assert.doesNotMatch(stderr, /has not returned/);
  });
}

test('a handle that is dropped gets a warning', () => {
  const program = `const client = new (require('raftlock').Client)();
    Promise.all([client.lock('watched').then((lock) => lock.signal), client.lock('limited', { holdAtMostMs: 1e6 })])
      .then(() => client.lock('dropped'));
    setInterval(gc, 100);
    process.once('warning', () => process.exit());`;
  const { stderr } = spawnSync(process.execPath, ['--expose-gc', '-e', program], { encoding: 'utf8', timeout: 60_000 });
  assert.match(stderr, /lock "dropped" with token \d+: its handle was dropped/);
});

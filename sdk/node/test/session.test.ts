// What the client does with its connection, and what it warns of.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import net from 'node:net';
import { createInterface } from 'node:readline';
import { type TestContext, test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Client } from 'raftlock';
import { aborted, block, HASTY, HOUR, PATIENT, raftlock, until, warningsOf } from './support.js';

function socketsOf(t: TestContext): () => net.Socket[] {
  const { mock } = t.mock.method(net, 'connect');
  return () => mock.calls.map((call) => call.result as net.Socket).filter((socket) => !socket.destroyed);
}

for (const connection of ['open', 'broken']) {
  test(`close leaves no minimum time for a grant that was on its way: the connection is ${connection}`, async (t) => {
    const sockets = socketsOf(t);
    const [client, name] = [new Client(HASTY), `on its way ${connection}`];
    await client.lock(`used ${connection}`, { holdAtLeastMs: HOUR });
    const call = assert.rejects(client.tryLock(name, { holdAtLeastMs: HOUR, metadata: { a: 'granted' } }), {
      reason: 'CLOSED',
    });
    // The event loop does not run, so it does not read the grant.
    const end = Date.now() + PATIENT.timeoutMs;
    while (!raftlock('ls', '--json').includes(name)) assert.ok(Date.now() < end, 'the lock was not granted');
    if (connection === 'broken') sockets()[0]?.destroy();
    await Promise.all([client.close(), call]);
    await using other = new Client(HASTY);
    await other.lock(name, PATIENT);
    await until(async () => (await other.get(`used ${connection}`, PATIENT))?.keptMs);
  });
}

test('it pings between chunks of work that no timer separates, and does not spin for that', async (t) => {
  await using client = new Client({ ttlMs: 9000, graceMs: 0 });
  await client.lock('chunks');
  const { mock } = t.mock.method(net.Socket.prototype, 'write');
  block(1000);
  await nextTurn();
  assert.ok(mock.calls.some((call) => `${call.arguments[0]}`.includes('"ping"')));

  let turns = 0;
  const count = () => ++turns < 1000 && setImmediate(count).unref();
  count();
  await assert.rejects(
    client.lock('chunks', { timeoutMs: 300 }),
    /not granted in 300 ms: this process holds it; it was held by .* mode.* when the wait began/,
  );
  assert.ok(turns < 100, `the event loop turned ${turns} times`);
});

test('idle clients let go, and connect again when they are used', async (t) => {
  const sockets = socketsOf(t);
  await using busy = new Client(HASTY);
  const lock = await busy.lock('busy');
  const clients = Array.from({ length: 30 }, () => new Client({ ttlMs: HOUR }));
  for (const client of clients) {
    await client.withLock('idle', () => {});
    assert.ok(sockets().length <= 1 + 16);
  }
  await until(() => sockets().length === 1);
  for (const client of [clients[0], clients[29]]) assert.equal(await client?.withLock('idle', () => 'ran'), 'ran');
  assert.ok(lock.valid());
});

test('a wait for an own hold warns once, and tasks that take turns do not', async (t) => {
  const warnings = warningsOf(t);
  const [client, second] = [new Client({ ttlMs: HOUR }), new Client({ ttlMs: HOUR })];
  let done = false;
  const takeTurns = async () => {
    while (!done) await client.withLock('turns', () => client.get('turns', PATIENT));
  };
  const tasks = Array.from({ length: 20 }, takeTurns);
  const own = await client.lock('own');
  const waits = Array.from({ length: 20 }, () => second.lock('own').catch(() => {}));
  await until(() => warnings.length);
  const { token } = own; // the handle is kept until here, because a dropped one gets a warning too
  done = true;
  await Promise.all([...tasks, second.close(), ...waits]);
  await own.unlock();
  await client.close();
  assert.equal(warnings.length, 1);
  assert.match(
    `${warnings}`,
    new RegExp(`^still waiting for "own", which this process holds itself with token ${token}`),
  );
});

test('a loss is told when it happens, with one warning for many', async (t) => {
  const warnings = warningsOf(t);
  const sockets = socketsOf(t);
  await using client = new Client({ ttlMs: 3000, graceMs: 0 });
  const locks = await Promise.all(Array.from({ length: 20 }, (_, i) => client.lock(`cut off/${i}`)));
  const [socket] = sockets();
  t.mock.method(net, 'connect', () => new net.Socket().connect('/nonexistent'));
  socket?.destroy();
  for (const lock of locks) assert.match(await aborted(lock.signal), /not renewed .*cannot reach the agent/);
  assert.deepEqual(warnings, [locks[0]?.signal.reason.message]);
  t.mock.restoreAll();
  await client.lock('cut off/0', PATIENT);
});

test('close prints the warnings that were held back', async (t) => {
  const warnings = warningsOf(t);
  const client = new Client();
  await Promise.all([1, 2, 3].map((extra) => Reflect.apply(client.close, client, [extra])));
  assert.match(warnings.join('\n'), /^close\(\) ignores.*\nclose\(\) ignores.*\(and 1 more like it\)$/);
});

test('the revocation of a grant that came too late does not reach the next grant', async (t) => {
  const socket = `/tmp/raftlock-late-${process.pid}.sock`;
  const answers: Record<string, object[]> = {
    'hello 1': [{ op: 'welcome' }],
    'lock 2': [{ op: 'held', token: 7 }, { op: 'asked' }, { op: 'revoked' }],
    'unlock 2': [{ op: 'gone', reason: 'CANCELLED' }],
    'lock 3': [
      { op: 'valid', until: HOUR },
      { op: 'held', token: 8 },
    ],
    'close undefined': [{ op: 'bye', reason: 'OK' }],
  };
  const agent = net.createServer((peer) =>
    createInterface({ input: peer.on('error', () => {}) }).on('line', (line) => {
      const { op, id } = JSON.parse(line);
      for (const answer of answers[`${op} ${id}`] ?? []) peer.write(`${JSON.stringify({ ...answer, id })}\n`);
    }),
  );
  t.after(() => agent.close());
  agent.listen(socket);
  await using client = new Client({ socket, ...HASTY });
  const lock = await client.lock('late');
  assert.deepEqual([lock.token, lock.revoked.aborted, lock.asked.aborted], [8, false, false]);
});

test('after a suspend, the signal does not wait for the next ping', async (t) => {
  warningsOf(t);
  await using client = new Client({ ttlMs: 24 * HOUR });
  const { signal } = await client.lock('suspended', { holdAtMostMs: HOUR });
  const uptime = Number.parseFloat(fs.readFileSync('/proc/uptime', 'latin1'));
  t.mock.method(fs, 'readSync', (_: number, buffer: Buffer) => buffer.write(`${uptime + 7200} 0`));
  assert.match(await aborted(signal), /maximum time/);
});

test('seconds in place of milliseconds are accepted as a minimum time, with one warning', async (t) => {
  const warnings = warningsOf(t);
  await using client = new Client({ ttlMs: HOUR });
  for (const holdAtLeastMs of [0, 100, 30, 0.5, 100.5])
    await client.withLock(`unit ${holdAtLeastMs}`, { holdAtLeastMs }, () => {});
  assert.deepEqual(
    warnings.filter((text) => text.includes('Its unit')),
    ['holdAtLeastMs is only 30 ms. Its unit is milliseconds: for 30 s, write 30000'],
  );
});

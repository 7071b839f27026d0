import assert from 'node:assert/strict';
import { once } from 'node:events';
import { linkSync, rmSync } from 'node:fs';
import net from 'node:net';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { Client } from 'raftlock';
import { HOUR, until, warningsOf } from './support.js';

test('an unlock says "lost" only after a welcome on its connection', async (t) => {
  warningsOf(t);
  const socket = `/tmp/raftlock-loss-${process.pid}.sock`;
  const unlocks: string[] = [];
  // The connection breaks before the agent answers the first unlock.
  const agent = net.createServer((peer) =>
    createInterface({ input: peer.on('error', () => {}) }).on('line', (line) => {
      const { op, id, lost, cause } = JSON.parse(line);
      const say = (message: object) => peer.write(`${JSON.stringify(message)}\n`);
      if (op === 'hello') {
        say({ op: 'welcome', protocol: 4 });
        say({ op: 'valid', until: HOUR });
      }
      if (op === 'lock') say({ op: 'held', id, token: id });
      if (op === 'unlock' && unlocks.push(`${lost} ${cause}`) === 1) peer.end();
      if (op === 'close') say({ op: 'bye', reason: 'OK' });
    }),
  );
  t.after(() => agent.close());
  agent.listen(socket);
  await using client = new Client({ socket, ttlMs: HOUR });
  (await client.lock('a')).extend(1);
  await until(() => unlocks.length === 2);
  (await client.lock('b')).extend(1);
  await until(() => unlocks.length === 3);
  assert.deepEqual(unlocks, ['true maximum_time', 'undefined undefined', 'true maximum_time']);
});

test('an agent that is back, and has not answered yet, is not called missing', async (t) => {
  const socket = `/tmp/raftlock-back-${process.pid}.sock`;
  const agent = net.createServer((peer) => peer.on('error', () => {}).resume());
  t.after(() => agent.close());
  await using client = new Client({ socket });
  const calls = [client.lock('a', { timeoutMs: 3000 }), client.get('a', { timeoutMs: 3000 })];
  await assert.rejects(client.get('a', { timeoutMs: 100 }), /cannot reach the agent/);
  agent.listen(socket);
  await Promise.all(calls.map((call) => assert.rejects(call, /ms: the agent has not answered$/)));
});

test('an old socket file is explained', async (t) => {
  const socket = `/tmp/raftlock-old-${process.pid}.sock`;
  const agent = net.createServer().listen(`${socket}.new`);
  await once(agent, 'listening');
  linkSync(`${socket}.new`, socket); // like a mount, the link keeps the file
  t.after(() => rmSync(socket));
  await once(agent.close(), 'close');
  await using client = new Client({ socket });
  const calls = [client.lock('a', { timeoutMs: 1000 }), client.get('a', { timeoutMs: 1000 })];
  await Promise.all(calls.map((call) => assert.rejects(call, /ECONNREFUSED; .* a container that mounts it/)));
});

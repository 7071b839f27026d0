// The worker for tests/leaks, whose doc.go has the protocol. It needs --expose-gc.
import assert from 'node:assert/strict';
import { createHook } from 'node:async_hooks';
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { dirname } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { getHeapSpaceStatistics } from 'node:v8';
import { Client, type Lock } from 'raftlock';

const MOMENT_MS = 50;
const HOUR_MS = 3_600_000;

// Like an application's signal for its shutdown, this one keeps every listener that is not removed.
const { signal } = new AbortController();
const patient = { signal, timeoutMs: HOUR_MS, holdAtMostMs: HOUR_MS };
const clients = new Map<string, Client>();
const held = new Map<string, Lock>();
let settings: { socket: string; ttlMs: number };
let client: Client;

async function aborted(event: AbortSignal): Promise<void> {
  if (!event.aborted) await once(event, 'abort');
}

async function unlockAfter(name: string, event: 'revoked' | 'signal'): Promise<void> {
  const lock = held.get(name);
  assert(lock, `${name} is not held`);
  held.delete(name);
  await aborted(lock[event]);
  await lock.unlock();
}

const ways: Record<string, (name: string) => Promise<unknown>> = {
  granted: async (name) => (await client.lock(name, patient)).unlock(),
  refused: async (name) => assert.equal(await client.tryLock(name, patient), null),
  timeout: (name) => assert.rejects(client.lock(name, { signal, timeoutMs: MOMENT_MS }), { reason: 'TIMEOUT' }),
  cancelled(name) {
    const stop = new AbortController();
    setTimeout(() => stop.abort(), MOMENT_MS);
    return assert.rejects(client.lock(name, { ...patient, signal: stop.signal }), { name: 'AbortError' });
  },
  hold: async (name) => held.set(name, await client.lock(name, patient)),
  async release(name) {
    await held.get(name)?.unlock();
    assert(held.delete(name));
  },
  queue: async (name) => (await client.lock(dirname(name), patient)).unlock(),
  share: async (name) => held.set(name, await client.lock(dirname(name), { ...patient, shared: true })),
  revoked: (name) => unlockAfter(name, 'revoked'),
  lost: (name) => assert.rejects(unlockAfter(name, 'signal'), { reason: 'LOST' }),
  overdue(name) {
    const stop = new AbortController();
    const leading = client.lead(name, { signal: stop.signal, holdAtMostMs: MOMENT_MS }, async (lock) => {
      await aborted(lock.signal);
      stop.abort();
    });
    return assert.rejects(leading, { name: 'AbortError' });
  },
  failing(name) {
    const leading = client.lead(name, { signal }, () => Promise.reject(new Error('broken step')));
    return assert.rejects(leading, /broken step/);
  },
  elect: async (name) => void client.lead(name, { signal }, async () => {}), // a rejection ends the process
  async closed(name) {
    const own = new Client(settings);
    const lock = await own.lock(name, patient).catch((error) => own.close().then(() => Promise.reject(error)));
    await Promise.all([own.close(), assert.rejects(lock.unlock(), { reason: 'LOST' })]);
  },
  read: async (name) => assert.equal(await client.get(name), null),
  withLock: (name) => client.withLock(name, patient, (lock) => sleep(1, undefined, { signal: lock.signal })),
  async tryWithLock(name) {
    assert(await client.tryWithLock(name, { ...patient, holdAtLeastMs: MOMENT_MS }, async (lock) => lock.token));
  },
};

// Node.js lists only the timers that keep a process alive. This counts all that are not yet collected.
let timers = 0;
const collected = new FinalizationRegistry(() => timers--);
createHook({
  init(_id, type, _trigger, resource) {
    if (type !== 'Timeout') return;
    timers++;
    collected.register(resource, undefined);
  },
}).enable();

async function measure(): Promise<Record<string, number>> {
  assert(global.gc, 'run this with --expose-gc');
  for (let i = 0; i < 3; i++) {
    await sleep(MOMENT_MS); // finalizers run in between, and free more
    global.gc();
  }
  const data = getHeapSpaceStatistics().filter((space) => !space.space_name.startsWith('code'));
  const heap = data.reduce((sum, space) => sum + space.space_used_size, process.memoryUsage().arrayBuffers);
  return { heap, timers, threads: readdirSync('/proc/self/task').length };
}

async function repeat(command: string, prefix: string, lanes: number, each: number): Promise<void> {
  const way = ways[command];
  assert(way, `there is no way ${command}`);
  const running = Array.from({ length: lanes }, async (_, lane) => {
    for (let i = 0; i < each; i++) await way(prefix + (lane * each + i));
  });
  await Promise.allSettled(running);
  await Promise.all(running);
}

async function run(line: string): Promise<string> {
  const [command = '', text = '', first, second] = line.split(' ');
  if (command === 'measure') return `ok ${JSON.stringify(await measure())}`;
  if (command === 'use') {
    settings = { socket: text, ttlMs: Number(first) };
    client = clients.get(line) ?? new Client(settings);
    clients.set(line, client);
  } else {
    await repeat(command, text, Number(first), Number(second));
  }
  return 'ok';
}

async function main(): Promise<void> {
  for await (const line of createInterface({ input: process.stdin })) {
    console.log(await run(line).catch((error) => `failed ${JSON.stringify(String(error))}`));
  }
  process.exit(); // the elections never end
}

void main();

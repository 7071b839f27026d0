// Work that returns before it has run.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { createReadStream } from 'node:fs';
import { Socket } from 'node:net';
import { Duplex, PassThrough, Readable } from 'node:stream';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Client, type Lock } from 'raftlock';
import { aborted, HOUR, PATIENT, warningsOf } from './support.js';

const declined = new Error('card declined');
const isDeclined = (error: unknown) => error === declined;
const untouched = () => assert.fail('the client has touched the result');
// These have the shapes of RxJS 7 and Redux 5.
const store = { subscribe: untouched, '@@observable': untouched };
const observable = { ...store, forEach: untouched };
const subject = { ...observable, next: untouched };

function* numbers() {
  yield 1;
}

async function* asyncNumbers() {
  yield 1;
}

test('a result that has yet to run is refused, and its lock released', async () => {
  await using client = new Client();
  const [generator, asyncGenerator] = [numbers(), asyncNumbers()];
  const stream = 'a stream over an iterator or a read function';
  const refused: [string, unknown][] = [
    ['a generator', generator],
    ['a generator', asyncGenerator],
    ['a generator', { next: untouched, throw: untouched, return: untouched }],
    ['an async iterator', { next: untouched, [Symbol.asyncIterator]: untouched }],
    ['a lazy iterator', { next: untouched, [Symbol.toStringTag]: 'Iterator Helper' }],
    ['a generator', { [Symbol.asyncIterator]: asyncNumbers }],
    [stream, Readable.from(generator)],
    [stream, [Readable.from(asyncGenerator, { objectMode: false })]],
    [stream, Duplex.from(asyncNumbers())],
    [stream, new PassThrough().map(untouched)],
    [stream, new Readable({ read: untouched })],
    ['an Observable', observable],
    ['an Observable', { ...subject, source: subject, operator: untouched }],
    ['an Observable', [1, [observable]]],
  ];
  for (const [what, result] of refused) {
    const error = { name: 'TypeError', message: new RegExp(`^lock "lazy": the work has returned ${what}, which`) };
    await assert.rejects(
      client.withLock('lazy', async () => result),
      error,
    );
    await assert.rejects(
      client.tryWithLock('lazy', PATIENT, () => result),
      error,
    );
    assert.equal((await client.withLock('lazy', () => ({ result }))).result, result);
  }
  assert.deepEqual([generator.next().value, (await asyncGenerator.next()).value], [1, 1]);
});

test('lead ends with an Observable, also with one that a polyfill has marked', async (t) => {
  warningsOf(t);
  const mark = Symbol('observable');
  Object.assign(Symbol, { observable: mark });
  t.after(() => Reflect.deleteProperty(Symbol, 'observable'));
  await using client = new Client();
  const work = () => ({ subscribe: untouched, forEach: untouched, [mark]: untouched });
  await assert.rejects(client.lead('lazy', work), /has returned an Observable/);
});

test('the lock is kept until all promises in an array have settled', async (t) => {
  warningsOf(t);
  await using client = new Client();
  const later = (lock: Lock) => sleep(20).then(() => lock.valid());
  let given: unknown;
  const result = await client.withLock('all', (lock) => (given = [1, later(lock), [later(lock)]] as const));
  assert.equal(result, given);
  assert.deepEqual([await result[1], await result[2][0]], [true, true]);

  const mixed = await client.withLock('all', (lock) => Object.freeze([Promise.reject(declined), later(lock)]));
  assert.deepEqual(await Promise.allSettled(mixed), [
    { status: 'rejected', reason: declined },
    { status: 'fulfilled', value: true },
  ]);
});

test('promises are also awaited in a Set, in a Map, and in what a promise resolves to', async (t) => {
  warningsOf(t);
  await using client = new Client();
  const shapes = [
    (promise: Promise<unknown>) => new Set([promise]),
    (promise: Promise<unknown>) => new Map([['key', promise]]),
    (promise: Promise<unknown>) => [Promise.resolve([promise])],
  ];
  const unpack = async (it: unknown): Promise<unknown> =>
    typeof it === 'object' ? unpack(await [...(it as Set<unknown>).values()][0]) : it;
  for (const shape of shapes) {
    let given: unknown;
    const result = await client.withLock('shapes', (lock) => (given = shape(sleep(20).then(() => lock.valid()))));
    assert.equal(result, given);
    assert.equal(await unpack(result), true);
    const failed = await client.withLock('shapes', () => shape(sleep(1).then(() => Promise.reject(declined))));
    assert.equal(failed.constructor, result.constructor);
    await assert.rejects(unpack(failed), isDeclined);
  }
  await assert.rejects(
    client.withLock('shapes', () => [Promise.resolve(numbers())]),
    /has returned a generator/,
  );
});

test('a query builder in an array runs once, under the lock', async () => {
  await using client = new Client();
  const runs: boolean[] = [];
  // biome-ignore lint/suspicious/noThenProperty: this is what a query builder has
  const query = (lock: Lock) => ({ then: (resolve: (count: number) => void) => resolve(runs.push(lock.valid())) });
  assert.deepEqual(await Promise.all(await client.withLock('query', (lock) => [query(lock)])), [1]);
  assert.deepEqual(runs, [true]);
});

test('a rejection in an array is not hidden', async (t) => {
  const warnings = warningsOf(t);
  await using client = new Client();
  await assert.rejects(
    client.lead('rejects', () => [Promise.reject(declined)]),
    isDeclined,
  );
  const loses = (lock: Lock) => [
    sleep(HOUR, 0, { signal: lock.signal }),
    aborted(lock.signal).then(() => assert.fail(declined)),
  ];
  await assert.rejects(client.withLock('rejects', { holdAtMostMs: 500 }, loses), { reason: 'LOST' });
  assert.match(`${warnings}`, /the work has returned a rejected promise: Error: card declined\. .*Promise\.all\(/);
  await assert.rejects(
    client.withLock('rejects', () => [Promise.reject(declined), observable]),
    { cause: declined },
  );
});

test('a rejection that the application has handled does not end the process', () => {
  const program = `const failed = Promise.reject(new Error('handled'));
    failed.catch(() => {});
    const cache = new Map([['old', failed]]), client = new (require('raftlock').Client)();
    client.withLock('rejects', () => cache.set('new', 1)).then((result) => console.log(result === cache));
    client.withLock('rejects', () => [failed, { then: (_, reject) => reject(new Error('query')) }]);`;
  const { status, stdout, stderr } = spawnSync(process.execPath, ['-e', program], {
    encoding: 'utf8',
    timeout: 60_000,
  });
  assert.deepEqual([status, stdout], [0, 'true\n'], stderr);
  assert.match(stderr, /lock "rejects" with token \d+: the work has returned a rejected promise: Error: handled/);
});

test('work can return a cache of the calls that wait for its lock', { timeout: 60_000 }, async () => {
  await using client = new Client();
  type Work = () => Promise<unknown>;
  const loads: ((key: string, work: Work) => Promise<unknown>)[] = [
    (_, work) => client.withLock('cache', work),
    (_, work) => client.withLock('cache', { permits: 2 }, work),
    (_, work) => client.withLock('cache', work).catch(untouched).finally(Date.now),
    (key, work) => client.withLock(`cache/${key}`, work),
    (key, work) => client.tryWithLock(`cache/${key}`, PATIENT, work),
    (key, work) => client.withLock('cache', () => client.withLock(`cache/${key}`, work)),
  ];
  for (const load of loads) {
    const cache = new Map<string, unknown>();
    const work = () => sleep(5).then(() => cache.set('loaded', true));
    const calls = ['tea', 'coffee', 'milk'].map((key) => cache.set(key, load(key, work)).get(key));
    for (const result of await Promise.all(calls)) assert.equal(result, cache);
  }
  const [next] = await client.withLock('cache', () => [client.lock('cache')] as const);
  await (await next).unlock();
});

test('calls work where a library has replaced Promise, as zone.js does', () => {
  const program = `const { then } = Promise.prototype;
    class Library extends Promise {
      #then = then;
      then(...handlers) {
        return this.#then(...handlers);
      }
    }
    Promise.prototype.then = function (...handlers) {
      return new Library((resolve, reject) => then.call(this, resolve, reject)).then(...handlers);
    };
    globalThis.Promise = Library;
    const client = new (require('raftlock').Client)();
    client.withLock('library', () => 1).then((n) => console.log(n, 'then')).then(() => console.log('done'));`;
  const { stdout, stderr } = spawnSync(process.execPath, ['-e', program], { encoding: 'utf8', timeout: 60_000 });
  assert.equal(stdout, '1 then\ndone\n', stderr);
});

test('calls for other locks are awaited, and so is what follows a call that has ended', async () => {
  await using client = new Client();
  const earlier = client.withLock('outer', () => {});
  await earlier;
  const shapes = [
    (step: () => unknown) => client.withLock('inner', step),
    (step: () => unknown) => client.withLock('inner', () => {}).then(step),
    (step: () => unknown) => earlier.then(step),
  ];
  for (const shape of shapes) {
    const [wasHeld] = await client.withLock('outer', (lock) => [shape(() => sleep(20).then(() => lock.valid()))]);
    assert.equal(await wasHeld, true);
  }
});

test('a long wait for promises gets a warning', () => {
  const program = `const timers = require('node:timers'), { setTimeout } = timers;
    timers.setTimeout = (call, ms, ...rest) => setTimeout(call, ms === 10_000 ? 1 : ms, ...rest);
    new (require('raftlock').Client)().withLock('slow', () => [require('node:events').once(process, 'warning')]);`;
  const { status, stderr } = spawnSync(process.execPath, ['-e', program], { encoding: 'utf8', timeout: 60_000 });
  assert.equal(status, 0, stderr);
  assert.match(stderr, /lock "slow": the work has returned promises that are still pending after 10 s/);
});

test('other results pass in silence, and none of their code runs', async (t) => {
  const warnings = warningsOf(t);
  await using client = new Client();
  const trap = t.mock.fn(untouched);
  const strict = (has: () => boolean) => new Proxy({}, { get: (_, key) => (key === 'then' ? undefined : trap()), has });
  const getters = Object.defineProperties({}, { subscribe: { get: trap }, next: { get: trap } });
  const circle: unknown[] = [];
  circle.push(circle);
  const arrays = [[], [1], circle, new Array(2 ** 32 - 1), [strict(trap)]];
  const hot = [store, subject, { ...observable, source: subject }];
  const body = () => new Response('text').body as ReadableStream;
  const ours = [createReadStream(process.execPath), new Socket(), Object.assign(new PassThrough(), { next: trap })];
  t.after(() => ours.map((stream) => stream.destroy()));
  const read = Readable.from(numbers());
  await read.toArray();
  const fed = [
    new Readable({ read() {} }),
    new Readable({
      read() {
        // Events push the data.
      },
    }),
    Object.assign(new Readable({ read: untouched }), { unref: untouched }), // as a child's output in Bun
  ];
  const streams = [...ours, body(), Readable.fromWeb(body()), Readable.from(Buffer.from('text')), ...fed, read];
  const others = [strict(trap), Object.create(strict(untouched)), getters, Object.create(null), new Map().keys()];
  for (const result of [undefined, null, 1, 'text', ...arrays, ...hot, ...streams, ...others]) {
    assert.ok((await client.withLock('eager', () => result)) === result);
  }
  assert.equal(trap.mock.callCount(), 0);
  assert.deepEqual(warnings, []);
});

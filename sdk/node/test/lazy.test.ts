// Work that returns before it has run.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { Readable } from 'node:stream';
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
  const refused: [string, unknown][] = [
    ['a generator', generator],
    ['a generator', asyncGenerator],
    ['a generator', { next: untouched, throw: untouched, return: untouched }],
    ['an async iterator', { next: untouched, [Symbol.asyncIterator]: untouched }],
    ['a lazy iterator', { next: untouched, [Symbol.toStringTag]: 'Iterator Helper' }],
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

test('the lock is kept until all promises in an array have settled', async () => {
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

test('promises are also awaited in a Set, in a Map, and in what a promise resolves to', async () => {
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
  warningsOf(t);
  await using client = new Client();
  await assert.rejects(
    client.lead('rejects', () => [Promise.reject(declined)]),
    isDeclined,
  );
  const loses = (lock: Lock) => [
    sleep(HOUR, 0, { signal: lock.signal }),
    aborted(lock.signal).then(() => assert.fail(declined)),
  ];
  await assert.rejects(client.withLock('rejects', { holdAtMostMs: 500 }, loses), isDeclined);
  await assert.rejects(
    client.withLock('rejects', () => [Promise.reject(declined), observable]),
    { cause: declined },
  );

  const program = `new (require('raftlock').Client)().withLock('rejects', () => [Promise.reject(new Error('ignored'))])`;
  const { status, stderr } = spawnSync(process.execPath, ['-e', program], { encoding: 'utf8', timeout: 60_000 });
  assert.equal(status, 1);
  assert.match(stderr, /^Error: ignored/m);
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
  const streams = [Readable.from([1]), Object.assign(Readable.from([1]), { next: trap })];
  const others = [strict(trap), Object.create(strict(untouched)), getters, Object.create(null), new Map().keys()];
  for (const result of [undefined, null, 1, 'text', ...arrays, ...hot, ...streams, ...others]) {
    assert.ok((await client.withLock('eager', () => result)) === result);
  }
  assert.equal(trap.mock.callCount(), 0);
  assert.deepEqual(warnings, []);
});

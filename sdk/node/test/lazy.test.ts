// Work that returns before it has run.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Client } from 'raftlock';
import { PATIENT, warningsOf } from './support.js';

const untouched = () => assert.fail('the client has touched the result');
const observable = () => ({ subscribe: untouched, '@@observable': untouched });

function* numbers() {
  yield 1;
}

async function* asyncNumbers() {
  yield 1;
}

test('each client warns once of a lazy result, and returns it', async (t) => {
  const warnings = warningsOf(t);
  const [generator, asyncGenerator] = [numbers(), asyncNumbers()];
  const compiledAsyncGenerator = { next: untouched, [Symbol.asyncIterator]: untouched };
  for (const result of [generator, asyncGenerator, compiledAsyncGenerator, observable()]) {
    await using client = new Client();
    assert.equal(await client.withLock('lazy', async () => result), result);
    assert.equal(await client.tryWithLock('other', PATIENT, () => result), result);
    await client.close();
    const what = 'subscribe' in result ? 'an Observable' : 'a generator';
    assert.equal(warnings.length, 1, `${warnings}`);
    assert.match(`${warnings.pop()}`, new RegExp(`^lock "lazy": the work has returned ${what}; if it does the work`));
  }
  assert.deepEqual([generator.next().value, (await asyncGenerator.next()).value], [1, 1]);
});

test('an array of promises gets the warning too', async (t) => {
  const warnings = warningsOf(t);
  await using client = new Client();
  const promises = await client.withLock('lazy', () => [1, 2].map(async (n) => n));
  assert.match(`${warnings}`, /an array of promises; if it does the work/);
  assert.deepEqual(await Promise.all(promises), [1, 2]);
});

test('lead warns of an Observable, also of one that a polyfill has marked', async (t) => {
  const warnings = warningsOf(t);
  const mark = Symbol('observable');
  Object.assign(Symbol, { observable: mark });
  t.after(() => Reflect.deleteProperty(Symbol, 'observable'));
  await using client = new Client();
  const stop = new AbortController();
  const work = () => {
    stop.abort();
    return { subscribe: untouched, [mark]: untouched };
  };
  await assert.rejects(client.lead('lazy', { signal: stop.signal }, work), { name: 'AbortError' });
  assert.match(`${warnings}`, /an Observable; if it does the work/);
});

test('other results pass in silence, and none of their code runs', async (t) => {
  const warnings = warningsOf(t);
  await using client = new Client();
  const trap = t.mock.fn(untouched);
  const strict = (has: () => boolean) => new Proxy({}, { get: (_, key) => (key === 'then' ? undefined : trap()), has });
  const getters = Object.defineProperties({}, { subscribe: { get: trap }, next: { get: trap } });
  const arrays = [[], Object.defineProperty([], 0, { get: trap }), [strict(trap)]];
  const others = [...arrays, strict(trap), Object.create(strict(untouched)), getters, Object.create(null)];
  for (const result of [undefined, null, 1, 'text', [1], new Map().keys(), ...others]) {
    assert.ok((await client.withLock('eager', () => result)) === result);
  }
  assert.equal(trap.mock.callCount(), 0);
  assert.deepEqual(warnings, []);
});

// Two copies of the package in one process, as a bundler makes them.
import assert from 'node:assert/strict';
import { dirname } from 'node:path';
import { test } from 'node:test';
import { Client, RaftLockError } from 'raftlock';
import { warningsOf } from './support.js';

const dist = dirname(require.resolve('raftlock'));
for (const file of Object.keys(require.cache)) if (file.startsWith(dist)) delete require.cache[file];
const copy: typeof import('raftlock') = require('raftlock');

test('instanceof knows the errors of another copy', async () => {
  assert.notEqual(copy.RaftLockError, RaftLockError);
  const client = new copy.Client();
  await client.close();
  const error: unknown = await client.lock('copies').catch((error) => error);
  assert.ok(error instanceof RaftLockError);
  assert.equal(error.reason, 'CLOSED'); // this compiles only if instanceof narrows the type
});

test('instanceof knows an error of a later version by its mark', () => {
  const prototype = { [Symbol.for('raftlock.RaftLockError')]: true };
  assert.ok(Object.create(prototype) instanceof RaftLockError);
});

test('instanceof still tells subclasses and other values apart', () => {
  class Busy extends RaftLockError {}
  class Gone extends copy.RaftLockError {}
  const classes = [RaftLockError, copy.RaftLockError, Busy, Gone, Error];
  const matches = (value: unknown) => classes.map((type) => value instanceof type);
  assert.deepEqual(matches(new RaftLockError('LOST', '')), [true, true, false, false, true]);
  assert.deepEqual(matches(new Busy('HELD', '')), [true, true, true, false, true]);
  assert.deepEqual(matches(new Gone('LOST', '')), [true, true, false, true, true]);

  const lookalike = Object.assign(new Error(), { name: 'RaftLockError', reason: 'LOST' });
  const strict = new Proxy({}, { get: () => assert.fail('get'), has: () => assert.fail('has') });
  const others = [null, undefined, 0, 'LOST', Symbol(), Object.create(null), lookalike, strict];
  for (const [i, value] of [...others, RaftLockError.prototype].entries()) {
    assert.equal(value instanceof RaftLockError, false, `value ${i}`);
  }
});

test("a leader's work may end with another copy's LOST once its term is over", async (t) => {
  const warnings = warningsOf(t);
  const client = new Client();
  const leading = client.lead('copies', async () => {
    await client.close();
    throw new copy.RaftLockError('LOST', 'an inner lock is lost too');
  });
  await assert.rejects(leading, { reason: 'CLOSED' });
  assert.deepEqual(warnings, []);
});

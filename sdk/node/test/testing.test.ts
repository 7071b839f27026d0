// The helper itself. example.test.mjs has its ordinary use.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import { test } from 'node:test';
import { startAgent } from 'raftlock/testing';
import { aborted, HOUR, PATIENT, until, warningsOf } from './support.js';

test('a leader leads again after each fault', async (t) => {
  warningsOf(t);
  await using agent = await startAgent();
  const stop = new AbortController();
  const causes: string[] = [];
  const leading = agent.client({ ttlMs: 6000 }).lead('leader', { signal: stop.signal }, async (lock) => {
    const term = causes.length + 1;
    if (term === 1) await agent.lose(lock);
    if (term === 2) await agent.expire();
    if (term === 3) await agent.disconnect();
    if (term === 4) stop.abort(new Error('enough'));
    causes.push(await aborted(lock.signal));
    await agent.reconnect();
  });
  await assert.rejects(leading, /enough/);
  assert.match(causes.join('\n'), /^.*revoked it\n.*the session ended.*\n.*not renewed.*NO_QUORUM\nenough$/);
});

test('a minimum time can last a year', async () => {
  await using agent = await startAgent();
  const [client, year] = [agent.client(), 366 * 24 * HOUR];
  await client.withLock('yearly', { holdAtLeastMs: year }, () => {});
  assert.ok(Number((await client.get('yearly', PATIENT))?.keptMs) > year - HOUR);
  await assert.rejects(client.lock('longer', { holdAtLeastMs: year + 1 }), { reason: 'INVALID' });
});

test('close closes the clients, leaves nothing behind, and can be repeated', async (t) => {
  const warnings = warningsOf(t);
  const agent = await startAgent();
  const lock = await agent.client().lock('a');
  await agent.disconnect();
  await Promise.all([agent.close(), agent.close()]);
  await agent.close();
  assert.deepEqual(
    [lock.valid(), fs.existsSync(agent.socket), fs.existsSync(agent.adminSocket)],
    [false, false, false],
  );
  assert.deepEqual(
    warnings.filter((warning) => warning.startsWith('close')),
    [],
  );
  await assert.rejects(agent.reset(), /has exited/);
});

test('lose of a handle that has ended never touches the next hold', async (t) => {
  warningsOf(t);
  await using agent = await startAgent();
  const client = agent.client({ ttlMs: HOUR });
  const unlocked = await client.withLock('a', (lock) => lock);
  const lost = await client.lock('a');
  await agent.lose(lost);
  const next = await client.lock('a');
  await agent.lose(lost);
  await assert.rejects(agent.lose(unlocked), /cannot lose Lock\("a".*not held/);
  await assert.rejects(agent.lose(7 as never), /lose takes a lock/);
  const named = await agent.client().lock('named');
  await agent.lose('named');
  await aborted(named.signal);
  await assert.rejects(startAgent('--no-such-flag'), /no-such-flag/);
  assert.equal((await client.get('a', PATIENT))?.token, next.token);
});

test('an agent that nobody closes ends with its process', async () => {
  const script = `require('raftlock/testing').startAgent().then((agent) => console.log(agent.socket))`;
  const socket = execFileSync(process.execPath, ['-e', script], { encoding: 'utf8' }).trim();
  assert.match(socket, /\.sock$/);
  await until(() => !fs.existsSync(socket));
});

test('a program that does not start is explained', async (t) => {
  const env = process.env;
  t.after(() => {
    process.env = env;
  });
  process.env = { ...env, RAFTLOCK_SIDECAR: '/nonexistent' };
  await assert.rejects(startAgent(), /ENOENT. Install the package raftlock-bin, or set RAFTLOCK_SIDECAR/);
  process.env.RAFTLOCK_SIDECAR = 'false';
  await assert.rejects(startAgent(), /false --test has exited \(1\)/);
});

test('close waits neither for handles nor for work', { timeout: 60_000 }, async () => {
  const own = await startAgent();
  const client = own.client({ graceMs: 3_600_000 });
  const lock = await client.lock('bare');
  const [began, mayReturn] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const call = client.withLock('work', () => {
    began.resolve();
    return mayReturn.promise;
  });
  await began.promise;
  await own.close();
  assert.equal(lock.valid(), false);
  mayReturn.resolve();
  await assert.rejects(call, { reason: 'LOST' });
});

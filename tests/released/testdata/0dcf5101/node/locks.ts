// A program for the previous release's client: it must compile and pass with today's.
// It takes locks of each kind, and needs a running agent that the variables name.
import assert from 'node:assert/strict';
import { Client, type ClientOptions, type Lock, type LockOptions, RaftLockError } from 'raftlock';

const settings: ClientOptions = { socket: `unix:${process.env.RAFTLOCK_SOCKET}`, ttlMs: 60_000 };
const [ours, theirs] = [new Client(), new Client(settings)];
await ours.connect(60_000);
await theirs.connect();

const options: LockOptions = {
  signal: new AbortController().signal,
  timeoutMs: 60_000,
  priority: 1,
  metadata: { job: 'report' },
  traceparent: '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01',
  tracestate: 'a=b',
};
const first: Lock = await ours.lock('node3/a', options);
const token: number = first.token;
const signals: AbortSignal[] = [first.signal, first.revoked, first.asked];
assert.equal(first.valid(), true);
assert.ok(signals.every((signal) => !signal.aborted));
const taken: Lock | null = await theirs.tryLock('node3/a');
assert.equal(taken, null);
await assert.rejects(theirs.lock('node3/a', { timeoutMs: 50 }), { name: 'RaftLockError', reason: 'TIMEOUT' });
const why = new Error('no longer wanted');
await assert.rejects(theirs.lock('node3/a', { signal: AbortSignal.abort(why) }), (error) => error === why);
await assert.rejects(theirs.lock(''), TypeError);

await first.unlock();
await first.unlock();
assert.equal(first.valid(), false);
assert.ok(first.signal.aborted);
assert.throws(() => first.token, RaftLockError);
{
  await using next = await theirs.lock('node3/a');
  assert.ok(next.token > token);
}

const readers = [await ours.lock('node3/read', { shared: true }), await theirs.lock('node3/read', { shared: true })];
assert.equal(readers[0]?.token, readers[1]?.token);
assert.equal((await ours.lock('node3/permits', { permits: 2 })).permit, 0);
assert.equal((await theirs.lock('node3/permits', { permits: 2 })).permit, 1);
await (await ours.lock('node3/job', { holdAtLeastMs: 3_600_000 })).unlock();
assert.equal(await theirs.tryLock('node3/job', { timeoutMs: 60_000 }), null);

const reason: string = new RaftLockError('LOST', 'a test of the application makes one').reason;
assert.equal(reason, 'LOST');
await ours.close();
await assert.rejects(ours.lock('node3/a'), { reason: 'CLOSED' });
await theirs[Symbol.asyncDispose]();
console.log('passed');

// The waiter for Node.js: see ../doc.go.
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { Client } from '../../../sdk/node/dist/index.js';

const clients = {};
const ttlMs = Number(process.argv[2]);
const newClient = () => new Client({ ttlMs });
const outerLocks = [];
let letReturn;
const returning = new Promise((resolve) => (letReturn = resolve));

async function call(name, timeoutMs) {
  const client = (clients[name] ??= newClient());
  const [, outer] = name.split('-in-');
  if (outer) outerLocks.push(await (outer === 'other' ? newClient() : client).lock(`outer/${name}`));
  const work = () => {
    console.log('start', name);
    return returning;
  };
  if (name === 'lead' || name === 'lead-loop') {
    const stop = new AbortController();
    let mustLose = name === 'lead-loop';
    const lead = (term) => {
      if (!mustLose) return work().then(() => stop.abort());
      mustLose = false;
      console.log('start', name);
      return once(term.signal, 'abort');
    };
    await client.lead(name, { signal: stop.signal }, lead).catch((error) => {
      if (!stop.signal.aborted) throw error;
    });
    if (!stop.signal.aborted) throw new Error('the election ended by itself');
    return;
  }
  const terms = { shared: { shared: true }, permit: { permits: 2 } }[name];
  const options = { timeoutMs, priority: outer ? 0 : 3, metadata: { command: name }, ...terms };
  if (name === 'withLock') return await client.withLock(name, options, work);
  if (name === 'periodic') return await client.tryWithLock(name, { timeoutMs, holdAtLeastMs: ttlMs }, work);
  // A try has a default limit, which a busy host could miss.
  const lock = await (name === 'tryLock' ? client.tryLock(name, { timeoutMs: 3_600_000 }) : client.lock(name, options));
  await work();
  await lock.unlock();
}

for await (const line of createInterface({ input: process.stdin })) {
  const [name, limit] = line.split(' ');
  if (name === 'return') letReturn();
  else
    call(name, Number(limit) || undefined).then(
      () => console.log('ended', name, 'ok'),
      (error) => {
        const timedOut = error.reason === 'TIMEOUT';
        if (timedOut) console.log('timeout', name, error.queued ? 'queued' : 'unanswered', error.message);
        console.log('checks', name, ...['busy', 'unavailable', 'lost', 'drained'].filter((check) => error[check]));
        console.log('ended', name, timedOut ? 'timeout' : `${error}`);
      },
    );
}
process.exit();

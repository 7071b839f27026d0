// The waiter for Node.js: see ../doc.go.
import { createInterface } from 'node:readline';
import { Client } from '../../../sdk/node/dist/index.js';

const clients = {};
const newClient = () => new Client({ ttlMs: Number(process.argv[2]) });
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
  if (name === 'lead') {
    const stop = new AbortController();
    return await client
      .lead(name, { signal: stop.signal }, () => work().then(() => stop.abort()))
      .catch((error) => {
        if (!stop.signal.aborted) throw error;
      });
  }
  if (name === 'withLock') return await client.withLock(name, { timeoutMs }, work);
  const options = { timeoutMs, ...{ shared: { shared: true }, permit: { permits: 2 } }[name] };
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
      (error) => console.log('ended', name, error.reason === 'TIMEOUT' ? 'timeout' : `${error}`),
    );
}
process.exit();

// The worker for Node.js: see ../doc.go.
import { createInterface } from 'node:readline';
import { Client } from '../../../sdk/node/dist/index.js';

const [kind, name, ...times] = process.argv.slice(2);
const [ttlMs, graceMs, holdAtMostMs] = times.map((ms) => Number(ms) || undefined);
const client = new Client({ ttlMs, graceMs });
const stop = new AbortController();
const queue = [];
const others = [];
let wake = () => {};
let handle;

async function call(line) {
  const [command, argument] = line.split(' ');
  const calls = {
    stop: () => stop.abort(),
    release: () => handle.unlock(),
    close: () => client.close(),
    extend: () => handle.extend(Number(argument)),
    take: async () => others.push(await client.lock(argument)),
  };
  try {
    await calls[command]();
    console.log('done', command);
  } catch (error) {
    console.log(`error ${error}`);
  }
}

async function work(lock) {
  handle = lock;
  console.log(`start ${lock.token}`);
  const told = () => console.log('told');
  lock.signal.addEventListener('abort', told);
  try {
    for (;;) {
      if (queue.length === 0) await new Promise((resolve) => (wake = resolve));
      const line = queue.shift();
      if (line === 'return') return;
      if (line === 'fail') throw new Error('broken step');
      if (line === 'check') console.log('handle', lock.valid() ? 'valid' : 'invalid');
      else await call(line);
    }
  } finally {
    lock.signal.removeEventListener('abort', told);
    console.log('end');
  }
}

const unmanaged = {
  async lock() {
    const lock = await client.lock(name);
    await work(lock).finally(() => lock.unlock());
  },
  async using() {
    await using lock = await client.lock(name);
    await work(lock);
  },
};
const ended = (outcome) => console.log(`ended ${outcome}`);
(unmanaged[kind]?.() ?? client[kind](name, { holdAtMostMs, signal: stop.signal }, work)).then(ended, ended);
for await (const line of createInterface({ input: process.stdin })) {
  if (line.startsWith('work ')) wake(queue.push(line.slice('work '.length)));
  else void call(line);
}
process.exit();

// The Node.js program of tests/bench/speed. clients.go says what it does.
import { createInterface } from 'node:readline';
import { Client } from '../../../../sdk/node/dist/index.js';

const client = new Client();
const other = new Client();
globalThis.held = [];
for (let i = 0; i < Number(process.argv[2]); i++) globalThis.held.push(await client.lock(`held/${i}`));

async function lock(by, times) {
  for (let i = 0; i < times; i++) await by.withLock('node', async () => {});
}

async function lead() {
  for (let i = 0; i < 20; i++) {
    const end = new AbortController();
    await client
      .lead('election', { signal: end.signal }, async () => end.abort())
      .catch((error) => {
        if (error !== end.signal.reason) throw error;
      });
  }
}

const work = { lock: () => lock(client, 20), wait: () => Promise.all([lock(client, 10), lock(other, 10)]), lead };
for await (const line of createInterface({ input: process.stdin })) {
  await work[line]();
  console.log();
}

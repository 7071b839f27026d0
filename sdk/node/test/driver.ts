// The driver for tests/conformance.
import { createInterface } from 'node:readline';
import { Client, type Lock } from 'raftlock';

let client = new Client();
const locks = new Map<string, Lock>();

async function run([command, name = '', ...numbers]: string[]): Promise<string> {
  const [first, second] = numbers.map(Number);
  switch (command) {
    case 'open':
      client = new Client({ socket: name, ttlMs: first });
      await client.connect(600_000);
      return 'ok';
    case 'lock': {
      const lock = await client.lock(name, { timeoutMs: first, holdAtLeastMs: second });
      locks.set(name, lock);
      return `held ${lock.token}`;
    }
    case 'check':
      return locks.get(name)?.valid() ? 'valid' : 'lost';
    case 'unlock':
      await locks.get(name)?.unlock().catch(console.error);
      return 'ok';
    case 'close':
      await client.close();
      return 'ok';
    default:
      return 'unsupported';
  }
}

for await (const line of createInterface({ input: process.stdin })) {
  console.log(await run(line.split(' ')).catch((error) => `failed ${error}`));
}

// The driver for tests/conformance.
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { createInterface } from 'node:readline';
import { Client, type Lock } from 'raftlock';

let client = new Client();
const locks = new Map<string, Lock>();
let freePool = (): void => {};

// Blocks the thread pool with reads of an empty pipe, and returns a function that ends them.
function fillPool(): () => void {
  const reads = Number(process.env.UV_THREADPOOL_SIZE ?? 64);
  const dir = fs.mkdtempSync(`${tmpdir()}/raftlock-`);
  execFileSync('mkfifo', [`${dir}/pipe`]);
  const pipe = fs.openSync(`${dir}/pipe`, 'r+');
  fs.rmSync(dir, { recursive: true });
  for (let i = 0; i < reads; i++) fs.read(pipe, Buffer.alloc(1), 0, 1, null, () => {});
  return () => fs.writeSync(pipe, Buffer.alloc(reads));
}

function held(lock: Lock | null): string {
  if (!lock) return 'taken';
  locks.set(lock.name, lock);
  return `held ${lock.token}`;
}

async function run([command, name = '', ...numbers]: string[]): Promise<string> {
  const [first, second] = numbers.map(Number);
  switch (command) {
    case 'open':
      client = new Client({ socket: name, ttlMs: first, graceMs: 0 });
      await client.connect(600_000);
      return 'ok';
    case 'knows':
      return ['try', 'share', 'permit', 'asked', 'begin', 'busy'].includes(name) ? 'yes' : 'no';
    case 'lock':
      return held(await client.lock(name, { timeoutMs: first, holdAtLeastMs: second }));
    case 'try':
      return held(await client.tryLock(name, { timeoutMs: 600_000 }));
    case 'share':
      return held(await client.lock(name, { timeoutMs: first, shared: true }));
    case 'permit': {
      const lock = await client.lock(name, { timeoutMs: first, permits: second });
      return `${held(lock)} ${lock.permit}`;
    }
    case 'begin':
      client.lock(name, { holdAtLeastMs: first }).catch(console.error);
      return 'ok';
    case 'busy':
      freePool = fillPool();
      return 'busy';
    case 'asked':
      return locks.get(name)?.asked.aborted ? 'yes' : 'no';
    case 'pairs': // for BenchmarkCPU
      for (let n = Number(first); n > 0; n--) await (await client.lock(name, { timeoutMs: 20_000 })).unlock();
      return 'ok';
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

async function main(): Promise<void> {
  for await (const line of createInterface({ input: process.stdin })) {
    console.log(await run(line.split(' ')).catch((error) => `failed ${error}`));
  }
  freePool();
  await client.close(); // a wait from "begin" would keep the process alive
}

void main();

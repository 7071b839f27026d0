// A real agent for an application's tests: see docs/testing.md.
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { createRequire } from 'node:module';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { Client, type ClientOptions, type Lock, type RaftLockError } from './index.js';
import { check } from './options.js';
import { keepAlive, pause } from './wait.js';

const LOSE_MS = 30_000;
const LOG_BYTES = 4096;

/**
 * Starts an agent of its own, and resolves when that can grant a lock. It ends with close(), or with this process.
 * The flags are the agent's, such as '--policy-file' and a path.
 */
export function startAgent(): Promise<TestAgent>;
export function startAgent(...flags: string[]): Promise<TestAgent>;
export async function startAgent(...given: unknown[]): Promise<TestAgent> {
  const flags = given.filter((flag) => flag != null);
  for (const flag of flags) check(typeof flag === 'string', 'each argument of startAgent must be a string', flag);
  return await new TestAgent(findSidecar(), flags as string[]).ready();
}

class TestAgent implements AsyncDisposable {
  /** For RAFTLOCK_SOCKET, or for new Client({ socket }). */
  socket = '';
  adminSocket = '';
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #lines: AsyncIterator<string>;
  readonly #exited: Promise<string>;
  readonly #clients: Client[] = [];
  #closing?: Promise<void>;

  /** @internal */
  constructor(program: string, flags: string[]) {
    const child = spawn(program, ['--test', ...flags]);
    this.#child = child;
    this.#lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
    let log = '';
    child.stderr.on('data', (data) => {
      log = (log + data).slice(-LOG_BYTES);
    });
    child.stdin.on('error', () => {}); // #answer reports the exit
    this.#exited = new Promise((resolve) => {
      const advice = 'Install the package raftlock-bin, or set RAFTLOCK_SIDECAR';
      child.on('error', (error) => resolve(`cannot start the test agent: ${error.message}. ${advice}`));
      child.on('close', (status, signal) => resolve(`${program} --test has exited (${signal ?? status})\n${log}`));
    });
    for (const handle of [child, child.stdin, child.stdout, child.stderr]) (handle as Socket).unref?.();
  }

  /** @internal */
  async ready(): Promise<this> {
    ({ socket: this.socket = '', admin_socket: this.adminSocket = '' } = await this.#answer());
    return this;
  }

  /** Returns a new client of this agent. close() closes it. */
  client(options?: Omit<ClientOptions, 'socket'>): Client {
    const client = new Client({ ...options, socket: this.socket });
    this.#clients.push(client);
    return client;
  }

  /**
   * Takes a lock from its holders, and resolves when this handle knows. A handle that is lost already stays so.
   * Given only a name, it resolves a moment before the holders know.
   */
  async lose(lock: Lock | string): Promise<void> {
    if (typeof lock === 'string') return await this.#do({ do: 'lose', lock });
    check(typeof lock?.valid === 'function', 'lose takes a lock that a client has granted, or a name', lock);
    if (isLost(lock)) return;
    if (!lock.valid()) throw new Error(`cannot lose ${lock}: it is not held`);
    await this.#do({ do: 'lose', lock: lock.name });
    // In lead, the signal aborts at a revocation, which is before the loss.
    for (let waited = 0; lock.valid(); waited++) {
      if (waited === LOSE_MS) throw new Error(`${lock} was not lost: is it a lock of this agent?`);
      await pause(1);
    }
  }

  /** Makes the cluster unreachable: calls wait, and locks are lost when their TTL ends. */
  disconnect = (): Promise<void> => this.#do({ do: 'disconnect' });
  reconnect = (): Promise<void> => this.#do({ do: 'reconnect' });
  /** Ends all sessions, with their locks. */
  expire = (): Promise<void> => this.#do({ do: 'expire' });
  /** Reconnects, and frees all locks, even those with a minimum time. Call it between tests. */
  reset = (): Promise<void> => this.#do({ do: 'reset' });

  /** Closes the clients that client() has made, without waiting for their work, and stops the agent. It can be repeated. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    await this.reconnect().catch(() => {}); // or each close would wait for the cluster
    await Promise.all(this.#clients.map((client) => Client.closeNow(client)));
    this.#child.stdin.end();
    await keepAlive(this.#exited);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #do(command: { do: string; lock?: string }): Promise<void> {
    this.#child.stdin.write(`${JSON.stringify(command)}\n`);
    const { error } = await this.#answer();
    if (error) throw new Error(`the test agent refused "${command.do}": ${error}`);
  }

  async #answer(): Promise<Record<string, string>> {
    const { done, value } = await keepAlive(this.#lines.next());
    if (done) throw new Error(await keepAlive(this.#exited));
    return JSON.parse(value);
  }
}

export type { TestAgent };

function isLost(lock: Lock): boolean {
  try {
    return !lock.token;
  } catch (error) {
    return (error as RaftLockError).reason === 'LOST';
  }
}

function findSidecar(): string {
  if (process.env.RAFTLOCK_SIDECAR) return process.env.RAFTLOCK_SIDECAR;
  // The application's directory comes first, because this package may be a link to a clone.
  for (const from of [join(process.cwd(), 'package.json'), __filename]) {
    try {
      return createRequire(from)('raftlock-bin').sidecar;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'MODULE_NOT_FOUND') throw error;
    }
  }
  return 'raftlock-sidecar';
}

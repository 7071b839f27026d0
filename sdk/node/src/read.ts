// Reads through the JSON API of docs/json.md, which the agent serves on the same socket.
import http from 'node:http';
import { text } from 'node:stream/consumers';
import { CallSite, socketDenied, unreachable } from './error.js';
import type { WaitOptions } from './options.js';
import { CLOSED, NO_ANSWER } from './session.js';
import { traceContext } from './trace.js';
import { clearTimeout, onAbort, PATIENCE_MS, pause, setTimeout } from './wait.js';

/** Who holds a lock. It may have changed by the time you read it, so never use it in place of a lock. */
export interface LockInfo extends Holder {
  name: string;
  /** All holders, up to 1,000. The other fields describe the first. Empty if only a minimum time keeps the lock. */
  holders: Holder[];
  metadata: Record<string, string>;
  shared: boolean;
  revoked: boolean;
  /** How many wait for it. */
  waiters: number;
  /** If its holder is done: how much longer a minimum time keeps it taken, at most. Otherwise 0. */
  keptMs: number;
}

export interface Holder {
  /** Its user and host, or the owner that a caller without a session gave. */
  owner: string;
  token: number;
  agent?: string;
  session?: string;
  permit?: number;
  /** The first 64 bytes of "command" in its metadata, or else of its client's programName. */
  command?: string;
}

type JsonHolder = Omit<Holder, 'token'> & { version: number };
interface Answer {
  lock?: JsonHolder &
    Pick<LockInfo, 'metadata' | 'revoked' | 'waiters'> & { shared?: boolean; kept?: string; holders?: JsonHolder[] };
  error?: { reason: string; message: string };
}

const RETRY_MS = 100;
// The agent limits a user's connections, so reads queue for a few. None stays open when the queue is empty.
const connections = new http.Agent({ maxSockets: 8 });

/** Reads a lock. It waits for the agent, but does not repeat a read that was refused. */
export async function get(
  path: () => string,
  name: string,
  options: WaitOptions,
  closed: AbortSignal,
): Promise<LockInfo | null> {
  const { signal, timeoutMs = PATIENCE_MS } = options;
  const site = new CallSite(get);
  const failure = (reason: string, what: string) => site.error(reason, `lock "${name}": ${what}`);
  const over = new AbortController();
  const forget = onAbort([signal, closed], () => over.abort());
  const timer = setTimeout(() => over.abort(), timeoutMs);
  let trouble = NO_ANSWER;
  const onConnect = () => {
    trouble = NO_ANSWER;
  };
  try {
    while (!over.signal.aborted) {
      const socketPath = path();
      const body = await send(socketPath, name, over.signal, onConnect).catch(({ code }: NodeJS.ErrnoException) => {
        if (code === 'EACCES') throw failure('DENIED', socketDenied(socketPath));
        if (!over.signal.aborted) trouble = unreachable(socketPath, code);
        return pause(RETRY_MS, over.signal);
      });
      if (body === undefined) continue;
      const { lock, error } = parse(body);
      if (lock) return toInfo(name, lock);
      if (error?.reason === 'NOT_FOUND') return null;
      throw failure(
        error?.reason ?? 'UNSUPPORTED',
        error?.message ?? `the server on the socket said ${body.slice(0, 200)}`,
      );
    }
  } finally {
    clearTimeout(timer);
    forget();
  }
  if (signal?.aborted) throw signal.reason;
  throw closed.aborted ? failure('CLOSED', CLOSED) : failure('TIMEOUT', `not read in ${timeoutMs} ms: ${trouble}`);
}

function send(socketPath: string, name: string, signal: AbortSignal, onConnect: () => void): Promise<string> {
  return new Promise((resolve, reject) => {
    const request = { socketPath, path: `/locks/${encodeURIComponent(name)}`, headers: { ...traceContext() } };
    const sent = http.get({ ...request, agent: connections }, (response) => text(response).then(resolve, reject));
    // A request that still waits for a connection reports no error when it is destroyed.
    const forget = onAbort([signal], () => {
      sent.destroy();
      reject(signal.reason);
    });
    sent.on('socket', (socket) => (socket.pending ? socket.once('connect', onConnect) : onConnect()));
    sent.on('error', reject).on('close', forget);
  });
}

function parse(body: string): Answer {
  try {
    return { ...JSON.parse(body) };
  } catch {
    return {};
  }
}

function toInfo(name: string, lock: NonNullable<Answer['lock']>): LockInfo {
  const { metadata, shared = false, revoked, waiters, kept, holders = kept ? [] : [lock] } = lock;
  const keptMs = kept ? Math.ceil(Number.parseFloat(kept) * 1000) : 0;
  return { name, ...toHolder(lock), holders: holders.map(toHolder), metadata, shared, revoked, waiters, keptMs };
}

function toHolder({ owner, version, agent, session, permit, command }: JsonHolder): Holder {
  return { owner, token: version, agent, session, permit, command };
}

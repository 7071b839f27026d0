import { inspect } from 'node:util';

export interface ClientOptions {
  /** Default: RAFTLOCK_SOCKET, else /run/raftlock.sock, else /run/raftlock/raftlock.sock. */
  socket?: string;
  /** How long locks outlive a process that hangs or is cut off. Default: 10,000. */
  ttlMs?: number;
}

export interface LockOptions {
  /** Ends the wait with the signal's reason. It has no effect once the lock is held. */
  signal?: AbortSignal;
  /** Ends the wait with the reason TIMEOUT. Default: none for lock, 5,000 for tryLock. */
  timeoutMs?: number;
  /** Holds the lock together with others who say so. */
  shared?: boolean;
  /** Lets this many hold the lock at a time. */
  permits?: number;
  /** Higher numbers go first in the queue. Default: 0. */
  priority?: number;
  /** The lock stays taken for this long, even if it is unlocked or the process dies. */
  holdAtLeastMs?: number;
  /** Shown with the holder. */
  metadata?: Record<string, string>;
  /** The W3C trace context. */
  traceparent?: string;
  tracestate?: string;
}

/** Checks what the agent never sees, and what would end the session. The agent checks the rest. */
export function checkRequest(name: string, options: LockOptions): void {
  const isName = typeof name === 'string' && /^[^\p{Cc}\p{Cs}]{1,512}$/u.test(name);
  check(isName, 'the name of a lock must be a string of 1 to 512 bytes without control characters', name);
  check(options?.constructor?.name === 'Object', 'options must be a plain object', options);
  const { signal, timeoutMs, ...sent } = options;
  check(signal === undefined || signal instanceof AbortSignal, 'signal must be an AbortSignal', signal);
  check(JSON.stringify(sent).length <= 65_536, 'options must have at most 64 KiB', sent);
  if (timeoutMs !== undefined) checkTimeout(timeoutMs);
}

export function checkTimeout(ms: number): void {
  check(ms >= 1 && ms < 2 ** 31, 'timeoutMs must be from 1 to 2147483647', ms);
}

export function check(valid: boolean, rule: string, value: unknown): void {
  if (!valid) throw new TypeError(`${rule}, got ${inspect(value, { maxStringLength: 60 })}`);
}

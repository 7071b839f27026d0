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
  /** The lock is lost and released after this long, so that a job that hangs blocks nobody. */
  holdAtMostMs?: number;
  /** Shown with the holder. */
  metadata?: Record<string, string>;
  /** The W3C trace context. */
  traceparent?: string;
  tracestate?: string;
}

type Rule = [allowed: string, test: (value: unknown) => boolean];

const integer = (min: number, max = 2 ** 31 - 1): Rule => [
  `an integer from ${min} to ${max}`,
  (value) => Number.isInteger(value) && Number(value) >= min && Number(value) <= max,
];

export const text: Rule = [
  'a string of 1 to 512 bytes without control characters',
  (value) => typeof value === 'string' && /^[^\p{Cc}\p{Cs}]+$/u.test(value) && Buffer.byteLength(value) <= 512,
];

function isMetadata(value: unknown): boolean {
  if (Object.prototype.toString.call(value) !== '[object Object]') return false;
  const parts = Object.entries(value as object).flat();
  return parts.every((part) => typeof part === 'string') && Buffer.byteLength(parts.join('')) <= 4096;
}

export const clientRules: Record<keyof ClientOptions, Rule> = { socket: text, ttlMs: integer(200, 86_400_000) };

export const lockRules: Record<keyof LockOptions, Rule> = {
  signal: ['an AbortSignal', (value) => value instanceof AbortSignal],
  timeoutMs: integer(1),
  shared: ['a boolean', (value) => typeof value === 'boolean'],
  permits: integer(1, 4096),
  priority: integer(-(2 ** 31)),
  holdAtLeastMs: integer(0),
  holdAtMostMs: integer(1),
  metadata: ['an object of strings with at most 4096 bytes', isMetadata],
  traceparent: text,
  tracestate: text,
};

export function check(name: string, value: unknown, [allowed, test]: Rule): void {
  if (!test(value)) throw new TypeError(`${name} must be ${allowed}, got ${inspect(value, { maxStringLength: 60 })}`);
}

export function checkOptions(options: object, rules: Record<string, Rule>): void {
  check('options', options, ['a plain object', (value) => value?.constructor?.name === 'Object']);
  for (const [name, value] of Object.entries(options)) {
    const rule = rules[name];
    if (!rule) throw new TypeError(`unknown option ${name}: the options are ${Object.keys(rules).join(', ')}`);
    if (value !== undefined) check(name, value, rule);
  }
}

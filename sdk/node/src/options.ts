import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { inspect } from 'node:util';

/** In all options, null means the same as undefined. */
export interface ClientOptions {
  /** Default: RAFTLOCK_SOCKET, else /run/raftlock.sock, else /run/raftlock/raftlock.sock. On macOS, that of "make run". */
  socket?: string;
  /** How long locks outlive a process that is paused or cut off. Default: 10,000. */
  ttlMs?: number;
  /** How long close() waits for work and for unlocks. The default is 5000. */
  graceMs?: number;
  /**
   * Shown as the command of this client's locks. '' hides it.
   * Default: OTEL_SERVICE_NAME, else service.name in OTEL_RESOURCE_ATTRIBUTES, else the script's name.
   */
  programName?: string;
}

export interface WaitOptions {
  /** Ends the wait with the signal's reason. It has no effect once the lock is held. */
  signal?: AbortSignal | null;
  /**
   * Ends the wait with the reason TIMEOUT. Default: none for lock and withLock, else 5,000. A try with holdAtLeastMs
   * waits no longer than that time, or 5,000 if that is more.
   */
  timeoutMs?: number;
}

export interface LockOptions extends WaitOptions {
  /** Holds the lock together with others who say so. */
  shared?: boolean;
  /** Lets this many hold the lock at a time. */
  permits?: number;
  /** Higher numbers go first in the queue. Default: 0. */
  priority?: number;
  /** The lock stays taken for this long, even if it is unlocked or the process dies. At most 366 days. */
  holdAtLeastMs?: number;
  /** This long after the grant, the lock is lost and released. It limits work that hangs: see lock.extend. */
  holdAtMostMs?: number;
  /** Shown with the holder. */
  metadata?: Record<string, string>;
  /** The W3C trace context. With it, the client makes no OpenTelemetry spans for this lock. */
  traceparent?: string;
  tracestate?: string;
}

export interface LeadOptions extends Omit<LockOptions, 'signal' | 'timeoutMs'> {
  /** Stops the campaign, and the work of a term. */
  signal?: AbortSignal | null;
}

export function clientOptions(options: ClientOptions | undefined): ClientOptions & { ttlMs: number; graceMs: number } {
  const rule = 'the options of a client are socket, ttlMs, graceMs and programName';
  // A Map, a URL or a Promise has a tag, and no keys that could be refused.
  const isRecord = typeof options === 'object' && (Object(options)[Symbol.toStringTag] ?? 'Module') === 'Module';
  check(options == null || isRecord, rule, options);
  const { socket: given, ttlMs, graceMs, programName, ...unknown } = options ?? {};
  check(Object.keys(unknown).length === 0, rule, options);
  const isTTL = ttlMs == null || (Number.isInteger(ttlMs) && ttlMs >= 200 && ttlMs <= 86_400_000);
  check(isTTL, `ttlMs must be ${Number.isInteger(ttlMs) ? '' : 'a whole number '}from 200 to 86400000`, ttlMs);
  const isGrace = graceMs == null || (typeof graceMs === 'number' && graceMs >= 0 && graceMs < 2 ** 31);
  check(isGrace, 'graceMs must be from 0 to 2147483647', graceMs);
  check(programName == null || typeof programName === 'string', 'programName must be a string', programName);
  check(given == null || typeof given === 'string', 'socket must be a path', given);
  const socket = (given || process.env.RAFTLOCK_SOCKET || undefined)?.replace(/^unix:(\/\/)?/, '');
  // A longer path does not fit into the address of a socket.
  const most = process.platform === 'darwin' ? 103 : 107;
  const isPath = socket === undefined || (socket !== '' && Buffer.byteLength(socket) <= most);
  check(isPath, `socket must be a path of 1 to ${most} bytes`, socket);
  return { socket, ttlMs: ttlMs ?? 10_000, graceMs: graceMs ?? 5000, programName };
}

export function defaultSocket(): string {
  if (process.platform === 'darwin') {
    return `${process.env.XDG_STATE_HOME || `${homedir()}/.local/state`}/raftlock-dev/raftlock.sock`;
  }
  return ['/run/raftlock.sock', '/run/raftlock/raftlock.sock'].find(existsSync) ?? '/run/raftlock.sock';
}

/** Checks the name, signal and timeout of a call, and returns a copy of its options without null values. */
export function callOptions<T extends WaitOptions>(name: string, options: T | undefined): T {
  const isName = typeof name === 'string' && /^[^\p{Cc}\p{Cs}]{1,512}$/u.test(name);
  check(isName, 'the name of a lock must be a string of 1 to 512 bytes without control characters', name);
  check(typeof options !== 'function', 'options must be a plain object (withLock takes a callback)', options);
  check(options == null || isPlain(options), 'options must be a plain object', options);
  const given = Object.fromEntries(Object.entries(options ?? {}).filter(([, value]) => value != null)) as T;
  const { signal, timeoutMs } = given;
  const isSignal = !signal
    ? signal === undefined
    : typeof signal.addEventListener === 'function' && 'aborted' in signal;
  check(isSignal, 'signal must be an AbortSignal', signal);
  if (timeoutMs !== undefined) checkTimeout(timeoutMs);
  return given;
}

/** Checks what the agent never sees, and what would end the session. The agent checks the rest. */
export function lockOptions(name: string, options: LockOptions | undefined): LockOptions {
  const { signal, timeoutMs, holdAtMostMs, ...sent } = callOptions(name, options);
  if (holdAtMostMs !== undefined) checkMaximum(holdAtMostMs);
  for (const [key, value] of Object.entries(sent)) {
    check(!/^(op|id|name)$/i.test(key), `${key} is not an option of a lock`, value);
    if (key === 'metadata' && typeof value === 'object') checkMetadata(value);
    else check(survivesJSON(value), `${cut(key, 60)} must be a finite number, a boolean or a string`, value);
  }
  const json = JSON.stringify(sent, (_, value) => value ?? undefined);
  check(json.length <= 65_536, 'options must have at most 64 KiB', sent);
  return { ...JSON.parse(json), signal, timeoutMs, holdAtMostMs };
}

function checkMetadata(metadata: object): void {
  check(!(Symbol.iterator in metadata), 'metadata must be an object of strings', metadata);
  for (const [key, value] of Object.entries(metadata)) {
    check(value == null || survivesJSON(value), `metadata.${cut(key, 60)} must be a string`, value);
  }
}

// JSON.stringify would drop the other values, or turn them into null.
function survivesJSON(value: unknown): boolean {
  return typeof value === 'number' ? Number.isFinite(value) : /string|boolean|object/.test(typeof value);
}

// It compares names, because Jest has a copy of Object for each test file.
function isPlain(value: object): boolean {
  return typeof value === 'object' && (!Object.getPrototypeOf(value) || value.constructor?.name === 'Object');
}

export function checkMaximum(ms: number): void {
  check(Number.isFinite(ms) && ms > 0, 'holdAtMostMs must be a number above 0', ms);
}

export function checkTimeout(ms: number): void {
  check(typeof ms !== 'boolean' && ms >= 1 && ms < 2 ** 31, 'timeoutMs must be from 1 to 2147483647', ms);
}

/** Refuses arguments after the last one, such as a callback. */
export function checkNoMore(signature: string, rest: unknown[]): void {
  const extra = rest.find((value) => value != null);
  const advice = typeof extra === 'function' && /lock\(/i.test(signature) ? ' (withLock takes a callback)' : '';
  check(extra === undefined, `${signature} takes no more arguments${advice}`, extra);
}

export function check(valid: boolean, rule: string, value: unknown): void {
  if (!valid) throw new TypeError(`${rule}, got ${cut(inspect(value, { maxStringLength: 60 }), 300)}`);
}

function cut(text: string, most: number): string {
  return text.length > most ? `${text.slice(0, most)}...` : text;
}

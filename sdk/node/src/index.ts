/// <reference lib="esnext.disposable" preserve="true" />
import { clock } from './clock.js';
import { RaftLockError } from './error.js';
import { type ClientOptions, check, checkRequest, checkTimeout, type LockOptions } from './options.js';
import { PATIENCE_MS, Request, Session, within } from './session.js';

export { type ClientOptions, type LockOptions, RaftLockError };

const warn = (message: string) => process.emitWarning(message, 'RaftLockWarning');

/** A client of the agent on this host. One is enough for a process. It connects when it is first used. */
export class Client implements AsyncDisposable {
  readonly #session: Session;
  #closing?: Promise<void>;

  constructor(options: ClientOptions = {}) {
    const { socket = process.env.RAFTLOCK_SOCKET || undefined, ttlMs = 10_000, ...unknown } = options;
    const isKnown = typeof options === 'object' && Object.keys(unknown).length === 0;
    check(isKnown, 'the options of a client are socket and ttlMs', options);
    check(ttlMs >= 200 && ttlMs <= 86_400_000, 'ttlMs must be from 200 to 86400000', ttlMs);
    clock(); // fail here, and not in a timer, if the host has no /proc
    this.#session = new Session(socket?.replace(/^unix:(\/\/)?/, ''), ttlMs);
  }

  /** Waits until the agent has opened a session. Call it if the program should not start without one. */
  async connect(timeoutMs = PATIENCE_MS): Promise<void> {
    checkTimeout(timeoutMs);
    const probe = new Request('', {});
    this.#session.ask(probe);
    await within(timeoutMs, probe.decided);
    this.#session.release(probe, 'TIMEOUT', `no session in ${timeoutMs} ms: ${this.#session.trouble}`);
    if (probe.error?.reason !== 'OK') throw probe.error;
  }

  /** Waits for the lock, and if necessary for the agent and a leader. Locks are not reentrant. */
  lock(name: string, options: LockOptions = {}): Promise<Lock> {
    return this.#acquire(name, options, false);
  }

  /** Takes the lock if it is free, and resolves to null if it is not. */
  async tryLock(name: string, options: LockOptions = {}): Promise<Lock | null> {
    try {
      return await this.#acquire(name, options, true);
    } catch (error) {
      if (error instanceof RaftLockError && error.reason === 'HELD') return null;
      throw error;
    }
  }

  /** Releases all locks and ends all waits. If the agent cannot be reached, the locks end with their TTL. */
  close(): Promise<void> {
    this.#closing ??= this.#session.close();
    return this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #acquire(name: string, options: LockOptions, once: boolean): Promise<Lock> {
    checkRequest(name, options);
    const { signal, timeoutMs = once ? PATIENCE_MS : 0, holdAtLeastMs, ...same } = options;
    signal?.throwIfAborted();
    const session = this.#session;
    const request = new Request(name, { try: once, hold_at_least_ms: holdAtLeastMs, ...structuredClone(same) });

    const giveUp = (reason: string, what: string) => request.token || session.release(request, reason, what);
    const abort = () => giveUp('CANCELLED', 'the wait was aborted');
    const timeOut = () =>
      giveUp('TIMEOUT', `not granted in ${timeoutMs} ms${session.trouble && `: ${session.trouble}`}`);
    let warned = false;
    const warnOnce = () => {
      if (session.trouble && !warned) warn(`still waiting for "${name}": ${session.trouble}`);
      warned ||= session.trouble !== '';
    };
    // This timer also keeps the process alive.
    const timer = timeoutMs ? setTimeout(timeOut, timeoutMs) : setInterval(warnOnce, PATIENCE_MS);
    signal?.addEventListener('abort', abort);
    session.ask(request);
    await request.decided;
    clearTimeout(timer);
    signal?.removeEventListener('abort', abort);

    if (request.token) return new Lock(session, request);
    signal?.throwIfAborted();
    throw request.error;
  }
}

/** One grant of a lock. Once it is lost or unlocked, it never becomes valid again. */
class Lock implements AsyncDisposable {
  readonly #session: Session;
  readonly #hold: Request;

  /** @internal */
  constructor(session: Session, hold: Request) {
    this.#session = session;
    this.#hold = hold;
  }

  /** Which of the lock's permits this is, from 0. */
  get permit(): number {
    return this.#hold.permit;
  }

  /** Reports whether the lock is held now. It reads the clock, so it is right after a blocked event loop too. */
  valid(): boolean {
    return this.#session.remainingMs(this.#hold) > 0;
  }

  /** The fencing token. Reading it throws if the lock was lost or unlocked. */
  get token(): number {
    if (!this.valid()) throw this.#hold.error;
    return this.#hold.token;
  }

  /** Aborts when the lock is lost or unlocked. Pass it to the work. */
  get signal(): AbortSignal {
    if (!this.valid()) this.#hold.over.abort(this.#hold.error);
    return this.#hold.over.signal;
  }

  /** Aborts when an administrator takes the lock away. It is valid for at most one more TTL: stop and unlock. */
  get revoked(): AbortSignal {
    return this.#hold.revoked.signal;
  }

  /** Aborts when somebody asks for the lock. You decide. */
  get asked(): AbortSignal {
    return this.#hold.asked.signal;
  }

  /**
   * Releases the lock, and waits up to 5 s for the cluster to confirm it; after that the release
   * continues in the background. Rejects with LOST if the lock was lost before. It can be repeated.
   */
  async unlock(): Promise<void> {
    const hold = this.#hold;
    if (this.valid()) this.#session.release(hold, 'RELEASED', 'it was unlocked');
    if (hold.error?.reason !== 'RELEASED') throw hold.error;
    if (!(await within(PATIENCE_MS, hold.gone))) warn(`the release of lock "${hold.name}" is not confirmed yet`);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.unlock();
  }
}

export type { Lock };

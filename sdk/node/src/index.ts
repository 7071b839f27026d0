/// <reference lib="esnext.disposable" preserve="true" />
import { acquire } from './acquire.js';
import { Calls } from './calls.js';
import { monotonic } from './clock.js';
import { lead } from './election.js';
import { RaftLockError } from './error.js';
import type { Lock } from './lock.js';
import type { ClientOptions, LeadOptions, LockOptions, WaitOptions } from './options.js';
import { callOptions, check, checkNoMore, checkTimeout, clientOptions, lockOptions } from './options.js';
import { get, type Holder, type LockInfo } from './read.js';
import { Request } from './request.js';
import { Session } from './session.js';
import { PATIENCE_MS, within } from './wait.js';
import { Works } from './work.js';

export type { ClientOptions, Holder, LeadOptions, Lock, LockInfo, LockOptions, WaitOptions };
export { RaftLockError };

/** Work that needs a lock. It should stop when lock.signal aborts. */
export type Work<T> = (lock: Lock) => T;

/** A client of the agent on this host. One is enough for a process. It is connected only while it is in use. */
export class Client implements AsyncDisposable {
  readonly #session: Session;
  readonly #calls = new Calls();
  readonly #works: Works;
  readonly #graceMs: number;
  readonly #closed = new AbortController();
  #closing?: Promise<void>;

  constructor(options?: ClientOptions);
  constructor(options?: ClientOptions, ...rest: unknown[]) {
    checkNoMore('new Client(options)', rest);
    const { socket, ttlMs, graceMs, programName } = clientOptions(options);
    this.#session = new Session(socket, ttlMs, programName);
    this.#works = new Works(this.#session, this.#calls);
    this.#graceMs = graceMs;
  }

  /**
   * Waits for the lock, runs the work, unlocks, and resolves to the work's result. It rejects with the
   * work's own error if there is one, and else with LOST if the lock was lost before the work had ended.
   * Work that has used lock.signal also gets LOST after a revocation or close(), which abort that signal.
   * After LOST, the work's writes may have been committed.
   *
   * If the work returns an array, a Set or a Map, the lock is kept until the promises in it have settled, and a
   * rejection gives a warning. A generator, a stream over one or a cold Observable would run after the unlock, so such
   * a result is a TypeError.
   */
  withLock<T>(name: string, options: LockOptions, work: Work<T>): Promise<Awaited<T>>;
  withLock<T>(name: string, work: Work<T>): Promise<Awaited<T>>;
  withLock(name: string, ...rest: unknown[]): Promise<unknown> {
    return this.#calls.add(name, async () => {
      const [options, work] = optionsAndWork('withLock', name, rest);
      return await this.#works.once(await acquire(this.#session, name, options, false), work);
    });
  }

  /** Is like withLock, but if the lock is taken, it resolves to null and does not run the work. */
  tryWithLock<T>(name: string, options: LockOptions, work: Work<T>): Promise<Awaited<T> | null>;
  tryWithLock<T>(name: string, work: Work<T>): Promise<Awaited<T> | null>;
  tryWithLock(name: string, ...rest: unknown[]): Promise<unknown> {
    return this.#calls.add(name, async () => {
      const [options, work] = optionsAndWork('tryWithLock', name, rest);
      const lock = await acquire(this.#session, name, options, true).catch(nullIfHeld);
      return lock && (await this.#works.once(lock, work));
    });
  }

  /** Waits for the lock, and if necessary for the agent and a leader. Locks are not reentrant. */
  lock(name: string, options?: LockOptions): Promise<Lock>;
  lock(name: string, options?: LockOptions, ...rest: unknown[]): Promise<Lock> {
    return this.#calls.add(name, async () => {
      checkNoMore('lock(name, options)', rest);
      return await acquire(this.#session, name, lockOptions(name, options), false);
    });
  }

  /** Takes the lock if it is free, and resolves to null if it is not. */
  tryLock(name: string, options?: LockOptions): Promise<Lock | null>;
  async tryLock(name: string, options?: LockOptions, ...rest: unknown[]): Promise<Lock | null> {
    checkNoMore('tryLock(name, options)', rest);
    return await acquire(this.#session, name, lockOptions(name, options), true).catch(nullIfHeld);
  }

  /**
   * Runs an election for ever: it waits for the lock, runs the work, unlocks when the work has returned, and
   * waits again. The lock's signal aborts when the term is lost or revoked, at close(), or when options.signal aborts.
   *
   * It rejects with the reason of options.signal, with CLOSED, with an error of the work during its term, or
   * with a refusal that would never change, such as DENIED.
   */
  lead(name: string, options: LeadOptions, work: Work<unknown>): Promise<never>;
  lead(name: string, work: Work<unknown>): Promise<never>;
  lead(name: string, ...rest: unknown[]): Promise<never> {
    return this.#calls.add(name, async () => {
      const [options, work] = optionsAndWork('lead', name, rest);
      check(options.timeoutMs === undefined, 'lead has no timeoutMs: stop it with a signal', options.timeoutMs);
      const campaign = () => acquire(this.#session, name, options, false);
      const [works, { warnings }] = [this.#works, this.#session];
      return await lead({ name, campaign, work, stop: options.signal, closing: this.#closed.signal, works, warnings });
    });
  }

  /** Resolves to who holds the lock, or to null if it is free. */
  get(name: string, options?: WaitOptions): Promise<LockInfo | null>;
  async get(name: string, options?: WaitOptions, ...rest: unknown[]): Promise<LockInfo | null> {
    checkNoMore('get(name, options)', rest);
    const { signal, timeoutMs, ...unknown } = callOptions(name, options);
    check(Object.keys(unknown).length === 0, 'the options of get are signal and timeoutMs', unknown);
    return await get(() => this.#session.path, name, { signal, timeoutMs }, this.#closed.signal);
  }

  /** Waits until the agent has opened a session. Call it if the program should not start without one. */
  connect(timeoutMs?: number): Promise<void>;
  async connect(given?: number, ...rest: unknown[]): Promise<void> {
    const timeoutMs = given ?? PATIENCE_MS;
    checkTimeout(timeoutMs);
    checkNoMore('connect(timeoutMs)', rest);
    const probe = new Request('', {});
    this.#session.ask(probe);
    await within(timeoutMs, probe.decided.promise);
    this.#session.release(probe, 'TIMEOUT', `no session in ${timeoutMs} ms: ${this.#session.trouble}`);
    if (probe.error?.reason !== 'OK') throw probe.error;
  }

  /**
   * Ends all waits, aborts the signals of running work, and waits for that. Then all handles are invalid, and it waits
   * until they are unlocked. One grace limits both waits. Then it releases all locks; if the agent cannot be reached in
   * 5 s, they end with the TTL or the process.
   *
   * If work or the block of an `await using` still runs after the grace, it resolves, but its lock stays taken until
   * it ends, the lock is lost, or the process exits. If the work itself calls it, it resolves at once, and continues
   * in the background.
   */
  close(): Promise<void>;
  close(...rest: unknown[]): Promise<void> {
    this.#session.warnings.ignored('close', rest);
    this.#closing ??= this.#close();
    this.#closed.abort();
    return this.#works.callersLocks.length > 0 ? Promise.resolve() : this.#closing;
  }

  async #close(): Promise<void> {
    const graceEnd = monotonic() + this.#graceMs;
    this.#session.beginClose();
    if (!this.#works.isIdle) await this.#works.close(this.#graceMs);
    await this.#session.close(this.#works.holds, this.#graceMs, graceEnd);
    this.#session.warnings.flush();
  }

  /** @internal */
  static closeNow(client: Client): Promise<void> {
    client.#session.beginClose();
    client.#closed.abort();
    return client.#session.closeNow();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

function optionsAndWork(call: string, name: string, given: unknown[]): [LockOptions, Work<unknown>] {
  const [options, work, ...rest] = typeof given[0] === 'function' ? [undefined, ...given] : given;
  const checked = lockOptions(name, options as LockOptions);
  check(typeof work === 'function', `the work in ${call}(name, options, work) must be a function`, work);
  // A generator's body would run only after the unlock.
  check(!/Generator/.test(Object(work)[Symbol.toStringTag]), 'the work must not be a generator', work);
  check(
    rest.every((value) => value == null),
    `the work is the last argument of ${call}(name, options, work)`,
    rest[0],
  );
  return [checked, work as Work<unknown>];
}

function nullIfHeld(error: unknown): null {
  if (error instanceof RaftLockError && error.reason === 'HELD') return null;
  throw error;
}

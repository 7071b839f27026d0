import { inspect } from 'node:util';
import { lostAfterWork, type RaftLockError, rethrow } from './error.js';
import { checkMaximum, checkNoMore } from './options.js';
import type { Request } from './request.js';
import type { Session } from './session.js';
import { Span, type TraceContext } from './trace.js';
import { PATIENCE_MS, within } from './wait.js';

// A program that holds a lock until it exits may keep only the signal.
const dropped = new FinalizationRegistry(([session, hold]: [Session, Request]) => {
  if (hold.error || hold.watched || hold.limit !== Infinity) return;
  const what = 'its handle was dropped without unlock(), so it stays taken until the client or the process ends';
  session.warnings.emit('dropped', hold.describe(what));
});

/**
 * One grant of a lock. Once it is lost or unlocked, it never becomes valid again. If it is garbage collected without
 * unlock(), the lock stays taken, with a warning. To hold it until the process ends, keep it, or use its signal.
 */
export class Lock implements AsyncDisposable {
  readonly #session: Session;
  readonly #hold: Request;
  readonly #trace?: TraceContext;
  #unlocked = false;

  /** @internal */
  constructor(session: Session, hold: Request, trace: TraceContext | undefined) {
    this.#session = session;
    this.#hold = hold;
    this.#trace = trace;
    // The registry keeps the hold, whose listeners and errors can refer to this handle. Neither would ever be collected.
    dropped.register(this, [session, hold], hold);
    void hold.gone.promise.then(() => dropped.unregister(hold));
  }

  /** @internal */
  static holdOf(lock: Lock): Request {
    return lock.#hold;
  }

  get name(): string {
    return this.#hold.name;
  }

  /** Which of the lock's permits this is, from 0. */
  get permit(): number {
    return this.#hold.permit;
  }

  /** Reports whether the lock is held now. It reads the clock, so it is right after a blocked event loop too. */
  valid(): boolean {
    return this.#session.remainingMs(this.#hold) > 0 && !this.#hold.error;
  }

  /** The fencing token. Reading it throws if the lock was lost or unlocked. */
  get token(): number {
    if (!this.valid()) rethrow(this.#hold.error as RaftLockError);
    return this.#hold.token;
  }

  /** Aborts when the lock is lost or unlocked; in withLock and lead, also at a revocation or close(). Pass it to the work. */
  get signal(): AbortSignal {
    this.#hold.watched = true;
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

  /** Replaces the maximum time, counted from now. The token stays. It throws if the lock was lost or unlocked. */
  extend(holdAtMostMs: number): void;
  extend(holdAtMostMs: number, ...rest: unknown[]): void {
    checkMaximum(holdAtMostMs);
    checkNoMore('extend(holdAtMostMs)', rest);
    if (!this.valid()) rethrow(this.#hold.error as RaftLockError);
    this.#session.limit(this.#hold, holdAtMostMs);
  }

  /**
   * Releases the lock, and waits up to 5 s for the cluster to confirm it; after that the release
   * continues in the background. Rejects with LOST if the lock was lost before; writes under it may have
   * been committed. It can be repeated.
   * In a finally block, LOST would hide the work's own error: prefer withLock or `await using`.
   */
  unlock(): Promise<void>;
  async unlock(...rest: unknown[]): Promise<void> {
    const [session, hold] = [this.#session, this.#hold];
    session.warnings.ignored('unlock', rest);
    const span = this.#unlocked ? undefined : new Span('release', { lock: hold.name }, this.#trace);
    this.#unlocked = true;
    hold.inBlock = false;
    if (this.valid()) {
      hold.unlockTrace = span?.context;
      session.release(hold, 'RELEASED', 'it was unlocked');
    } else session.letGo(hold);
    if (hold.error && hold.error.reason !== 'RELEASED') {
      span?.end(() => ({ session: session.id, outcome: 'refused' }), hold.error);
      rethrow(hold.error);
    }
    const confirmed = await within(PATIENCE_MS, hold.gone.promise);
    const late = confirmed ? undefined : new Error(`the release of lock "${hold.name}" is not confirmed yet`);
    span?.end(() => ({ session: session.id, outcome: late ? 'unknown' : 'released' }), late);
    if (late) session.warnings.emit('release', late.message);
  }

  /** Is like unlock. It cannot tell whether the block has thrown, so its LOST assumes that the block ran to its end. */
  get [Symbol.asyncDispose](): () => Promise<void> {
    this.#hold.inBlock = !this.#unlocked; // `await using` reads this property when its block begins
    return () => this.unlock().catch((error) => rethrow(lostAfterWork(error)));
  }

  toString(): string {
    const state = this.valid() ? 'held' : this.#hold.error?.reason === 'RELEASED' ? 'unlocked' : 'lost';
    return `Lock(${JSON.stringify(this.name)}, token ${this.#hold.token}, ${state})`;
  }

  /** For loggers. */
  toJSON(): { name: string; token: number; valid: boolean } {
    return { name: this.name, token: this.#hold.token, valid: this.valid() };
  }

  /** @internal */
  [inspect.custom](): string {
    return this.toString();
  }
}

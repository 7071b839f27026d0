import { monotonic } from './clock.js';
import { CallSite, type RaftLockError } from './error.js';
import type { TraceContext } from './trace.js';

/** One call for a lock, and then its hold. One without a name only waits for the session, and ends with OK. */
export class Request {
  id = 0;
  /** 0 until the application has the lock (duty 7). */
  token = 0;
  permit = 0;
  /** What the agent said when the request reached the lock's queue. */
  queued?: { position: number; holder?: string };
  /** The monotonic time at which the wait times out. */
  timeoutAt = Infinity;
  /** The end of the maximum time. */
  limit = Infinity;
  /** After a revocation, no renewal counts beyond this time (duty 5). */
  frozen = Infinity;
  whyRevoked = '';
  /** The application has taken the lock's signal. */
  watched = false;
  /** The block of an `await using` will unlock it. */
  inBlock = false;
  unlockSent = false;
  unlockTrace?: TraceContext;
  /** What the unlock of a lost hold tells the agent. */
  loss?: { lost: true; cause?: 'maximum_time' };
  /** Why the wait or the handle is over. It is set once. */
  error?: RaftLockError;
  /** Resolves when the lock is granted or the request is over. */
  readonly decided = Promise.withResolvers<void>();
  readonly over = new AbortController();
  readonly revoked = new AbortController();
  readonly asked = new AbortController();
  readonly gone = Promise.withResolvers<void>();
  #endKeeping?: () => void;
  readonly #site = new CallSite(Request);

  constructor(
    readonly name: string,
    readonly fields: object,
    public holdAtMostMs = Infinity,
  ) {}

  /** The handle has ended, but the client still renews the lock. */
  get isKept(): boolean {
    return this.#endKeeping !== undefined;
  }

  get isOver(): boolean {
    return this.error !== undefined && !this.isKept;
  }

  /** Ends only the handle of a hold. Resolves at the next call of end. */
  keep(reason: string, what: string): Promise<void> {
    this.end(reason, what);
    return new Promise((resolve) => {
      this.#endKeeping = resolve;
    });
  }

  describe(what: string): string {
    const token = this.token ? ` with token ${this.token}` : '';
    return this.name ? `lock "${this.name}"${token}: ${what}` : what;
  }

  /** Forgets the place in the queue before the request is repeated, unless the wait's time ran out there. */
  leaveQueue(): void {
    if (monotonic() < this.timeoutAt) this.queued = undefined;
  }

  end(reason: string, what: string, cause?: string): void {
    this.#endKeeping?.();
    this.#endKeeping = undefined;
    if (this.error) return;
    if (reason === 'RELEASED') this.#site.forget(); // to format a stack takes longer than all else in an unlock
    this.error = this.#failure(reason, what);
    this.error.queued = reason === 'TIMEOUT' && this.queued !== undefined;
    this.error.drained = cause === 'DRAINED';
    this.#site.forget();
    this.decided.resolve();
    abortSoon(this.over, this.error);
  }

  notify(controller: AbortController, reason: string, what: string): void {
    abortSoon(controller, this.#failure(reason, what));
  }

  #failure(reason: string, what: string): RaftLockError {
    return this.#site.error(reason, this.describe(what));
  }
}

// Listeners run later, because they may call the session while it changes its state.
function abortSoon(controller: AbortController, reason: Error): void {
  void Promise.resolve().then(() => controller.abort(reason));
}

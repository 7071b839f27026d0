const UNAVAILABLE = ['TIMEOUT', 'NO_LEADER', 'NO_QUORUM', 'QUEUE_FULL', 'RATE_LIMITED'];

/** For errors that tell work to stop before its lock ends: whether the lock is still held. */
const stillHeld = new WeakMap<RaftLockError, () => boolean>();

/** A refused request or a lost lock. Most programs need only `busy`, `unavailable` and `lost`. */
export class RaftLockError extends Error {
  override readonly name = 'RaftLockError';
  /** For a TIMEOUT: the request had reached the lock's queue, so the lock was busy. Otherwise it had no answer. */
  queued = false;
  /** This host's agent is being drained, and refuses new locks. The reason is then QUEUE_FULL. */
  drained = false;

  /** @param reason LOST, RELEASED, TIMEOUT, CLOSED, or the agent's reason, such as DENIED. */
  constructor(
    readonly reason: string,
    message: string,
  ) {
    super(message);
  }

  /** Somebody holds the lock: the wait has timed out in its queue. */
  get busy(): boolean {
    return this.queued || this.reason === 'HELD';
  }

  /** The agent or the cluster cannot serve the call now, and the lock may be free. Try later, or on another host. */
  get unavailable(): boolean {
    return !this.queued && UNAVAILABLE.includes(this.reason);
  }

  /** The lock is lost. After a revocation or close(), this is false for as long as the work still holds the lock. */
  get lost(): boolean {
    return this.reason === 'LOST' && !stillHeld.get(this)?.();
  }
}

/** Returns the error that tells work to stop, although its lock may still be held. */
export function aboutToBeLost(message: string, isHeld: () => boolean): RaftLockError {
  const error = new RaftLockError('LOST', message);
  stillHeld.set(error, isHeld);
  return error;
}

// A process can have several copies of this class: Next.js puts one into each bundle, while one client serves them all.
// So instanceof looks for a mark that all copies share. Other versions rely on its key, which must never change.
const MARK = Symbol.for('raftlock.RaftLockError');
Object.defineProperty(RaftLockError.prototype, MARK, { value: true });
Object.defineProperty(RaftLockError, Symbol.hasInstance, {
  value(this: unknown, value: unknown): boolean {
    if (Function.prototype[Symbol.hasInstance].call(this, value)) return true;
    // Subclasses inherit this method, and must not match every RaftLockError.
    if (this !== RaftLockError || typeof value !== 'object' || value === null) return false;
    return MARK in (Object.getPrototypeOf(value) ?? {});
  },
});

/**
 * Remembers the stack of the application's call, for an error that a timer or the socket finds later.
 *
 * Until a stack is formatted, it keeps the closures of its callers. These may refer to an earlier lock, and that to the
 * one before it. So a request that has ended must not keep such a stack.
 */
export class CallSite {
  #here: { stack?: string } = {};

  /** The stack begins at the caller of this function or class. */
  constructor(callee: object) {
    Error.captureStackTrace(this.#here, callee as () => void);
  }

  /** Drops the stack. Later errors have only their message. */
  forget(): void {
    this.#here = {};
  }

  error(reason: string, message: string): RaftLockError {
    const error = new RaftLockError(reason, message);
    error.stack = `${error}${String(this.#here.stack).replace(/^.*/, '')}`;
    return error;
  }
}

/** Throws an error that was made earlier, with the stack of the call that gets it. */
export function rethrow(error: RaftLockError): never {
  Error.captureStackTrace(error, rethrow);
  error.stack = String(error.stack); // see CallSite
  throw error;
}

/** Returns the error for a loss that is reported after the work, which a retry could repeat. */
export function lostAfterWork({ message }: Error): RaftLockError {
  return new RaftLockError('LOST', `${message}. The work ran to its end, so its writes may have been committed.`);
}

/** Returns the message for a connection that has failed with the error code `code`. */
export function unreachable(path: string, code: string | undefined): string {
  const why = `cannot reach the agent at ${path}: ${code}`;
  if (code !== 'ECONNREFUSED') return why;
  return (
    `${why}; nobody listens on this socket file: if the agent runs, the file is an old one, ` +
    'as in a container that mounts it instead of its directory'
  );
}

/** Returns the message for a socket that this process may not open. */
export function socketDenied(path: string): string {
  return (
    `this user may not open ${path}; this process lacks the socket's group, or may not enter its directory, ` +
    'or a security module refuses it: see docs/operate.md#permission-denied-on-the-socket'
  );
}

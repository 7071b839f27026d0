/** A refused request or a lost lock. */
export class RaftLockError extends Error {
  override readonly name = 'RaftLockError';
  /** For a TIMEOUT: the request had reached the lock's queue, so the lock was busy. Otherwise it had no answer. */
  queued = false;

  /** @param reason LOST, RELEASED, TIMEOUT, CLOSED, or the agent's reason, such as DENIED. */
  constructor(
    readonly reason: string,
    message: string,
  ) {
    super(message);
  }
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
    `${why}; nobody listens on this socket file: the agent is down, or the file is an old one, ` +
    'as in a container that mounts it instead of its directory'
  );
}

/** Returns the message for a socket that this process may not open. */
export function socketDenied(path: string): string {
  return (
    `this user may not open ${path}; this process probably lacks the group that owns the socket (ls -lL shows it): ` +
    'if that group is only for locks, add the user to it and log in again. A change of user can drop the group: ' +
    'see docs/operate.md#permission-denied-on-the-socket'
  );
}

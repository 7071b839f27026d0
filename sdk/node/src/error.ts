/** A refused request or a lost lock. */
export class RaftLockError extends Error {
  override readonly name = 'RaftLockError';

  /** @param reason LOST, RELEASED, TIMEOUT, CLOSED, or the agent's reason, such as DENIED. */
  constructor(
    readonly reason: string,
    message: string,
  ) {
    super(message);
  }
}

/** Remembers the stack of the application's call, for an error that a timer or the socket finds later. */
export class CallSite {
  readonly #here: { stack?: string } = {};

  /** The stack begins at the caller of this function or class. */
  constructor(callee: object) {
    Error.captureStackTrace(this.#here, callee as () => void);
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
  throw error;
}

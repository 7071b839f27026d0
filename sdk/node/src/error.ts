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

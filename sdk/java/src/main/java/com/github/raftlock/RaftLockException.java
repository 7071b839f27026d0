package com.github.raftlock;

/** A refused request or a lost lock. */
public final class RaftLockException extends RuntimeException {
  private static final long serialVersionUID = 1;

  private final String reason;
  private final boolean queued;

  RaftLockException(String reason, String message) {
    this(reason, message, false);
  }

  RaftLockException(String reason, String message, boolean queued) {
    super(message);
    this.reason = reason;
    this.queued = queued;
  }

  /** Returns LOST, RELEASED, TIMEOUT, CLOSED, or the agent's reason, such as DENIED. */
  public String reason() {
    return reason;
  }

  /**
   * Reports whether this is a TIMEOUT of a request that had reached the lock's queue, so that the
   * lock was busy. Any other TIMEOUT had no answer.
   */
  public boolean queued() {
    return queued;
  }
}

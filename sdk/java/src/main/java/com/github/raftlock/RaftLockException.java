package com.github.raftlock;

/** A refused request or a lost lock. */
public final class RaftLockException extends RuntimeException {
  private static final long serialVersionUID = 1;

  private final String reason;

  RaftLockException(String reason, String message) {
    super(message);
    this.reason = reason;
  }

  /** Returns LOST, RELEASED, TIMEOUT, CLOSED, or the agent's reason, such as DENIED. */
  public String reason() {
    return reason;
  }
}

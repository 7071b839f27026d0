package com.github.raftlock;

import java.util.Set;

/**
 * A refused request or a lost lock. Most programs need only {@link #busy}, {@link #unavailable} and
 * {@link #lost}.
 */
public final class RaftLockException extends RuntimeException {
  private static final long serialVersionUID = 1;
  private static final Set<String> UNAVAILABLE =
      Set.of("TIMEOUT", "NO_LEADER", "NO_QUORUM", "QUEUE_FULL", "RATE_LIMITED");

  private final String reason;
  private final boolean queued;
  private final boolean drained;

  RaftLockException(String reason, String message) {
    this(reason, message, false, false);
  }

  RaftLockException(String reason, String message, boolean queued, boolean drained) {
    super(message);
    this.reason = reason;
    this.queued = queued;
    this.drained = drained;
  }

  /** Reports whether somebody holds the lock: the wait has timed out in its queue. */
  public boolean busy() {
    return queued || reason.equals("HELD");
  }

  /**
   * Reports whether the agent or the cluster cannot serve the call now. The lock may be free. Try
   * later, or on another host.
   */
  public boolean unavailable() {
    return !queued && UNAVAILABLE.contains(reason);
  }

  /** Reports whether the lock is lost. A revoked lock is not lost while it is still held. */
  public boolean lost() {
    return reason.equals("LOST") || reason.equals("NOT_HELD");
  }

  /**
   * Reports whether this host's agent is being drained, and refuses new locks. The reason is then
   * QUEUE_FULL.
   */
  public boolean drained() {
    return drained;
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

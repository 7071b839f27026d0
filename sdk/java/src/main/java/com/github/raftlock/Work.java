package com.github.raftlock;

/**
 * What a leader does in one term.
 *
 * @param <E> what it throws
 */
@FunctionalInterface
public interface Work<E extends Exception> {
  /** Leads until the thread is interrupted. To resign, it returns. */
  void run(Lock term) throws E, InterruptedException;
}

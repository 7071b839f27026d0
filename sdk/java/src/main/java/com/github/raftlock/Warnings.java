package com.github.raftlock;

import static java.util.concurrent.TimeUnit.SECONDS;

import java.lang.System.Logger.Level;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeoutException;

/**
 * Logs for the client's own threads, because the application's logger can block. One thread writes
 * the warnings in order. A virtual thread must not add any: see {@link Monitor}.
 */
final class Warnings {
  private static final int MAX_WAITING = 100_000;
  private static final ExecutorService WRITER =
      new ThreadPoolExecutor(
          0,
          1,
          1,
          SECONDS,
          new LinkedBlockingQueue<>(MAX_WAITING),
          task -> Session.daemon("warnings", task));

  private static volatile Future<?> last;

  private Warnings() {}

  static void add(String text) {
    add(() -> Session.LOG.log(Level.WARNING, text));
  }

  static synchronized void add(Runnable logging) {
    try {
      last = WRITER.submit(logging);
    } catch (RejectedExecutionException full) {
      // The warning is dropped.
    }
  }

  /** Waits up to a second for the warnings so far. */
  static void flush() throws InterruptedException {
    try {
      if (last != null) {
        last.get(1, SECONDS);
      }
    } catch (TimeoutException | ExecutionException e) {
      // The logger blocks or fails, so there is nowhere to report that.
    }
  }
}

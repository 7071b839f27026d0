package com.github.raftlock;

import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.FutureTask;
import java.util.concurrent.LinkedTransferQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;

/**
 * Enters the monitors that a session's thread needs too. A virtual thread must never own or wait
 * for one: if it is unmounted while all carriers are busy, the session's thread waits behind it,
 * and renews nothing. So a platform thread enters the monitor on its behalf.
 */
final class Monitor {
  private static final Executor PLATFORM = // its queue has no lock
      new ThreadPoolExecutor(
          0,
          1,
          1,
          TimeUnit.SECONDS,
          new LinkedTransferQueue<>(),
          task -> Session.daemon("monitor", task));

  private Monitor() {}

  static void run(Object monitor, Runnable section) {
    call(
        monitor,
        () -> {
          section.run();
          return null;
        });
  }

  /** Runs a section that does not block, and may run it in another thread. */
  static <T> T call(Object monitor, Supplier<T> section) {
    if (!Thread.currentThread().isVirtual()) {
      return enter(monitor, section);
    }
    FutureTask<T> task = new FutureTask<>(() -> enter(monitor, section));
    try {
      PLATFORM.execute(task);
    } catch (OutOfMemoryError noThread) {
      task.run(); // it may be queued too, but runs only once
    }
    boolean interrupted = false;
    try {
      while (true) {
        try {
          return task.get();
        } catch (InterruptedException e) {
          interrupted = true;
        }
      }
    } catch (ExecutionException e) {
      if (e.getCause() instanceof RuntimeException failure) {
        failure.fillInStackTrace(); // the caller's
        throw failure;
      }
      throw (Error) e.getCause();
    } finally {
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }

  private static <T> T enter(Object monitor, Supplier<T> section) {
    synchronized (monitor) {
      return section.get();
    }
  }
}

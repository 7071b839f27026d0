package com.github.raftlock;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;

import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeoutException;

/**
 * Runs the application's code, which may block, outside the session's thread. A few threads serve
 * any number of tasks; only a task that blocks keeps a thread to itself. Each kind of task has its
 * own queue, so that slow callbacks do not delay the interrupt of work.
 *
 * <p>The client uses neither the common pool nor the timeouts of CompletableFuture, because the
 * application can block their threads.
 */
enum Dispatcher {
  CALLBACKS,
  /** An interrupt can close a channel, and wait for that. */
  INTERRUPTS,
  TIMERS;

  private static final int THREADS = 8;
  private static final long BLOCKED_MS = 100;
  private static final ExecutorService WORKERS =
      Executors.newCachedThreadPool(task -> Session.daemon("callback", task));

  private final ScheduledThreadPoolExecutor queue =
      new ScheduledThreadPoolExecutor(THREADS, task -> Session.daemon("dispatch", task));

  Dispatcher() {
    queue.setKeepAliveTime(1, SECONDS);
    queue.allowCoreThreadTimeOut(true);
    queue.setRemoveOnCancelPolicy(true);
  }

  void run(Runnable task) {
    runAfter(0, task);
  }

  Future<?> runAfter(long seconds, Runnable task) {
    return queue.schedule(() -> dispatch(task), seconds, SECONDS);
  }

  private static void dispatch(Runnable task) {
    try {
      WORKERS.submit(task).get(BLOCKED_MS, MILLISECONDS);
    } catch (TimeoutException | ExecutionException | InterruptedException e) {
      // On to the next task.
    } catch (OutOfMemoryError noThread) {
      task.run();
    }
  }
}

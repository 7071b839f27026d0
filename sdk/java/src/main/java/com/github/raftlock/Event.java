package com.github.raftlock;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeoutException;
import java.util.function.Consumer;

/**
 * Something that happens to a hold at most once. Each listener has its own future, so that its
 * timeout or cancellation does not reach the others.
 */
final class Event {
  /** With more futures than this, the application is polling, and gets an unused one again. */
  private static final int MAX_FUTURES = 1000;

  private static final int DISPATCHERS = 8;
  private static final long BLOCKED_MS = 100;
  private static final ExecutorService CALLBACKS =
      Executors.newCachedThreadPool(task -> Session.daemon("callback", task));
  private static final ThreadPoolExecutor DISPATCH =
      new ThreadPoolExecutor(
          DISPATCHERS,
          DISPATCHERS,
          1,
          SECONDS,
          new LinkedBlockingQueue<>(),
          task -> Session.daemon("dispatch", task));

  static {
    DISPATCH.allowCoreThreadTimeOut(true);
  }

  private final Deque<CompletableFuture<String>> futures = new ArrayDeque<>(0);
  private Consumer<CompletableFuture<String>> outcome;

  synchronized CompletableFuture<String> future() {
    CompletableFuture<String> future = new CompletableFuture<>();
    if (outcome != null) {
      outcome.accept(future);
      return future;
    }
    if (futures.size() >= MAX_FUTURES) {
      CompletableFuture<String> last = futures.getLast();
      if (!last.isDone() && last.getNumberOfDependents() == 0) {
        return last;
      }
      futures.removeIf(CompletableFuture::isDone);
    }
    futures.add(future);
    return future;
  }

  /** Completes all futures, unless that was done. If it throws, it can be repeated. */
  synchronized void settle(Consumer<CompletableFuture<String>> how) {
    outcome = outcome == null ? how : outcome;
    while (!futures.isEmpty()) {
      CompletableFuture<String> future = futures.peek();
      run(() -> outcome.accept(future));
      futures.remove();
    }
  }

  /**
   * Runs the application's code, which may block, outside the session's thread. A few threads serve
   * any number of tasks; only a task that blocks keeps a thread to itself.
   */
  static void run(Runnable task) {
    DISPATCH.execute(
        () -> {
          try {
            CALLBACKS.submit(task).get(BLOCKED_MS, MILLISECONDS);
          } catch (TimeoutException | ExecutionException | InterruptedException e) {
            // On to the next task.
          } catch (OutOfMemoryError noThread) {
            task.run();
          }
        });
  }
}

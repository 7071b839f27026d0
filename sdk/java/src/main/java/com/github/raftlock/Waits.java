package com.github.raftlock;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;

/** Waits that an interrupt does not end. The thread is interrupted again afterwards. */
final class Waits {
  private Waits() {}

  /**
   * Returns the future's result, or the fallback after this time. In a ForkJoinPool, the future's
   * own get and join would run the application's tasks while they wait.
   */
  static <T> T await(CompletableFuture<T> future, long ms, T fallback) {
    CountDownLatch done = new CountDownLatch(1);
    future.whenComplete((result, failure) -> done.countDown());
    long end = System.nanoTime() + MILLISECONDS.toNanos(ms);
    uninterruptibly(() -> done.await(end - System.nanoTime(), NANOSECONDS));
    return future.getNow(fallback);
  }

  interface Attempt {
    boolean run() throws InterruptedException;
  }

  /** Repeats the attempt after each interrupt. */
  static boolean uninterruptibly(Attempt attempt) {
    boolean interrupted = false;
    try {
      while (true) {
        try {
          return attempt.run();
        } catch (InterruptedException e) {
          interrupted = true;
        }
      }
    } finally {
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }
}

package com.github.raftlock;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;

/**
 * Something that happens to a hold at most once. Each listener has its own future, so that its
 * timeout or cancellation does not reach the others.
 */
final class Event {
  /** With more futures than this, the application is polling, and gets an unused one again. */
  private static final int MAX_FUTURES = 1000;

  private final Deque<CompletableFuture<String>> futures = new ArrayDeque<>(0);
  private Consumer<CompletableFuture<String>> outcome;

  CompletableFuture<String> future() {
    return Monitor.call(this, this::addFuture);
  }

  private CompletableFuture<String> addFuture() {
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
      Dispatcher.CALLBACKS.run(() -> outcome.accept(future));
      futures.remove();
    }
  }
}

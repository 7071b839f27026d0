package com.github.raftlock;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;

/** Blocks the common pool and the timer of CompletableFuture, as an application's tasks can. */
final class FullPools implements AutoCloseable {
  private final Semaphore exit = new Semaphore(0);

  FullPools() {
    block(CompletableFuture.delayedExecutor(1, TimeUnit.MILLISECONDS, Runnable::run));
    for (int i = 0; i < ForkJoinPool.getCommonPoolParallelism(); i++) {
      block(ForkJoinPool.commonPool());
    }
  }

  private void block(Executor pool) {
    Semaphore entered = new Semaphore(0);
    pool.execute(
        () -> {
          entered.release();
          exit.acquireUninterruptibly();
        });
    entered.acquireUninterruptibly();
  }

  @Override
  public void close() {
    exit.release(Integer.MAX_VALUE);
  }
}

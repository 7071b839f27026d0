package com.github.raftlock;

import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Virtual threads use the client, and then keep all carriers busy for longer than the TTL. */
@Timeout(120)
class VirtualThreadsTest {
  private static final Duration TTL = Duration.ofSeconds(2);

  @AutoClose private final TestAgent agent = new TestAgent();
  private final Client client = agent.client(TTL);
  private volatile long computeUntil;

  @Test
  void afterChecks() throws Exception {
    Lock lock = client.lock("held");
    survives(lock, lock::isValid);
  }

  @Test
  void afterAllOtherCalls() throws Exception {
    Lock lock = client.lock("held");
    survives(
        lock,
        () -> {
          lock.revoked();
          lock.extend(Duration.ofHours(1), Duration.ZERO);
          client.lock(Thread.currentThread().toString()).close();
          return null;
        });
  }

  private void survives(Lock lock, Callable<?> use) throws Exception {
    List<FutureTask<?>> tasks = new ArrayList<>();
    for (int i = 0; i < 25 * Runtime.getRuntime().availableProcessors(); i++) {
      FutureTask<?> task = new FutureTask<>(() -> useAndCompute(use));
      Thread.startVirtualThread(task);
      tasks.add(task);
    }
    TimeUnit.MILLISECONDS.sleep(500);
    computeUntil = System.nanoTime() + TTL.multipliedBy(2).toNanos();
    for (FutureTask<?> task : tasks) {
      task.get();
    }
    assertTrue(lock.isValid(), () -> lock.hold.failure().getMessage());
  }

  private Void useAndCompute(Callable<?> use) throws Exception {
    while (computeUntil == 0) {
      use.call();
    }
    while (System.nanoTime() - computeUntil < 0) {
      Thread.onSpinWait();
    }
    return null;
  }
}

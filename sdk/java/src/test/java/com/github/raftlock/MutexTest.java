package com.github.raftlock;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(120)
class MutexTest {
  @AutoClose private final TestAgent agent = new TestAgent();
  private final Client client = agent.client();
  private final Mutex mutex = client.mutex("m");

  private boolean otherThreadGetsIt() {
    return CompletableFuture.supplyAsync(mutex::tryLock, task -> new Thread(task).start()).join();
  }

  @Test
  void reentrantThroughEveryHandleAndOnlyForItsThread() throws Exception {
    mutex.lock();
    final long token = mutex.token();
    assertTrue(client.mutex("m").tryLock(0, TimeUnit.SECONDS));
    assertFalse(agent.client().mutex("m").tryLock(50, TimeUnit.MILLISECONDS));
    Future<?> foreign = CompletableFuture.runAsync(mutex::unlock, task -> new Thread(task).start());
    Throwable refusal = assertThrows(ExecutionException.class, foreign::get).getCause();
    assertEquals(IllegalMonitorStateException.class, refusal.getClass());
    mutex.unlock();
    assertEquals(token, mutex.token());
    assertFalse(otherThreadGetsIt());
    mutex.unlock();
    assertThrows(IllegalMonitorStateException.class, mutex::unlock);
    assertTrue(otherThreadGetsIt());
  }

  @Test
  void onlyInterruptibleCallsObeyInterrupts() throws Exception {
    Thread.currentThread().interrupt();
    mutex.lock();
    assertTrue(client.mutex("other").tryLock());
    assertThrows(InterruptedException.class, mutex::lockInterruptibly);
    mutex.unlock();
    assertFalse(mutex.isHeldByCurrentThread());
    assertTrue(mutex.tryLock(Long.MAX_VALUE, TimeUnit.DAYS));
  }

  @Test
  void lostLockThrowsUntilItIsUnlocked() throws Exception {
    mutex.lock();
    try (Log log = new Log()) {
      agent.lose("m");
      log.await("lost");
    }
    assertFalse(mutex.isHeldByCurrentThread());
    assertEquals("LOST", assertThrows(RaftLockException.class, mutex::lock).reason());
    assertEquals("LOST", assertThrows(RaftLockException.class, mutex::unlock).reason());
    mutex.lock();
    assertTrue(mutex.isHeldByCurrentThread());
  }

  @Test
  void timedAttemptEndsWithoutCluster() throws Exception {
    agent.disconnect();
    try (Log log = new Log()) {
      assertFalse(mutex.tryLock(10, TimeUnit.MILLISECONDS));
      log.await("not granted");
    }
  }
}

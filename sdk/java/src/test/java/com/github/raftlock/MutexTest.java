package com.github.raftlock;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.lang.ref.WeakReference;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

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
    assertEquals("LOST", assertThrows(RaftLockException.class, mutex::lock).reason());
    assertEquals("LOST", assertThrows(RaftLockException.class, mutex::unlock).reason());
    mutex.lock();
    assertTrue(mutex.isHeldByCurrentThread());
  }

  @Test
  void threadThatKnowsOfTheLossTakesItAgainAndOuterCodeStillLearns() throws Exception {
    mutex.lock();
    try (Log log = new Log()) {
      for (int losses = 0; losses < 2; losses++) {
        agent.lose("m");
        log.await(": lost: ");
        assertFalse(mutex.isHeldByCurrentThread());
        mutex.lock();
        log.await("has not unlocked its lost lock \"m\"");
      }
    }
    assertEquals(client.get("m").orElseThrow().token(), mutex.token());
    mutex.unlock();
    assertTrue(mutex.tryLock());
    mutex.unlock();
    assertEquals("LOST", assertThrows(RaftLockException.class, mutex::token).reason());
    mutex.unlock();
    assertEquals("LOST", assertThrows(RaftLockException.class, mutex::unlock).reason());
    assertThrows(IllegalMonitorStateException.class, mutex::unlock);
  }

  @Test
  void tryLockRefusesRevokedHoldAndKeepsIt() throws Exception {
    try (Client patient = agent.client(Duration.ofHours(1));
        Log log = new Log()) {
      Mutex revoked = patient.mutex("revoked");
      revoked.lock();
      final long token = revoked.token();
      ProcessBuilder admin = new ProcessBuilder("raftlock", "admin", "force-release", "revoked");
      admin.environment().put("RAFTLOCK_ADMIN_SOCKET", agent.adminSocket());
      assertEquals(0, admin.start().waitFor());
      log.await("an administrator revoked it. It lasts until it is released");
      assertFalse(revoked.tryLock(1, TimeUnit.DAYS));
      assertFalse(revoked.tryLock(50, TimeUnit.MILLISECONDS));
      assertFalse(revoked.tryLock());
      revoked.lock();
      revoked.unlock();
      assertEquals(token, revoked.token());
      revoked.unlock();
      assertTrue(revoked.tryLock(1, TimeUnit.MINUTES));
    }
  }

  @Test
  void holdThatNobodyCanReleaseIsLogged() throws Exception {
    try (Log log = new Log()) {
      new Thread(mutex::lock, "forgetful").start();
      log.await("its thread \"forgetful\" has ended without unlocking it");
      client.lock("watched").lost();
      client.lock("limited", new LockOptions().holdAtMost(Duration.ofHours(1)));
      client.lock("dropped");
      System.gc();
      assertTrue(log.await("dropped without close()").startsWith("lock \"dropped\""));
    }
  }

  @Test
  void refusalsOfPollingCallerAreLoggedOnce(@TempDir Path dir) throws Exception {
    String policy =
        """
        rules: [{locks: denied, who: anyone, may: []}, {who: anyone, may: [take]}]
        quotas: [{who: anyone, waiting: 1}]
        """;
    Path file = Files.writeString(dir.resolve("policy.yaml"), policy);
    try (TestAgent strict = new TestAgent("--policy-file", file.toString());
        Log log = new Log()) {
      Client poller = strict.client();
      Callable<?> queue = () -> List.of(poller.lock("crowded"), poller.lock("crowded"));
      Session.daemon("test", new FutureTask<>(queue)).start();
      log.await("this thread waits for");
      for (String name : List.of("denied", "crowded")) {
        Mutex refused = poller.mutex(name);
        for (int i = 0; i < 3; i++) {
          assertThrows(RaftLockException.class, () -> refused.tryLock(1, TimeUnit.MINUTES));
        }
        assertEquals(1, log.count("lock \"" + name + "\": "), name);
      }
    }
  }

  @Test
  void threadsThatEndWithLostHoldsAreForgotten() throws Exception {
    Runnable request =
        () -> {
          mutex.lock();
          agent.lose("m");
          while (mutex.isHeldByCurrentThread()) {
            Thread.yield();
          }
        };
    WeakReference<Thread> first = runInThread(request);
    runInThread(request);
    while (!first.refersTo(null)) {
      System.gc();
      Thread.sleep(10);
    }
  }

  private static WeakReference<Thread> runInThread(Runnable task) throws InterruptedException {
    Thread thread = new Thread(task);
    thread.start();
    thread.join();
    return new WeakReference<>(thread);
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

package com.github.raftlock;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** The client does not wait for threads that the application blocks. */
@Timeout(120)
class BusyApplicationTest {
  private static final Duration HOUR = Duration.ofHours(1);

  @AutoClose private final TestAgent agent = new TestAgent();
  @AutoClose private final Log log = new Log();
  private final Client client = agent.client(HOUR);
  private final Semaphore blocker = new Semaphore(0);

  private Object underLock(String name, Callable<?> work) throws Exception {
    Mutex mutex = client.mutex(name);
    mutex.lock();
    return mutex.runAndUnlock(work);
  }

  private static <T> FutureTask<T> start(Callable<T> call) {
    FutureTask<T> task = new FutureTask<>(call);
    Session.daemon("test", task).start();
    return task;
  }

  @Test
  void timeoutsNeedNoSharedPool() throws Exception {
    try (FullPools full = new FullPools()) {
      Callable<Void> deaf =
          () -> {
            agent.lose("deaf");
            blocker.acquireUninterruptibly();
            return null;
          };
      final Lock lock = client.lock("extended");
      start(() -> underLock("deaf", deaf));
      log.await(": lost: ");
      agent.disconnect();
      Callable<Boolean> extend =
          () -> {
            Thread.currentThread().interrupt();
            lock.extend(HOUR, HOUR);
            return Thread.interrupted();
          };
      assertTrue(start(extend).get(), "the interrupt was lost");
      log.await("has not returned 10 s after it was interrupted");
    } finally {
      blocker.release();
    }
  }

  @Test
  void blockedCallbacksDelayNeitherInterruptsNorWarnings() throws Exception {
    final int callbacks = 1000;
    Lock lock = client.lock("watched");
    for (int i = 0; i < callbacks; i++) {
      lock.lost().thenRun(blocker::acquireUninterruptibly);
    }
    Callable<Void> work =
        () -> {
          agent.lose("watched");
          agent.lose("work");
          TimeUnit.HOURS.sleep(1);
          return null;
        };
    try {
      var lost = assertThrows(RaftLockException.class, () -> underLock("work", work));
      assertEquals("LOST", lost.reason());
      log.await("lock \"work\"");
      int earlier = blocker.getQueueLength();
      assertTrue(earlier < callbacks * 9 / 10, earlier + " callbacks came first");
    } finally {
      blocker.release(callbacks);
    }
  }
}

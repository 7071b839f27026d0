package com.github.raftlock.shedlock;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.time.Duration.ZERO;
import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.github.raftlock.Client;
import com.github.raftlock.Log;
import com.github.raftlock.RaftLockException;
import java.time.Duration;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.FutureTask;
import java.util.concurrent.locks.LockSupport;
import net.javacrumbs.shedlock.core.DefaultLockingTaskExecutor;
import net.javacrumbs.shedlock.core.LockAssert;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockExtender;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.LockingTaskExecutor;
import net.javacrumbs.shedlock.core.LockingTaskExecutor.Task;
import net.javacrumbs.shedlock.core.LockingTaskExecutor.TaskWithResult;
import net.javacrumbs.shedlock.core.SimpleLock;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Runs tasks through ShedLock, with two clients that stand for two hosts. */
@Timeout(120)
class RaftLockProviderTest {
  private static final Duration HOUR = Duration.ofHours(1);
  private static final Duration WEEK = Duration.ofDays(7);

  private final Client here = new Client(null, HOUR);
  private final Client there = new Client(null, HOUR);
  private final LockingTaskExecutor executor =
      new DefaultLockingTaskExecutor(new RaftLockProvider(here));
  private final LockProvider other = new RaftLockProvider(there);

  @AfterEach
  void close() {
    here.close();
    there.close();
  }

  private static LockConfiguration task(String name, Duration atMost, Duration atLeast) {
    return new LockConfiguration(Instant.now(), name, atMost, atLeast);
  }

  @Test
  void taskRunsOnOneHostAtTheSameTime() throws Throwable {
    LockConfiguration task = task("shedlock", HOUR, ZERO);
    TaskWithResult<Boolean> runsElsewhere =
        () -> {
          LockAssert.assertLocked();
          return other.lock(task).isPresent();
        };
    assertEquals(false, executor.executeWithLock(runsElsewhere, task).getResult());
    assertTrue(other.lock(task).isPresent());
    assertFalse(executor.executeWithLock(() -> 1, task).wasExecuted());
  }

  @Test
  void minimumTimeWithoutItsUnitIsWarnedOfOnce() {
    try (Log log = new Log()) {
      for (int ms : new int[] {0, 100, 30, 31}) {
        other.lock(task("unit " + ms, HOUR, Duration.ofMillis(ms))).orElseThrow().unlock();
      }
      assertEquals(1, log.count("lockAtLeastFor is only"));
      assertEquals(1, log.count("lock \"unit 30\": lockAtLeastFor is only 30 ms"));
    }
  }

  @Test
  void taskGetsTheTokenOfItsOwnLock() throws Throwable {
    Task inner =
        () -> {
          assertEquals(there.get("inner").orElseThrow().token(), RaftLockProvider.token());
          LockExtender.extendActiveLock(Duration.ofMillis(300), ZERO);
          there.lock("inner").close();
          assertThrows(RaftLockException.class, RaftLockProvider::token);
        };
    TaskWithResult<Boolean> outer =
        () -> {
          executor.executeWithLock(inner, task("inner", HOUR, ZERO));
          return there.get("outer").orElseThrow().token() == RaftLockProvider.token();
        };
    FutureTask<Void> inNewThread =
        new FutureTask<>(
            () -> {
              var task = task("outer", HOUR, ZERO);
              var result = assertDoesNotThrow(() -> executor.executeWithLock(outer, task));
              assertTrue(result.getResult());
              assertThrows(IllegalStateException.class, RaftLockProvider::token);
            },
            null);
    new Thread(inNewThread).start(); // other tests leave locks in this one
    inNewThread.get();
  }

  @Test
  void taskThatThrowsReleasesTheLock() {
    LockConfiguration task = task("throws", HOUR, ZERO);
    Task failing = () -> Integer.parseInt("x");
    assertThrows(NumberFormatException.class, () -> executor.executeWithLock(failing, task));
    assertTrue(other.lock(task).isPresent());
  }

  @Test
  void secondUnlockDoesNothing() {
    LockConfiguration task = task("unlocked twice", HOUR, ZERO);
    SimpleLock first = other.lock(task).orElseThrow();
    first.unlock();
    assertTrue(other.lock(task).isPresent());
    first.unlock();
    assertTrue(other.lock(task).isEmpty());
    assertThrows(IllegalStateException.class, () -> first.extend(HOUR, ZERO));
  }

  @Test
  void lockAtLeastForOutlastsTheTaskAndTheClient() throws Throwable {
    LockConfiguration task = task("hourly", HOUR, HOUR);
    assertTrue(executor.executeWithLock(() -> 1, task).wasExecuted());
    assertFalse(executor.executeWithLock(() -> 1, task).wasExecuted());
    here.close();
    assertTrue(other.lock(task).isEmpty());
  }

  @Test
  void lockAtLeastForEnds() throws Throwable {
    long began = System.nanoTime();
    Duration atLeast = Duration.ofMillis(500);
    assertTrue(executor.executeWithLock(() -> 1, task("brief", HOUR, atLeast)).wasExecuted());
    there.lock("brief");
    assertTrue(System.nanoTime() - began >= atLeast.toNanos());
  }

  @Test
  void ttlCoversLockAtMostFor() {
    Set<Duration> ttls = new HashSet<>();
    for (long ms = 0; ms < Duration.ofHours(19).toMillis(); ms += 1 + ms / 100) {
      Duration ttl = RaftLockProvider.ttlFor(Duration.ofMillis(ms));
      assertTrue(
          ttl.toMillis() >= ms * 5 / 4 && ttl.toMillis() <= Math.max(2 * ms, 3000), ms + " ms");
      ttls.add(ttl);
    }
    assertTrue(ttls.size() <= 64);
    assertEquals(Duration.ofHours(24), RaftLockProvider.ttlFor(ChronoUnit.FOREVER.getDuration()));
  }

  @Test
  void sessionHasThatTtlAndOutlastsTheClientThatSpringCloses() throws Exception {
    Client bean = new Client();
    LockConfiguration task = task("shutdown", Duration.ofMinutes(10), ZERO);
    final SimpleLock running = new RaftLockProvider(bean).lock(task).orElseThrow();
    bean.close();
    assertTrue(other.lock(task).isEmpty());
    Process get = new ProcessBuilder("raftlock", "get", "shutdown", "--json").start();
    String shown = new String(get.getInputStream().readAllBytes(), UTF_8);
    assertTrue(shown.contains("\"768s\""), shown);
    running.unlock();
    assertTrue(other.lock(task).isPresent());
  }

  @Test
  void extendingKeepsTheTokenAndReplacesBothTimes() throws Exception {
    SimpleLock first = other.lock(task("extended", HOUR, ZERO)).orElseThrow();
    long token = there.get("extended").orElseThrow().token();
    SimpleLock second = first.extend(HOUR, HOUR).orElseThrow();
    assertEquals(token, there.get("extended").orElseThrow().token());
    assertThrows(IllegalStateException.class, first::unlock);
    second.unlock();
    assertTrue(there.get("extended").orElseThrow().kept());

    SimpleLock weekly = other.lock(task("weekly", WEEK, WEEK)).orElseThrow();
    SimpleLock brief = weekly.extend(Duration.ofSeconds(6), ZERO).orElseThrow();
    there.lock("weekly");
    assertTrue(brief.extend(HOUR, ZERO).isEmpty());
    brief.unlock(); // ShedLock does this in a finally block
  }

  @Test
  void lockThatIsTooOldToExtendIsFree() throws Exception {
    SimpleLock lock = other.lock(task("too old", ZERO, ZERO)).orElseThrow();
    while (lock != null) {
      lock = lock.extend(ZERO, ZERO).orElse(null);
      LockSupport.parkNanos(1_000_000);
    }
    assertTrue(there.get("too old").isEmpty());
  }

  @Test
  void lossIsLoggedWhileTheTaskRuns() throws Throwable {
    try (Log log = new Log()) {
      Task hangs = () -> log.await("lost: holdAtMost has passed");
      executor.executeWithLock(hangs, task("logged", ZERO, ZERO));
    }
  }

  @Test
  void lockAtMostForFreesTheLockOfTaskThatHangs() throws Throwable {
    LockConfiguration task = task("hangs", Duration.ofMillis(300), ZERO);
    assertTrue(executor.executeWithLock(() -> there.lock("hangs"), task).getResult().isValid());
    assertFalse(executor.executeWithLock(() -> 1, task).wasExecuted());
  }
}

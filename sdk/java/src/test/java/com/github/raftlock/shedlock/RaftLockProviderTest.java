package com.github.raftlock.shedlock;

import static java.time.Duration.ZERO;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.github.raftlock.Client;
import java.time.Duration;
import java.time.Instant;
import net.javacrumbs.shedlock.core.DefaultLockingTaskExecutor;
import net.javacrumbs.shedlock.core.LockAssert;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.LockingTaskExecutor;
import net.javacrumbs.shedlock.core.LockingTaskExecutor.Task;
import net.javacrumbs.shedlock.core.LockingTaskExecutor.TaskWithResult;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Runs tasks through ShedLock, with two clients that stand for two hosts. */
@Timeout(120)
class RaftLockProviderTest {
  private static final Duration HOUR = Duration.ofHours(1);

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
  void taskThatThrowsReleasesTheLock() {
    LockConfiguration task = task("throws", HOUR, ZERO);
    Task failing = () -> Integer.parseInt("x");
    assertThrows(NumberFormatException.class, () -> executor.executeWithLock(failing, task));
    assertTrue(other.lock(task).isPresent());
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
  void lockAtMostForFreesTheLockOfTaskThatHangs() throws Throwable {
    LockConfiguration task = task("hangs", Duration.ofMillis(300), ZERO);
    assertTrue(executor.executeWithLock(() -> there.lock("hangs"), task).getResult().isValid());
    assertFalse(executor.executeWithLock(() -> 1, task).wasExecuted());
  }
}

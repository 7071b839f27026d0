package com.github.raftlock;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** A client works again after an error in any thread. */
@Timeout(120)
class FullHeapTest {
  private static final LockOptions MINUTE = new LockOptions().timeout(Duration.ofMinutes(1));
  private static Object[] ballast;

  @Test
  void errorAtAnyReadingOfTheClockLeavesNothingBehind() throws Exception {
    AtomicInteger readings = new AtomicInteger();
    Clock failing =
        new Clock(
            "/proc/uptime",
            System::nanoTime,
            () -> {
              if (readings.decrementAndGet() == 0) {
                throw new OutOfMemoryError("on purpose");
              }
              return 0;
            });
    try (Client client = new Client(null, Duration.ofHours(1), Duration.ZERO, failing)) {
      for (int i = 1; i <= 12; i++) {
        readings.set(i);
        while (readings.get() > 0) {
          try {
            client.lock("failing", MINUTE).close();
          } catch (OutOfMemoryError | RaftLockException e) {
            assertTrue(e.getMessage().contains("on purpose"), e.getMessage());
          }
        }
      }
      client.lock("failing", MINUTE);
    }
  }

  @Test
  void realFullHeap() throws Exception {
    runWithSmallHeap(FullHeapTest.class);
  }

  @Test
  void endlessStreamFreesItsLock() throws Exception {
    runWithSmallHeap(EndlessStream.class);
  }

  static final class EndlessStream {
    public static void main(String[] args) throws Exception {
      Mutex mutex = new Client(null, Duration.ofHours(1)).mutex("endless");
      mutex.lock();
      assertThrows(
          OutOfMemoryError.class, () -> mutex.runAndUnlock(() -> IntStream.generate(() -> 1)));
      new Client().lock("endless", MINUTE).close();
    }
  }

  private static void runWithSmallHeap(Class<?> program) throws Exception {
    String java = System.getProperty("java.home") + "/bin/java";
    String path = System.getProperty("java.class.path");
    Process process =
        new ProcessBuilder(java, "-Xmx16m", "-XX:+UseSerialGC", "-cp", path, program.getName())
            .redirectErrorStream(true)
            .start();
    try {
      int status = process.waitFor();
      assertEquals(0, status, new String(process.getInputStream().readAllBytes(), UTF_8));
    } finally {
      process.destroyForcibly();
    }
  }

  public static void main(String[] args) throws Exception {
    final Log log = new Log();
    Client client = new Client(null, Duration.ofHours(1));
    final CompletableFuture<String> lost = client.lock("full heap").lost();
    LockSupport.parkNanos(1); // linking it needs memory
    while (client.session.failure == null) {
      for (int size = 100_000; size > 0; ) {
        try {
          Object[] next = new Object[size];
          next[0] = ballast;
          ballast = next;
        } catch (OutOfMemoryError full) {
          size /= 4;
        }
      }
      LockSupport.parkNanos(100_000_000);
    }
    ballast = null;
    assertTrue(lost.get().contains("OutOfMemoryError"));
    log.await("OutOfMemoryError");
    client.lock("full heap", MINUTE).close();
  }
}

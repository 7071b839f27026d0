package com.github.raftlock;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Runs the clock on virtual time. */
class ClockTest {
  @TempDir Path dir;
  private long nanos = -5_000_000_000L;
  private long timeOfDayMs = 1_700_000_000_000L;
  private long uptimeMs = 70_000;

  private Clock clock() {
    return new Clock(dir.resolve("uptime").toString(), () -> nanos, () -> timeOfDayMs);
  }

  private void pass(long awakeMs, long suspendedMs) {
    nanos += awakeMs * 1_000_000;
    timeOfDayMs += awakeMs + suspendedMs;
    uptimeMs += awakeMs + suspendedMs;
  }

  private void writeUptime() throws IOException {
    Files.writeString(dir.resolve("uptime"), uptimeMs / 10 / 100.0 + " 1.00\n");
  }

  @Test
  void uptimeCountsSuspendsAndTheTimeOfDayDoesNotMatter() throws Exception {
    writeUptime();
    Clock clock = clock();
    for (int ms = 1; ms <= 100; ms++) {
      pass(1, 0);
      timeOfDayMs += 3_600_000;
      writeUptime();
      assertEquals(ms, clock.millis());
    }
    pass(0, 60_000);
    writeUptime();
    assertEquals(60_100, clock.millis());
  }

  @Test
  void withoutUptimeItCountsSuspendsAndNeverGoesBack() {
    Clock clock = clock();
    pass(100, 60_000);
    assertEquals(60_100, clock.millis());
    timeOfDayMs -= 3_600_000;
    assertEquals(60_100, clock.millis());
    pass(100, 1000);
    assertEquals(61_200, clock.millis());
  }

  @Test
  void frequentReadingsDoNotMakeItFast() {
    Clock clock = clock();
    for (int i = 1; i <= 10_000; i++) {
      nanos += 100_000;
      timeOfDayMs += i % 10 == 3 ? 1 : 0;
      clock.millis();
    }
    assertEquals(1000, clock.millis());
  }

  @Test
  void uptimeMayFailAndReturnWithAnotherOrigin() throws Exception {
    writeUptime();
    Clock clock = clock();
    Files.writeString(dir.resolve("uptime"), "");
    pass(2000, 5000);
    assertEquals(7000, clock.millis());
    uptimeMs = 900_000;
    writeUptime();
    assertEquals(7000, clock.millis());
    pass(0, 1000);
    timeOfDayMs += 3_600_000;
    writeUptime();
    assertEquals(8000, clock.millis());
  }
}

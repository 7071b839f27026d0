package com.github.raftlock;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Mistakes in options that the client accepts with a warning. */
@Timeout(120)
class LockOptionsTest {
  private static final Duration HOUR = Duration.ofHours(1);
  private static final String ADVICE = "Make new LockOptions";

  @AutoClose private final Log log = new Log();
  @AutoClose private final Client client = new Client(null, HOUR);

  @Test
  void usedOptionsStillBecomeSharedWithOneWarning() throws Exception {
    LockOptions options = new LockOptions();
    client.lock("options", options).close();
    client.lock("options", options.timeout(HOUR).priority(1).holdAtMost(HOUR)).close();
    client.lock("options", new LockOptions().shared()).close();
    assertEquals(0, log.count(ADVICE));
    client.lock("options", options.shared());
    assertTrue(client.tryLock("options", options).isPresent());
    options.shared();
    assertEquals(1, log.count(ADVICE));
    assertEquals(1, log.count("shared() at " + getClass().getName()));
  }

  @Test
  void lineThatChangesManyOptionsIsWarnedOfOnce() throws Exception {
    for (int i = 0; i < 3; i++) {
      LockOptions options = new LockOptions();
      client.lock("options in a loop", options).close();
      options.permits(2);
    }
    assertEquals(1, log.count("permits() at "));
  }

  @Test
  void nanosecondsAreWarnedOfOnce() {
    for (long nanos : new long[] {0, 1_000_000, 300, 301}) {
      new LockOptions().holdAtLeast(Duration.ofNanos(nanos));
      new Client(null, HOUR, Duration.ofNanos(nanos)).close();
    }
    assertEquals(2, log.count(" is only "));
    assertEquals(2, log.count(" is only 300 ns"));
  }
}

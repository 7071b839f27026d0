package com.github.raftlock;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(120)
class LockOptionsTest {
  private static final Duration HOUR = Duration.ofHours(1);

  @AutoClose private final Client client = new Client(null, HOUR);

  @Test
  void sharedAndPermitsLeaveTheOptionsExclusive() throws Exception {
    LockOptions options = new LockOptions();
    assertSame(options, options.timeout(HOUR).priority(1).holdAtMost(HOUR));
    LockOptions readers = options.shared();
    LockOptions two = options.permits(2);
    for (LockOptions each : new LockOptions[] {readers, two}) {
      try (Lock first = client.lock("options", each);
          Lock second = client.tryLock("options", each).orElseThrow()) {
        assertTrue(first.hold.limit < Long.MAX_VALUE, "the copy has holdAtMost");
      }
    }
    client.lock("options", options);
    assertFalse(client.tryLock("options", options).isPresent());
  }

  @Test
  void tinyRestOfThePeriodSkipsNoJob() throws Exception {
    LockOptions options = new LockOptions().holdAtLeast(Duration.ofNanos(300));
    client.tryLock("rest", options).orElseThrow().close();
  }
}

package com.github.raftlock;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.Test;

/** The helper, as an application's tests use it. */
class TestAgentTest {
  @AutoClose static final TestAgent agent = new TestAgent();

  @AfterEach
  void reset() {
    agent.reset();
  }

  @Test
  void twoClientsContend() throws Exception {
    Client second = agent.client();
    try (Lock lock = agent.client().lock("report")) {
      assertTrue(second.tryLock("report").isEmpty());
    }
    assertTrue(second.tryLock("report").isPresent());
  }

  @Test
  void lockIsLostDuringTheWork() throws Exception {
    Lock lock = agent.client().lock("report");
    agent.lose(lock);
    assertEquals("LOST", assertThrows(RaftLockException.class, lock::token).reason());
  }

  @Test
  void clusterIsUnreachableAndReturns() throws Exception {
    Client client = agent.client();
    agent.disconnect();
    LockOptions brief = new LockOptions().timeout(Duration.ofMillis(100));
    assertThrows(RaftLockException.class, () -> client.lock("report", brief));
    agent.reconnect();
    assertTrue(client.lock("report").isValid());
  }

  @RepeatedTest(2)
  void jobWithMinimumTimeRunsInEachTest() throws Exception {
    LockOptions hourly = new LockOptions().holdAtLeast(Duration.ofHours(1));
    agent.client().tryLock("report", hourly).orElseThrow().close();
    assertTrue(agent.client().tryLock("report", hourly).isEmpty());
  }
}

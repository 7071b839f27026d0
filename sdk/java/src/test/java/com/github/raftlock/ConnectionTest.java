package com.github.raftlock;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.Test;

class ConnectionTest {
  @Test
  void pathThatIsTooLongIsRefusedAtOnce() {
    Duration ttl = Duration.ofSeconds(10);
    new Client("unix:///" + "x".repeat(105), ttl).close();
    for (String path : List.of("/" + "x".repeat(106), "é".repeat(54), "x".repeat(100_000))) {
      String said =
          assertThrows(IllegalArgumentException.class, () -> new Client(path, ttl)).getMessage();
      assertTrue(said.contains("at most 106 bytes") && said.length() < 200, said);
    }
  }

  @Test
  void defaultSocketOnMacIsThatOfMakeRun() {
    String system = System.setProperty("os.name", "Mac OS X");
    try {
      assertTrue(Connection.path("").endsWith("/raftlock-dev/raftlock.sock"));
      assertEquals("/given", Connection.path("/given"));
    } finally {
      System.setProperty("os.name", system);
    }
  }
}

package com.github.raftlock;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.Test;

class ConnectionTest {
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

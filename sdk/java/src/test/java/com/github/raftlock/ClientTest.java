package com.github.raftlock;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.channels.Channels;
import java.nio.channels.ServerSocketChannel;
import java.nio.channels.SocketChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.locks.LockSupport;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.function.Executable;

/** Needs an agent and the CLI: tests/clients runs it. tests/conformance covers the duties. */
@Timeout(120)
class ClientTest {
  private static final Duration HOUR = Duration.ofHours(1);

  private final Client client = new Client(null, Duration.ofHours(24));
  private final ExecutorService threads = Executors.newCachedThreadPool();

  @AfterEach
  void close() {
    threads.shutdownNow();
    client.close();
  }

  private static LockOptions options() {
    return new LockOptions().timeout(Duration.ofMinutes(1));
  }

  private static String raftlock(String args) throws Exception {
    Process process = new ProcessBuilder(("raftlock " + args).split(" ")).start();
    String output = new String(process.getInputStream().readAllBytes(), UTF_8);
    assertEquals(0, process.waitFor(), args);
    return output;
  }

  private static void assertContains(String text, String part) {
    assertTrue(text.contains(part), text);
  }

  private static void assertFails(String reason, String part, Executable call) {
    RaftLockException e = assertThrows(RaftLockException.class, call);
    assertEquals(reason, e.reason());
    assertContains(e.getMessage(), part);
  }

  private static void assertRefused(String part, Executable call) {
    assertContains(assertThrows(IllegalArgumentException.class, call).getMessage(), part);
  }

  @Test
  void optionsReachTheAgent() throws Exception {
    client.lock("shared", options().shared());
    assertTrue(client.tryLock("shared", options().shared()).isPresent());
    assertTrue(client.tryLock("shared", options()).isEmpty());
    assertEquals(0, client.lock("permits", options().permits(2)).permit());
    assertEquals(1, client.lock("permits", options().permits(2)).permit());
    String trace = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
    client.lock("data", options().priority(1).traceparent(trace).metadata(Map.of("a", "größe")));
    assertContains(raftlock("get data --json"), "\"größe\"");
  }

  @Test
  void closedHandleNeverTouchesTheNextHold() throws Exception {
    Lock old = client.lock("twice");
    for (Future<?> closing : List.of(threads.submit(old::close), threads.submit(old::close))) {
      closing.get();
    }
    try (Lock next = client.lock("twice")) {
      old.close();
      assertFalse(old.isValid() || old.lost().isDone());
      assertFails("RELEASED", "it was closed", old::token);
      assertTrue(client.tryLock("twice", options()).isEmpty());
    }
  }

  @Test
  void closeEndsHoldsAndWaitsAndLaterCalls() throws Exception {
    Lock lock = client.lock("closed");
    Future<?> waiting =
        threads.submit(() -> assertFails("CLOSED", "", () -> client.lock("closed")));
    client.close();
    waiting.get();
    assertContains(lock.lost().get(), "the client was closed");
    assertFails("LOST", "the client was closed", lock::close);
    assertFails("CLOSED", "the client was closed", () -> client.tryLock("closed"));
    try (Client next = new Client()) {
      next.lock("closed", options());
    }
  }

  @Test
  void threadsThatShareTheClientExcludeEachOther() throws Exception {
    List<Long> tokens = new ArrayList<>();
    Callable<Void> worker =
        () -> {
          for (int i = 0; i < 10; i++) {
            try (Lock lock = client.lock("threads")) {
              tokens.add(lock.token());
            }
          }
          return null;
        };
    for (Future<Void> done : threads.invokeAll(Collections.nCopies(8, worker))) {
      done.get();
    }
    assertEquals(80, tokens.size());
    assertEquals(tokens.stream().sorted().distinct().toList(), tokens);
  }

  @Test
  void interruptAtAnyMomentGivesTheLockOrLeavesNothing() throws Exception {
    Lock kept = client.lock("bystander");
    for (int i = 0; i < 60; i++) {
      String name = "race " + i;
      var call = new FutureTask<>(() -> lockUnlessInterrupted(name));
      Thread thread = new Thread(call);
      thread.start();
      LockSupport.parkNanos(i * 50_000L);
      thread.interrupt();
      if (call.get()) {
        assertTrue(client.tryLock(name, options()).isEmpty());
      } else {
        client.lock(name, options()); // not even the minimum time is left
      }
    }
    assertTrue(kept.isValid());
  }

  private boolean lockUnlessInterrupted(String name) {
    try {
      assertTrue(client.lock(name, options().holdAtLeast(HOUR)).isValid());
      return true;
    } catch (InterruptedException e) {
      return false;
    }
  }

  @Test
  void interruptedThreadStillReleases() throws Exception {
    Lock lock = client.lock("interrupted");
    LockOptions brief = new LockOptions().timeout(Duration.ofMillis(50));
    assertFails("TIMEOUT", "not granted in 50 ms", () -> client.lock("interrupted", brief));
    Thread.currentThread().interrupt();
    lock.close();
    assertThrows(InterruptedException.class, () -> client.lock("free"));
    client.lock("interrupted", options());
  }

  @Test
  void lossIsAnnouncedAndCallbacksMayBlock() throws Exception {
    Lock lock = client.lock("at most", options().holdAtMost(Duration.ofMillis(200)));
    CompletableFuture<String> heard = new CompletableFuture<>();
    CompletableFuture<Void> finished = new CompletableFuture<>();
    threads.submit(() -> lock.lost().thenApply(heard::complete).thenRun(finished::join));
    assertContains(heard.get(), "holdAtMost has passed");
    assertFails("LOST", "holdAtMost has passed", lock::token);
    client.lock("at most", options());
    finished.complete(null);
  }

  @Test
  void holderHearsWhenItIsAskedAndWhenTheLockIsRevoked() throws Exception {
    try (Lock lock = client.lock("asked")) {
      raftlock("ask asked --why <\"hotfix\">");
      assertContains(lock.asked().get(), "asks for it: <\"hotfix\">");
      raftlock("admin force-release asked --yes");
      assertContains(lock.revoked().get(), "revoked");
      assertTrue(lock.isValid());
    }
  }

  // The agent may take the hang-up for the death of the process, and release its locks (duty 9).
  @Test
  void outOfMemoryInTheReaderLosesHoldsBeforeItHangsUp() throws Exception {
    String socket = System.getenv("RAFTLOCK_SOCKET") + ".memory";
    Session session = new Session(socket, HOUR.toMillis());
    Lock hold = new Lock(session, "held", options(), false);
    Lock other = new Lock(session, "other", options(), false);
    other.fields.put(
        "priority",
        new Object() {
          private int uses;

          @Override
          public String toString() {
            if (++uses > 1) {
              throw new OutOfMemoryError("when the lock is asked for again");
            }
            return "0";
          }
        });
    try (ServerSocketChannel agent = ServerSocketChannel.open(StandardProtocolFamily.UNIX)) {
      agent.bind(UnixDomainSocketAddress.of(socket));
      session.ask(hold);
      session.ask(other);
      try (SocketChannel peer = agent.accept()) {
        String lines =
            """
            {"op":"welcome"}
            {"op":"valid","until":9000000000000}
            {"op":"held","id":2,"token":7}
            {"op":"gone","id":3,"reason":"AGAIN"}
            """;
        peer.write(UTF_8.encode(lines));
        Channels.newInputStream(peer).readAllBytes();
        assertFalse(hold.isValid());
        assertContains(hold.lost().get(), "OutOfMemoryError");
      }
    }
  }

  @Test
  void errorsNameTheCause() throws Exception {
    String socket = System.getenv("RAFTLOCK_SOCKET") + ".java";
    try (Client lonely = new Client(socket, HOUR);
        ServerSocketChannel old = ServerSocketChannel.open(StandardProtocolFamily.UNIX)) {
      LockOptions brief = new LockOptions().timeout(Duration.ofMillis(50));
      String first;
      do { // until the client has tried to connect
        first = assertThrows(RaftLockException.class, () -> lonely.lock("a", brief)).getMessage();
      } while (first.contains("the agent has not answered"));
      assertFails("TIMEOUT", "cannot reach the agent at " + socket, () -> lonely.lock("a", brief));
      assertFails("TIMEOUT", "session: not granted", () -> lonely.connect(Duration.ofMillis(1)));
      old.bind(UnixDomainSocketAddress.of(socket));
      threads.submit(() -> answerAsOldAgent(old));
      assertFails("UNSUPPORTED", "0.3.0", () -> lonely.lock("a"));
    }
  }

  // It answers every connection, because the first may still be that of an earlier call.
  private static Void answerAsOldAgent(ServerSocketChannel server) throws Exception {
    while (true) {
      try (SocketChannel peer = server.accept()) {
        peer.write(UTF_8.encode("HTTP/1.1 400 Bad Request\r\n"));
      }
    }
  }

  @Test
  void wrongArgumentsChangeNothing() throws Exception {
    Lock lock = client.lock("kept");
    for (String name : new String[] {null, "", "a\n", "a".repeat(513), "" + (char) 0xd800}) {
      assertRefused("the name of a lock must have 1 to 512 bytes", () -> client.lock(name));
    }
    assertTrue(lock.isValid());
    assertRefused("from 200 ms to 24 h, got \"PT0S\"", () -> new Client(null, Duration.ZERO));
    assertRefused("timeout must be from 1 ms", () -> options().timeout(Duration.ofSeconds(-1)));
    assertRefused("64 KiB", () -> options().metadata(Map.of("a", "x".repeat(65_536))));
    assertFails("INVALID", "between 1 and 4096", () -> client.lock("a", options().permits(0)));
    assertFails("INVALID", "at most 512 bytes", () -> client.lock("ü".repeat(257)));
    assertFails("INVALID", "shared", () -> client.lock("a", options().shared().permits(2)));
  }

  @Test
  void clockIsTheUptime() throws Exception {
    long before = Clock.millis();
    double seconds = Double.parseDouble(Files.readString(Path.of("/proc/uptime")).split(" ")[0]);
    long uptime = Math.round(seconds * 1000) + Clock.STEP_MS;
    assertTrue(before <= uptime && uptime <= Clock.millis());
  }

  @Test
  void jsonSkipsNestedFieldsAndCutOffLines() {
    String line = "{\"new\": {\"id\":1, \"x\":[\"}\"]}, \"id\": 2, \"why\":\"a,\\n\\\"\\u003c\"}";
    assertEquals("2", Json.decode(line).get("id"));
    assertEquals("a,\n\"<", Json.decode(line).get("why"));
    for (int length = 0; length < line.length(); length++) {
      assertEquals(Map.of(), Json.decode(line.substring(0, length)));
    }
    Map<String, String> odd = Map.of("a\\", "\"\t😀");
    assertEquals(odd, Json.decode(Json.encode(odd)));
  }
}

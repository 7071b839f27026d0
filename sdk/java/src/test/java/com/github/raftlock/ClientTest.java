package com.github.raftlock;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.channels.ServerSocketChannel;
import java.nio.channels.SocketChannel;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.api.io.TempDir;

/** Needs an agent and the CLI: tests/clients runs it. tests/conformance covers the duties. */
@Timeout(120)
class ClientTest {
  private static final Duration HOUR = Duration.ofHours(1);

  private final Client client = new Client(null, Duration.ofHours(24), Duration.ZERO);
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
    client.lock("nulls", options().traceparent(null).metadata(null));
    assertContains(raftlock("get data --json"), "\"größe\"");
  }

  @Test
  void wrongTraceparentIsLoggedAndFailsNoCall() throws Exception {
    try (Log log = new Log()) {
      client.lock("wrong trace", options().traceparent("x".repeat(100_000))).close();
      log.await("traceparent must have the W3C format, got \"xxx");
    }
  }

  @Test
  void closedHandleNeverTouchesTheNextHold() throws Exception {
    Lock old = client.lock("twice");
    for (Future<?> closing : List.of(threads.submit(old::close), threads.submit(old::close))) {
      closing.get();
    }
    try (Lock next = client.lock("twice")) {
      old.close();
      assertFalse(old.isValid());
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

  @Test
  void revokedLeaderStopsAndCampaignsAgain() throws Exception {
    BlockingQueue<Long> tokens = new LinkedBlockingQueue<>();
    Work<RuntimeException> work =
        term -> {
          tokens.add(term.token());
          new CountDownLatch(1).await();
        };
    threads.submit(
        () -> {
          client.lead("deposed", work);
          return null;
        });
    long first = tokens.take();
    raftlock("admin force-release deposed --yes");
    assertTrue(tokens.take() > first);
  }

  @Test
  void lockThatIsTakenAwayAtOnceSaysWhy() throws Exception {
    Lock lock = client.lock("taken");
    raftlock("admin force-release taken --yes --now");
    assertContains(lock.lost().get(), "an administrator revoked it");
  }

  @Test
  void testAgentLosesNoLaterHoldThroughAnOldHandle() throws Exception {
    try (TestAgent agent = new TestAgent()) {
      Client own = agent.client();
      Lock lost = own.lock("a");
      agent.lose(lost);
      Lock next = own.lock("a");
      agent.lose(lost);
      assertEquals(next.token(), own.get("a").orElseThrow().token());
    }
  }

  @Test
  void oneListenerCannotSpoilAnother() throws Exception {
    Lock lock = client.lock("listeners");
    final CompletableFuture<String> first = lock.lost();
    lock.lost().orTimeout(1, TimeUnit.MILLISECONDS).exceptionally(e -> "").get();
    lock.lost().cancel(true);
    lock.lost().complete("not true");
    Set<Object> polled = Stream.generate(lock::lost).limit(10_000).collect(Collectors.toSet());
    assertTrue(polled.size() <= 1000, "polling must not fill the heap");
    client.close();
    assertContains(first.get(), "the client was closed");
    assertTrue(lock.lost().isDone());
  }

  @Test
  void closeEndsEveryFutureButRunsNoListenerOfLoss() throws Exception {
    Lock lock = client.lock("resigns");
    var futures = List.of(lock.lost().thenRun(() -> {}), lock.revoked(), lock.asked());
    assertEquals("lock \"resigns\" with token " + lock.token(), lock.toString());
    lock.close();
    for (Future<?> future : futures) {
      Throwable cause = assertThrows(ExecutionException.class, future::get).getCause();
      assertEquals("RELEASED", ((RaftLockException) cause).reason());
    }
  }

  @Test
  void manyLossesNeedFewThreadsAndBlockedListenersStopNoOther() throws Exception {
    int count = 300;
    int blocked = 20;
    CountDownLatch heard = new CountDownLatch(count);
    CompletableFuture<Void> finished = new CompletableFuture<>();
    Set<Thread> used = ConcurrentHashMap.newKeySet();
    for (int i = 0; i < count; i++) {
      boolean blocks = i < blocked;
      Runnable listener =
          () -> {
            used.add(Thread.currentThread());
            heard.countDown();
            if (blocks) {
              finished.join();
            }
          };
      client.lock("shard " + i).lost().thenRun(listener);
    }
    client.close();
    heard.await();
    finished.complete(null);
    assertTrue(used.size() < count / 3, used.size() + " threads");
  }

  @Test
  void closeKeepsNoLockThatNobodyGot() throws Exception {
    for (int i = 0; i < 40; i++) {
      String name = "closing " + i;
      Client closing = new Client(null, HOUR, Duration.ZERO);
      closing.connect(HOUR);
      Future<?> call = threads.submit(() -> closing.tryLock(name, options().holdAtLeast(HOUR)));
      LockSupport.parkNanos(i * 100_000L);
      closing.close();
      try {
        call.get();
        assertTrue(client.tryLock(name, options()).isEmpty());
      } catch (ExecutionException closed) {
        client.lock(name, options());
      }
    }
  }

  @Test
  void threadThatWaitsForItselfIsWarned() throws Exception {
    try (Log log = new Log();
        Client second = new Client()) {
      client.lock("shared by itself", options().shared());
      client.lock("shared by itself", options().shared());
      Future<?> waiting = threads.submit(() -> second.lock(client.lock("itself").name()));
      String warning = log.await("which it holds");
      assertContains(warning, "lock \"itself\"");
      assertContains(warning, "Client.mutex, but not in coroutines or reactive code");
      assertFalse(waiting.isDone());
    }
  }

  @Test
  void getShowsWhoHoldsTheLock() throws Exception {
    for (String name : List.of("..", "a/../b c?d%#ü", "acquire", "/x//")) {
      assertTrue(client.get(name).isEmpty());
      try (Lock lock = client.lock(name, options().metadata(Map.of("value", "größe")))) {
        LockInfo info = client.get(name).orElseThrow();
        assertEquals(List.of(name, lock.token()), List.of(info.name(), info.token()));
        assertEquals(Map.of("value", "größe"), info.metadata());
        assertFalse(info.owner().isEmpty() || info.kept() || info.shared());
      }
    }
    client.lock("readers", options().shared());
    client.lock("readers", options().shared());
    assertEquals(2, client.get("readers").orElseThrow().holders().size());
    client.lock("done", options().holdAtLeast(HOUR)).close();
    assertTrue(client.get("done").orElseThrow().kept());
    client.close();
    assertFails("CLOSED", "", () -> client.get("done"));
  }

  @Test
  void holderHasTheNameOfItsProgram() throws Exception {
    try (Client named = client.withProgramName("checkout" + "\n".repeat(9 << 20)).withTtl(HOUR)) {
      named.lock("named", options());
      assertEquals("checkout", client.get("named").orElseThrow().holders().getFirst().command());
    }
  }

  @Test
  void minimumTimeCanBeOneYear() throws Exception {
    client.lock("yearly", options().holdAtLeast(Duration.ofDays(366))).close();
    assertTrue(client.tryLock("yearly", options()).isEmpty());
    assertFails("INVALID", "", () -> client.lock("a", options().holdAtLeast(Duration.ofDays(367))));
  }

  @Test
  void testAgentGetsItsFlags() {
    Throwable refusal = assertThrows(RuntimeException.class, () -> new TestAgent("--no-such-flag"));
    assertContains(refusal.getMessage(), "no-such-flag");
  }

  @Test
  void errorsNameTheCause() throws Exception {
    String socket = System.getenv("RAFTLOCK_SOCKET") + ".java";
    try (Client lonely = new Client(socket, HOUR);
        ServerSocketChannel http = ServerSocketChannel.open(StandardProtocolFamily.UNIX)) {
      LockOptions brief = new LockOptions().timeout(Duration.ofMillis(50));
      String first;
      do { // until the client has tried to connect
        first = assertThrows(RaftLockException.class, () -> lonely.lock("a", brief)).getMessage();
      } while (first.contains("the agent has not answered"));
      assertFails("TIMEOUT", "cannot reach the agent at " + socket, () -> lonely.lock("a", brief));
      assertFails("TIMEOUT", "session: not granted", () -> lonely.connect(Duration.ofMillis(1)));
      http.bind(UnixDomainSocketAddress.of(socket));
      threads.submit(() -> answerAsHttpServer(http));
      assertFails("UNSUPPORTED", "not a RaftLock agent", () -> lonely.lock("a"));
    }
  }

  @Test
  void anOldSocketFileIsExplained(@TempDir Path dir) throws Exception {
    Path socket = dir.resolve("s");
    try (ServerSocketChannel gone = ServerSocketChannel.open(StandardProtocolFamily.UNIX)) {
      gone.bind(UnixDomainSocketAddress.of(socket));
    }
    try (Client lonely = new Client(socket.toString(), HOUR)) {
      LockOptions brief = new LockOptions().timeout(Duration.ofMillis(50));
      String text;
      do { // until the client has tried to connect
        text = assertThrows(RaftLockException.class, () -> lonely.lock("a", brief)).getMessage();
      } while (text.contains("the agent has not answered"));
      assertTrue(text.contains("as in a container that mounts it"), text);
    }
  }

  // It answers every connection, because the first may still be that of an earlier call.
  private static Void answerAsHttpServer(ServerSocketChannel server) throws Exception {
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
    LockOptions cut = options().metadata(Map.of("cut", "" + (char) 0xd83d));
    assertFails("INVALID", "half of a surrogate pair", () -> client.lock("a", cut));
    assertFails("INVALID", "shared", () -> client.lock("a", options().shared().permits(2)));
  }

  @Test
  void jsonKeepsNestedFieldsApartAndRefusesCutOffText() throws Exception {
    String line = "{\"new\": {\"id\":1, \"x\":[\"}\"]}, \"id\": 2, \"why\":\"a,\\n\\\"\\u003c\"}";
    assertEquals(2, Json.decode(line).number("id"));
    assertEquals(1, Json.decode(line).object("new").number("id"));
    assertEquals("a,\n\"<", Json.decode(line).text("why", ""));
    assertEquals("absent", Json.decode("{\"why\":null}").text("why", "absent"));
    for (int length = 0; length < line.length(); length++) {
      String part = line.substring(0, length);
      assertThrows(IOException.class, () -> Json.decode(part));
    }
    Map<String, String> odd = Map.of("a\\", "\"\t😀");
    assertEquals(odd, Json.decode(Json.encode(odd)).fields());
  }
}

package com.github.raftlock;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTimeout;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.github.raftlock.shedlock.RaftLockProvider;
import io.opentelemetry.api.trace.Span;
import io.opentelemetry.api.trace.SpanContext;
import io.opentelemetry.api.trace.TraceFlags;
import io.opentelemetry.api.trace.TraceState;
import io.opentelemetry.context.Context;
import java.io.BufferedReader;
import java.io.IOException;
import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.channels.Channels;
import java.nio.channels.ServerSocketChannel;
import java.nio.channels.SocketChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import net.javacrumbs.shedlock.core.LockConfiguration;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Plays the agent, on a clock without /proc/uptime that the test moves, as on a Mac. */
@Timeout(120)
class SessionTest {
  private static final Duration HOUR = Duration.ofHours(1);

  @TempDir Path dir;
  private final AtomicLong suspendedMs = new AtomicLong();
  private final ExecutorService threads = Executors.newCachedThreadPool();
  @AutoClose private final Log log = new Log();
  @AutoClose private ServerSocketChannel agent;
  @AutoClose private SocketChannel peer;
  private BufferedReader lines;
  private Client client;

  @BeforeEach
  void start() throws IOException {
    String socket = dir.resolve("s").toString();
    startAgent();
    Clock clock = new Clock(dir + "/uptime", () -> 0, suspendedMs::get);
    client = new Client(socket, HOUR, Duration.ZERO, clock);
  }

  @AfterEach
  void stop() {
    client.session.close();
    client.session.stopRetryingClose();
    threads.shutdownNow();
  }

  private void startAgent() throws IOException {
    agent = ServerSocketChannel.open(StandardProtocolFamily.UNIX);
    agent.bind(UnixDomainSocketAddress.of(dir.resolve("s")));
  }

  // Returns when the client has failed to connect.
  private void stopAgent() throws IOException, InterruptedException {
    agent.close();
    Files.delete(dir.resolve("s"));
    peer.close();
    awaitPause();
    while (!client.session.trouble.contains("No such file")) {
      Thread.sleep(1);
    }
  }

  private void restartAgent() throws IOException {
    startAgent();
    Monitor.run(client.session, () -> pass(250));
  }

  private Json accept() throws IOException {
    peer = agent.accept();
    lines = new BufferedReader(Channels.newReader(peer, UTF_8));
    Json hello = expect("hello");
    say("{'op':'welcome','protocol':4}\n{'op':'valid','until':3600000}");
    return hello;
  }

  private void say(String line) throws IOException {
    peer.write(UTF_8.encode(line.replace('\'', '"') + "\n"));
  }

  private Json expect(String op) throws IOException {
    Json message;
    do {
      message = Json.decode(lines.readLine());
    } while (Set.of("ping", "program").contains(message.text("op", "")));
    assertEquals(op, message.text("op", ""));
    return message;
  }

  private Lock hold(LockOptions options) throws Exception {
    Future<Lock> call = threads.submit(() -> client.lock("a", options));
    accept();
    say("{'op':'held','id':" + expect("lock").number("id") + ",'token':7}");
    return call.get();
  }

  private void pass(long ms) {
    suspendedMs.addAndGet(ms);
    Monitor.run(client.session, client.session::wake);
  }

  // The client sees the break, and connects after its pause.
  private void awaitPause() throws IOException {
    while (client.session.trouble.isEmpty()) {
      LockSupport.parkNanos(1_000_000);
    }
    peer.close();
    synchronized (client.session) {
      pass(250);
    }
  }

  @Test
  void suspendLosesTheLockAndSaysWhy() throws Exception {
    Lock lock = hold(new LockOptions());
    pass(HOUR.toMillis() - Clock.LAG_MS - 1);
    assertTrue(lock.isValid());
    pass(1);
    log.await("lock \"a\" with token 7: lost: it was not renewed within the TTL");
    assertFalse(lock.isValid());
  }

  @Test
  void unlockTellsOfLossOnlyAfterWelcome() throws Exception {
    LockOptions brief = new LockOptions().holdAtMost(Duration.ofSeconds(1));
    hold(brief);
    pass(2000);
    assertEquals("maximum_time", expect("unlock").text("cause", ""));
    peer.close();
    awaitPause();
    accept();
    assertEquals("", expect("unlock").text("cause", ""));
    Future<Lock> call = threads.submit(() -> client.lock("b", brief));
    say("{'op':'held','id':" + expect("lock").number("id") + ",'token':8}");
    call.get();
    pass(2000);
    assertEquals("maximum_time", expect("unlock").text("cause", ""));
  }

  @Test
  void refusedExtensionOfShedLockIsLogged() throws Exception {
    var task = new LockConfiguration(Instant.now(), "a", HOUR, Duration.ZERO);
    var call = threads.submit(() -> new RaftLockProvider(client).lock(task).orElseThrow());
    accept();
    say("{'op':'held','id':" + expect("lock").number("id") + ",'token':7}");
    final var extending =
        threads.submit(
            () -> assertThrows(RaftLockException.class, () -> call.get().extend(HOUR, HOUR)));
    say("{'op':'changed','id':" + expect("change").number("id") + ",'reason':'DENIED'}");
    extending.get();
    assertEquals(1, log.count("the minimum time stays as it was"));
    say("{'op':'bye','reason':'OK'}"); // the provider has a session of its own
    log.await(": lost: ");
  }

  @Test
  void lockAndUnlockCarryTheCurrentTrace() throws Exception {
    String trace = "a1".repeat(16);
    TraceState state = TraceState.builder().put("k", "v").build();
    var span = Span.wrap(SpanContext.create(trace, "12".repeat(8), TraceFlags.getSampled(), state));
    Context.root()
        .with(span)
        .wrap(threads)
        .submit(
            () -> {
              client.lock("a").close();
              return null;
            });
    accept();
    Json lock = expect("lock");
    say("{'op':'held','id':2,'token':7}");
    for (Json message : List.of(lock, expect("unlock"))) {
      assertTrue(message.text("traceparent", "").contains(trace));
      assertEquals("k=v", message.text("tracestate", ""));
    }
  }

  @Test
  void grantAfterTheDeadlineIsRefusedEvenIfRenewalFollows() throws Exception {
    threads.submit(() -> client.lock("a"));
    accept();
    expect("lock");
    pass(HOUR.toMillis());
    say("{'op':'held','id':2,'token':7}\n{'op':'valid','until':7200000}");
    assertEquals(0, expect("unlock").number("token"));
    say("{'op':'gone','id':2,'reason':'CANCELLED'}");
    assertEquals(3, expect("lock").number("id"));
  }

  @Test
  void idleSessionEndsAndTheNextCallOpensAnother() throws Exception {
    final Future<?> closing = threads.submit(hold(new LockOptions())::close);
    expect("unlock");
    pass(2 * Session.IDLE_MS); // it is not idle before the release is confirmed
    say("{'op':'gone','id':2,'reason':'RELEASED'}");
    closing.get();
    pass(Session.IDLE_MS);
    expect("close");
    threads.submit(() -> client.lock("b"));
    say("{'op':'bye','reason':'OK'}");
    assertEquals(1, accept().number("id"));
    assertEquals("b", expect("lock").text("name", ""));
  }

  @Test
  void closeCancelsWaitsFirstAndResumesIfItHasTo() throws Exception {
    threads.submit(() -> client.lock("a", new LockOptions().holdAtLeast(HOUR)));
    accept();
    expect("lock");
    peer.close();
    while (!client.session.trouble.startsWith("cannot reach")) {
      LockSupport.parkNanos(1_000_000);
    }
    client.session.close();
    assertEquals(1, accept().objects("locks").size());
    assertEquals(0, expect("unlock").number("token"));
    expect("close");
  }

  @Test
  void closeWarnsOnceAndGoesOnUntilTheAgentConfirmsIt() throws Exception {
    hold(new LockOptions().holdAtMost(HOUR));
    stopAgent();
    client.close();
    log.await("close() is not confirmed yet");
    assertTimeout(Duration.ofMillis(Session.PATIENCE_MS), client::close);
    assertEquals(0, log.count("close() is not confirmed yet"));
    restartAgent();
    accept();
    expect("close");
    while (!client.session.trouble.isEmpty()) {
      Thread.sleep(1);
    }
    stopAgent(); // before it has answered
    restartAgent();
    assertEquals(7, accept().objects("locks").get(0).number("token"));
    expect("close");
    Thread talking = client.session.close();
    say("{'op':'bye','reason':'OK'}");
    talking.join();
  }

  @Test
  void closeWithoutLocksDoesNotWaitForTheAgentAndGivesUpWithTheLease() throws Exception {
    threads.submit(() -> client.lock("a"));
    accept();
    expect("lock");
    stopAgent();
    assertTimeout(Duration.ofMillis(Session.PATIENCE_MS), client::close);
    assertEquals(0, log.count("close()"));
    Thread talking = client.session.close();
    pass(HOUR.toMillis());
    talking.join();
  }

  @Test
  void closeWaitsForTheRestOfAnInterruptedRelease() throws Exception {
    final Lock lock = hold(new LockOptions());
    stopAgent();
    Thread.currentThread().interrupt();
    lock.close();
    assertTrue(Thread.interrupted());
    client.session.close();
    Future<?> closing = threads.submit(client::close);
    assertThrows(TimeoutException.class, () -> closing.get(200, TimeUnit.MILLISECONDS));
    pass(Session.PATIENCE_MS);
    closing.get();
    log.await("close() is not confirmed yet");
  }

  @Test
  void lockOfClosedClientDoesNotWaitAgain() throws Exception {
    final Lock lock = hold(new LockOptions());
    stopAgent();
    Thread.currentThread().interrupt();
    lock.close();
    assertTrue(Thread.interrupted());
    pass(Session.PATIENCE_MS);
    assertTimeout(Duration.ofMillis(Session.PATIENCE_MS - 1), client::close);
    assertTimeout(Duration.ofMillis(Session.PATIENCE_MS - 1), lock::close);
  }

  @Test
  void agentThatIsBackIsNotCalledMissing() throws Exception {
    final Lock lock = hold(new LockOptions());
    stopAgent();
    restartAgent();
    peer = agent.accept();
    pass(HOUR.toMillis());
    assertTrue(lock.lost().get().endsWith("the agent has not answered"), lock.lost().get());
  }

  @Test
  void extensionOutlastsTheOldLimitAndIsRepeatedAfterBreak() throws Exception {
    Lock lock = hold(new LockOptions().holdAtMost(Duration.ofSeconds(1)));
    final Future<?> call = threads.submit(() -> lock.extend(HOUR, Duration.ofMinutes(1)));
    assertEquals(60_000, expect("change").number("hold_at_least_ms"));
    pass(2000);
    peer.close();
    awaitPause();
    accept();
    assertEquals(7, expect("change").number("token"));
    say("{'op':'changed','id':2,'reason':'OK'}");
    call.get();
    assertEquals(7, lock.token());
  }

  // The agent may take the hang-up for the death of the process, and release its locks (duty 9).
  @Test
  void errorLosesHoldsBeforeTheHangUpAndKeepsTasksProtected() throws Exception {
    final Lock task = hold(new LockOptions().holdAtMost(Duration.ofMinutes(10)));
    Future<Lock> call = threads.submit(() -> client.lock("b"));
    say("{'op':'held','id':" + expect("lock").number("id") + ",'token':8}");
    final Lock plain = call.get();
    client.session.failure = new OutOfMemoryError("Java heap space");
    Monitor.run(client.session, client.session::wake);
    lines.lines().forEach(untilTheHangUp -> {});
    assertTrue(task.lost().isDone() && plain.lost().get().contains("Java heap space"));
    awaitPause();
    assertEquals(2, accept().objects("locks").size());
    assertEquals(8, expect("unlock").number("token"));
    threads.submit(() -> client.lock("c"));
    expect("lock");
    pass(Duration.ofMinutes(10).toMillis());
    assertEquals(7, expect("unlock").number("token"));
  }
}

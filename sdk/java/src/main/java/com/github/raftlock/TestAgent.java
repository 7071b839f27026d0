package com.github.raftlock;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.SECONDS;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.Future;
import java.util.concurrent.TimeoutException;

/**
 * A real agent for the tests of an application, with faults on command. It runs the program that
 * RAFTLOCK_SIDECAR names, or else raftlock-sidecar from the PATH. It ends with {@link #close} or
 * with the JVM, and leaves nothing behind. In JUnit, make it a field with {@code @AutoClose}.
 */
public final class TestAgent implements AutoCloseable {
  private static final long TIMEOUT_SECONDS = 60;

  private final Queue<Client> clients = new ConcurrentLinkedQueue<>();
  private final CompletableFuture<String> log = new CompletableFuture<>();
  private final Process process;
  private final Json sockets;

  /** Starts an agent, and waits until it can grant a lock. */
  public TestAgent() {
    this(new String[0]);
  }

  /** Starts an agent with these flags, such as "--policy-file" and a path. */
  public TestAgent(String... flags) {
    String named = System.getenv().getOrDefault("RAFTLOCK_SIDECAR", "");
    ProcessBuilder agent = new ProcessBuilder(named.isEmpty() ? "raftlock-sidecar" : named);
    agent.command().add("--test");
    agent.command().addAll(List.of(flags));
    try {
      process = agent.start();
    } catch (IOException e) {
      throw new UncheckedIOException("put raftlock-sidecar on the PATH, or in RAFTLOCK_SIDECAR", e);
    }
    log.completeAsync(this::readLog, task -> Session.daemon("test-agent", task).start());
    sockets = exchange("");
  }

  /** Returns the path of its socket. */
  public String socket() {
    return sockets.text("socket", "");
  }

  /** Returns the path of its admin socket. */
  public String adminSocket() {
    return sockets.text("admin_socket", "");
  }

  /** Returns a new client with the default TTL, which is closed with the agent. */
  public Client client() {
    return client(Duration.ofSeconds(10));
  }

  /** Returns a new client with this TTL, which is closed with the agent. */
  public Client client(Duration ttl) {
    Client client = new Client(socket(), ttl);
    clients.add(client);
    return client;
  }

  /** Takes the lock away, and returns when this handle knows. One that is lost stays so. */
  public void lose(Lock lock) {
    if (lock.isLost()) {
      return;
    }
    lock.token(); // a handle that has ended must not cost the next holder its lock
    CompletableFuture<String> lost = lock.lost();
    command(Map.of("do", "lose", "lock", lock.name()));
    if (Waits.await(lost, SECONDS.toMillis(TIMEOUT_SECONDS), null) == null) {
      throw new CompletionException(
          new TimeoutException(lock + " was not lost: is it a lock of this agent?"));
    }
  }

  /** Takes the lock away from its holders, who learn of it a moment later. */
  public void lose(String name) {
    command(Map.of("do", "lose", "lock", name));
  }

  /** Makes the cluster unreachable. */
  public void disconnect() {
    command(Map.of("do", "disconnect"));
  }

  /** Makes the cluster reachable again. */
  public void reconnect() {
    command(Map.of("do", "reconnect"));
  }

  /** Ends all sessions, with their locks. */
  public void expire() {
    command(Map.of("do", "expire"));
  }

  /** Reconnects, and frees all locks, even those with a minimum time. */
  public void reset() {
    command(Map.of("do", "reset"));
  }

  /** Stops the agent, and closes its clients without waiting for their work. It can be repeated. */
  @Override
  public void close() {
    clients.forEach(client -> client.session.close());
    askToStop();
    Waits.uninterruptibly(() -> process.waitFor(TIMEOUT_SECONDS, SECONDS));
    process.destroyForcibly();
    clients.forEach(client -> client.session.stopRetryingClose());
  }

  private void askToStop() {
    try {
      process.getOutputStream().close();
    } catch (IOException exited) {
      // It has stopped already.
    }
  }

  private void command(Map<String, String> command) {
    String error = exchange(Json.encode(command) + "\n").text("error", "");
    if (!error.isEmpty()) {
      throw new IllegalStateException("the test agent refuses " + command.get("do") + ": " + error);
    }
  }

  private synchronized Json exchange(String line) {
    Future<?> watchdog = Dispatcher.INTERRUPTS.runAfter(TIMEOUT_SECONDS, process::destroyForcibly);
    try {
      process.getOutputStream().write(line.getBytes(UTF_8));
      process.getOutputStream().flush();
      return Json.decode(Objects.toString(process.inputReader(UTF_8).readLine(), ""));
    } catch (IOException e) {
      askToStop();
      String why = Waits.await(log, SECONDS.toMillis(TIMEOUT_SECONDS), "");
      close();
      throw new UncheckedIOException("raftlock-sidecar --test has stopped:\n" + why, e);
    } finally {
      watchdog.cancel(false);
    }
  }

  private String readLog() {
    try {
      return new String(process.getErrorStream().readAllBytes(), UTF_8);
    } catch (IOException e) {
      return "";
    }
  }
}

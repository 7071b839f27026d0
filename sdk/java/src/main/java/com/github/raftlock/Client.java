package com.github.raftlock;

import java.io.File;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.TimeUnit;

/**
 * A client of the agent on this host. One is enough for all threads of a process. It connects when
 * it is first used, and does not keep the JVM alive.
 */
public final class Client implements AutoCloseable {
  private static final String HOST_SOCKET = "/run/raftlock.sock";
  private static final String POD_SOCKET = "/run/raftlock/raftlock.sock";

  private final Session session;

  /** Creates a client for the default socket, with a TTL of 10 s. */
  public Client() {
    this(null, Duration.ofSeconds(10));
  }

  /**
   * Creates a client.
   *
   * @param socket null for RAFTLOCK_SOCKET, else /run/raftlock.sock or /run/raftlock/raftlock.sock
   * @param ttl how long locks outlive a process that hangs or is cut off
   */
  public Client(String socket, Duration ttl) {
    String path = socket != null ? socket : System.getenv().getOrDefault("RAFTLOCK_SOCKET", "");
    long ttlMs = LockOptions.millis("the TTL", ttl, 200, Duration.ofHours(24));
    Clock.millis(); // fail here, and not in a thread, if the host has no /proc
    session = new Session(() -> resolve(path), ttlMs);
  }

  private static String resolve(String socket) {
    boolean inPod = !new File(HOST_SOCKET).exists() && new File(POD_SOCKET).exists();
    String usual = inPod ? POD_SOCKET : HOST_SOCKET;
    return socket.isEmpty() ? usual : socket.replaceFirst("^unix:(//)?", "");
  }

  /** Waits until the agent has opened a session. Call it if the program needs one to start. */
  public void connect(Duration timeout) throws InterruptedException {
    long waitMs = new LockOptions().timeout(timeout).timeoutMs;
    Lock probe = new Lock(session, "", Map.of(), 0);
    session.ask(probe);
    try {
      probe.decided.await(waitMs, TimeUnit.MILLISECONDS);
    } finally {
      session.giveUp(probe, "TIMEOUT", "no session in " + waitMs + " ms");
    }
    if (!probe.endReason.equals("OK")) {
      throw probe.failure();
    }
  }

  /** Waits for the lock, and if necessary for the agent and a leader. Locks are not reentrant. */
  public Lock lock(String name) throws InterruptedException {
    return lock(name, new LockOptions());
  }

  /** Waits for the lock. A wait that is interrupted or times out leaves nothing behind. */
  public Lock lock(String name, LockOptions options) throws InterruptedException {
    return acquire(name, options, false).orElseThrow();
  }

  /** Takes the lock if it is free. */
  public Optional<Lock> tryLock(String name) throws InterruptedException {
    return tryLock(name, new LockOptions());
  }

  /** Takes the lock if it is free. If the cluster does not answer, it throws TIMEOUT. */
  public Optional<Lock> tryLock(String name, LockOptions options) throws InterruptedException {
    return acquire(name, options, true);
  }

  /** Releases all locks and ends all waits. Without an agent, the locks end with their TTL. */
  @Override
  public void close() {
    try {
      session.stop("the client was closed").join(Session.PATIENCE_MS);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  private Optional<Lock> acquire(String name, LockOptions options, boolean once)
      throws InterruptedException {
    Map<String, Object> fields = new HashMap<>(options.fields);
    fields.put("name", LockOptions.text("the name of a lock", name));
    fields.put("try", once);
    Lock lock = new Lock(session, name, fields, options.holdAtMostMs);
    long waitMs = options.timeoutMs > 0 ? options.timeoutMs : Session.PATIENCE_MS;
    if (Thread.interrupted()) {
      throw new InterruptedException();
    }
    session.ask(lock);
    try {
      boolean late = !lock.decided.await(waitMs, TimeUnit.MILLISECONDS);
      if (late && (once || options.timeoutMs > 0)) {
        session.giveUp(lock, "TIMEOUT", "not granted in " + waitMs + " ms");
      } else if (late && !session.trouble.isEmpty()) {
        Session.LOG.log(Level.WARNING, "still waiting for \"{0}\": {1}", name, session.trouble);
      }
      lock.decided.await();
    } catch (InterruptedException e) {
      if (session.giveUp(lock, "CANCELLED", "interrupted")) {
        throw e;
      }
      Thread.currentThread().interrupt(); // the grant came first
    }
    if (lock.token == 0 && !(once && lock.endReason.equals("HELD"))) {
      throw lock.failure();
    }
    return lock.token == 0 ? Optional.empty() : Optional.of(lock);
  }
}

package com.github.raftlock;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import java.util.regex.Pattern;

/**
 * A client of the agent on this host. One is enough for all threads of a process. It connects when
 * it is first used, and does not keep the JVM alive.
 */
public final class Client implements AutoCloseable {
  private static final Pattern NAME = Pattern.compile("[^\\p{Cc}\\p{Cs}]{1,512}");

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
    session = new Session(path.replaceFirst("^unix:(//)?", ""), ttlMs);
  }

  /** Waits until the agent has opened a session. Call it if the program needs one to start. */
  public void connect(Duration timeout) throws InterruptedException {
    acquire("", new LockOptions().timeout(timeout), false);
  }

  /** Waits for the lock, and if necessary for the agent and a leader. Locks are not reentrant. */
  public Lock lock(String name) throws InterruptedException {
    return lock(name, new LockOptions());
  }

  /** Waits for the lock. A wait that is interrupted or times out leaves nothing behind. */
  public Lock lock(String name, LockOptions options) throws InterruptedException {
    return acquire(checked(name), options, false).orElseThrow();
  }

  /** Takes the lock if it is free. */
  public Optional<Lock> tryLock(String name) throws InterruptedException {
    return tryLock(name, new LockOptions());
  }

  /** Takes the lock if it is free. If the cluster does not answer, it throws TIMEOUT. */
  public Optional<Lock> tryLock(String name, LockOptions options) throws InterruptedException {
    return acquire(checked(name), options, true);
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

  private static String checked(String name) {
    String rule = "the name of a lock must have 1 to 512 bytes without control characters";
    LockOptions.require(name != null && NAME.matcher(name).matches(), rule, name);
    return name;
  }

  // A request without a name only waits for the session, and ends with OK.
  private Optional<Lock> acquire(String name, LockOptions options, boolean once)
      throws InterruptedException {
    Lock lock = new Lock(session, name, options, once);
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
    if (lock.token == 0 && !lock.endReason.equals(once ? "HELD" : "OK")) {
      throw lock.failure();
    }
    return lock.token == 0 ? Optional.empty() : Optional.of(lock);
  }
}

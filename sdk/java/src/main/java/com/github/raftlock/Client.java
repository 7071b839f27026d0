package com.github.raftlock;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.lang.System.Logger.Level;
import java.lang.invoke.MethodHandles;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Pattern;

/**
 * A client of the agent on this host. One is enough for all threads of a process. It connects when
 * it is used, disconnects when it is idle, and does not keep the JVM alive.
 */
public final class Client implements AutoCloseable {
  private static final Pattern NAME = Pattern.compile("[^\\p{Cc}\\p{Cs}]{1,512}");

  // A class whose initializer meets a full heap stays broken, so these do not wait for a lock call.
  static {
    try {
      for (Class<?> type : List.of(Lock.class, Event.class, Span.class)) {
        MethodHandles.lookup().ensureInitialized(type);
      }
    } catch (IllegalAccessException e) {
      throw new AssertionError(e);
    }
  }

  final Session session;
  private final Map<Thread, Map<String, Mutex.Hold>> reentrantHolds = new ConcurrentHashMap<>();

  /** Creates a client for the default socket, with a TTL of 10 s. */
  public Client() {
    this(null, Duration.ofSeconds(10));
  }

  /**
   * Creates a client.
   *
   * @param socket null for RAFTLOCK_SOCKET, else /run/raftlock.sock or /run/raftlock/raftlock.sock
   *     (on a Mac, the socket of "make run")
   * @param ttl how long locks outlive a process that hangs or is cut off
   */
  public Client(String socket, Duration ttl) {
    this(socket, ttl, Clock.HOST);
  }

  Client(String socket, Duration ttl, Clock clock) {
    String path = socket != null ? socket : System.getenv().getOrDefault("RAFTLOCK_SOCKET", "");
    long ttlMs = LockOptions.millis("the TTL", ttl, 200, Duration.ofHours(24));
    session = new Session(path.replaceFirst("^unix:(//)?", ""), ttlMs, clock);
  }

  /** Returns another client for the same socket. Closing one does not close the other. */
  public Client withTtl(Duration ttl) {
    return new Client(session.socket, ttl, session.clock);
  }

  /**
   * Waits until the agent has opened a session, which then stays open even if it is idle. Call it
   * if the program needs an agent to start.
   */
  public void connect(Duration timeout) throws InterruptedException {
    acquire("", new LockOptions().timeout(timeout), false);
  }

  /** Waits for the lock, and if necessary for the agent and a leader. It is not reentrant. */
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

  /** Returns a reentrant lock. All that this client returns for one name are the same lock. */
  public Mutex mutex(String name) {
    return new Mutex(this, checked(name), reentrantHolds);
  }

  /** Calls {@link #lead(String, LockOptions, Work)} without options. */
  public <E extends Exception> void lead(String name, Work<E> work) throws E, InterruptedException {
    lead(name, new LockOptions(), work);
  }

  /**
   * Runs an election until this thread is interrupted. It waits for the lock, runs the work in a
   * new thread, and interrupts that if the lock is lost or revoked. When the work has returned, it
   * releases the lock and campaigns again, at most once a second.
   *
   * @throws E if the work fails while it leads
   * @throws RaftLockException with the reason CLOSED, DENIED or INVALID. Others are only logged
   */
  public <E extends Exception> void lead(String name, LockOptions options, Work<E> work)
      throws E, InterruptedException {
    LockOptions.require(options != null && work != null, "lead needs options and work", null);
    new Election<>(this, checked(name), options.copy(), work).run();
  }

  /**
   * Returns who holds the lock, or nothing if it is free. If the cluster does not answer within 5
   * s, it throws TIMEOUT.
   */
  public Optional<LockInfo> get(String name) throws InterruptedException {
    return Reads.get(session, checked(name));
  }

  /** Releases all locks and ends all waits. Without an agent, the locks end with their TTL. */
  @Override
  public void close() {
    try {
      Thread closing = session.close();
      if (closing != null) {
        closing.join(Session.PATIENCE_MS);
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  private static String checked(String name) {
    String rule = "the name of a lock must have 1 to 512 bytes without control characters";
    LockOptions.require(name != null && NAME.matcher(name).matches(), rule, name);
    return name;
  }

  private Optional<Lock> acquire(String name, LockOptions given, boolean once)
      throws InterruptedException {
    LockOptions.require(given != null, "the options must be a LockOptions", null);
    LockOptions options = given.copy();
    options.timeoutMs = once && options.timeoutMs == 0 ? Session.PATIENCE_MS : options.timeoutMs;
    if (Thread.interrupted()) {
      throw new InterruptedException();
    }
    long began = System.nanoTime();
    Lock lock = null;
    try (Span span = new Span("raftlock.acquire", session, name, options)) {
      span.set("try", once);
      span.set("outcome", "cancelled");
      do {
        lock = new Lock(session, name, options, once);
        lock.fields.putAll(span.context);
        session.ask(lock);
        await(lock, began, options.timeoutMs);
      } while (lock.token == 0 && lock.endReason.equals("AGAIN"));
      if (lock.token != 0) {
        span.set("outcome", "held");
        span.set("token", lock.token);
        return Optional.of(lock);
      }
      boolean late = lock.endReason.equals("TIMEOUT");
      boolean busy = lock.endReason.equals("HELD") || late && session.trouble.isEmpty();
      span.fail(late ? "cancelled" : "refused", lock.failure(), !busy);
      if (lock.endReason.equals(once ? "HELD" : "OK")) {
        return Optional.empty();
      }
      throw lock.failure();
    } catch (Error e) {
      if (lock != null) {
        session.abandon(lock, e);
      }
      throw e;
    }
  }

  // Returns when the request is granted or has ended.
  private void await(Lock lock, long began, long timeoutMs) throws InterruptedException {
    boolean lookedAtQueue = false;
    long limitMs = timeoutMs > 0 ? timeoutMs : Session.PATIENCE_MS;
    try {
      while (!session.claim(lock)) {
        if (lock.queued && !lookedAtQueue) {
          lookedAtQueue = true;
          if (lock.waitsForItself()) {
            String text =
                "this thread waits for {0}, which it holds. Only Client.mutex is reentrant";
            Session.LOG.log(Level.WARNING, text, lock);
          }
        }
        long leftMs = limitMs - NANOSECONDS.toMillis(System.nanoTime() - began);
        if (leftMs > 0) {
          lock.news.tryAcquire(leftMs, MILLISECONDS);
        } else if (timeoutMs > 0) {
          session.giveUp(lock, "TIMEOUT", "not granted in " + timeoutMs + " ms");
        } else {
          limitMs = Long.MAX_VALUE;
          if (!session.trouble.isEmpty()) {
            Session.LOG.log(Level.WARNING, "still waiting for {0}: {1}", lock, session.trouble);
          }
        }
      }
    } catch (InterruptedException | RuntimeException e) {
      session.giveUp(lock, "CANCELLED", "interrupted");
      throw e;
    }
  }
}

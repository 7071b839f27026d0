package com.github.raftlock;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;

/**
 * One grant of a lock. Once it is lost or closed, it never becomes valid again. Any thread may use
 * and close it.
 */
public final class Lock implements AutoCloseable {
  /** The holds of all clients, to notice a thread that waits for itself. */
  private static final Set<Lock> HOLDS = ConcurrentHashMap.newKeySet();

  final String name;
  final LockOptions options;
  final Map<String, Object> fields = new HashMap<>();
  final Semaphore news = new Semaphore(0); // wakes the waiting caller
  final CountDownLatch gone = new CountDownLatch(1);
  private final Session session;
  private final Thread taker = Thread.currentThread();
  private final Event lost = new Event();
  private final Event revoked = new Event();
  private final Event asked = new Event();

  // The session's monitor guards these.
  long id;
  long offer; // the token that the agent has sent
  long token; // 0 until the application has the lock (duty 7)
  long limit = Long.MAX_VALUE; // the end of holdAtMost
  long frozen = Long.MAX_VALUE; // no renewal counts beyond this time (duty 5)
  boolean unlocked;
  Map<String, String> releaseTrace = Map.of();
  Change change; // the wanted minimum time, until the agent has answered
  Change sentChange;
  volatile boolean queued;
  volatile boolean isRevoked;
  volatile String endReason; // null until the wait or the hold is over
  private String endMessage;
  private int permit;
  private long minimumEnd; // 0 without a minimum time

  /** A new end of the minimum time. The answer is null, or the refusal. */
  record Change(long end, CompletableFuture<RaftLockException> answer) {}

  Lock(Session session, String name, LockOptions options, boolean once) {
    this.session = session;
    this.name = name;
    this.options = options;
    fields.putAll(options.fields);
    fields.putAll(Map.of("op", "lock", "name", name, "try", once));
  }

  /** Returns the lock's name. */
  public String name() {
    return name;
  }

  /** Reports whether the lock is held now. It reads the clock, so it is right after a pause too. */
  public boolean isValid() {
    return session.isValid(this);
  }

  /** Returns the fencing token. Throws RaftLockException if the lock was lost or closed. */
  public long token() {
    if (!isValid()) {
      throw failure();
    }
    return token;
  }

  /** Returns which of the lock's permits this is, from 0. */
  public int permit() {
    return permit;
  }

  /**
   * Returns a new future that completes with the cause when the lock is lost. If the lock is closed
   * first, it fails with the reason RELEASED. Callbacks may block.
   */
  public CompletableFuture<String> lost() {
    return lost.future();
  }

  /**
   * Returns a new future that completes when an administrator takes the lock away. The lock then
   * lasts one more TTL at most. The future fails if the hold ends first.
   */
  public CompletableFuture<String> revoked() {
    return revoked.future();
  }

  /**
   * Returns a new future that completes with who and why when somebody asks for the lock. You
   * decide. The future fails if the hold ends first.
   */
  public CompletableFuture<String> asked() {
    return asked.future();
  }

  /**
   * Replaces the maximum and the minimum time. Both count from now, and the token stays. It waits
   * up to 5 s for the cluster to confirm a minimum time, and then continues in the background.
   *
   * @throws RaftLockException if the hold has ended, or the minimum time is refused. Nothing has
   *     changed then
   */
  public void extend(Duration holdAtMost, Duration holdAtLeast) {
    LockOptions times = new LockOptions().holdAtMost(holdAtMost).holdAtLeast(holdAtLeast);
    try {
      replace(times);
    } catch (RaftLockException e) {
      awaitExpiry();
      throw e;
    }
  }

  private void replace(LockOptions times) {
    Change wanted;
    long oldLimit;
    synchronized (session) {
      token();
      long now = session.clock.millis();
      oldLimit = limit;
      limit = now + times.holdAtMostMs;
      session.wake();
      if (times.holdAtLeastMs == 0 && minimumEnd <= now && change == null) {
        return;
      }
      wanted = change = new Change(now + times.holdAtLeastMs, new CompletableFuture<>());
    }
    String late = "the minimum time of " + this + " is not confirmed yet";
    RaftLockException refusal =
        wanted
            .answer()
            .completeOnTimeout(new RaftLockException("", late), Session.PATIENCE_MS, MILLISECONDS)
            .join();
    synchronized (session) {
      token();
      if (refusal == null) {
        return;
      }
      // ShedLock's keep-alive asks for the same end again and again. That must not cost the lock
      // while an upgrade is unfinished.
      boolean covered = minimumEnd != 0 && wanted.end() <= minimumEnd + Session.PATIENCE_MS;
      if (!refusal.reason().isEmpty() && !(covered && refusal.reason().equals("UNSUPPORTED"))) {
        limit = oldLimit;
        session.wake();
        throw new RaftLockException(refusal.reason(), refusal.getMessage());
      }
    }
    Session.LOG.log(Level.WARNING, refusal.getMessage());
  }

  // Whoever hears that holdAtMost has passed expects the lock to be free.
  private void awaitExpiry() {
    synchronized (session) {
      if (!unlocked || session.clock.millis() < limit) {
        return;
      }
    }
    try {
      gone.await(Session.PATIENCE_MS, MILLISECONDS);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  /**
   * Releases the lock, and waits up to 5 s for the cluster to confirm it. After that, or after an
   * interrupt, the release continues in the background. It can be repeated.
   *
   * @throws RaftLockException with the reason LOST, if the lock was lost before
   */
  @Override
  public void close() {
    try (Span span = new Span("raftlock.release", session, name, options)) {
      synchronized (session) {
        releaseTrace = span.context;
        if (!session.release(this)) {
          span.fail("refused", failure(), true);
          throw failure();
        }
      }
      span.set("outcome", "unknown");
      if (gone.await(Session.PATIENCE_MS, MILLISECONDS)) {
        span.set("outcome", "released");
      } else {
        Session.LOG.log(Level.WARNING, "the release of lock \"{0}\" is not confirmed yet", name);
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } catch (Error e) {
      session.abandon(this, e);
      throw e;
    }
  }

  @Override
  public String toString() {
    String subject = name.isEmpty() ? "session" : "lock \"" + name + "\"";
    return token == 0 ? subject : subject + " with token " + token;
  }

  void queued() {
    queued = true;
    news.release();
  }

  void offered(long token, int permit) {
    this.offer = token;
    this.permit = permit;
    news.release();
  }

  void begin(long now) {
    token = offer;
    limit = options.holdAtMostMs == 0 ? limit : now + options.holdAtMostMs;
    minimumEnd = options.holdAtLeastMs == 0 ? 0 : now + options.holdAtLeastMs;
    HOLDS.add(this);
  }

  /** Reports whether the thread that made this request has taken the same lock before. */
  boolean waitsForItself() {
    return HOLDS.stream()
        .filter(hold -> hold != this && hold.taker == taker && hold.name.equals(name))
        .anyMatch(hold -> hold.session.socket.equals(session.socket));
  }

  void changed(String reason, String what) {
    if (sentChange != null) {
      boolean ok = reason.equals("OK");
      String refusal = this + ": the minimum time stays as it was: " + what;
      minimumEnd = ok ? sentChange.end() : minimumEnd;
      sentChange.answer().complete(ok ? null : new RaftLockException(reason, refusal));
      change = change == sentChange ? null : change;
      sentChange = null;
    }
  }

  void announceAsked(String by, String why) {
    asked.settle(
        future -> future.complete(by + " asks for it" + (why.isEmpty() ? "" : ": " + why)));
  }

  void announceRevoked() {
    isRevoked = true;
    revoked.settle(future -> future.complete("an administrator revoked it"));
  }

  /**
   * Ends the wait or the hold, which makes it lost unless the reason is RELEASED. Only the first
   * reason counts. If it throws, it can be repeated.
   */
  void end(String reason, String what) {
    if (endReason == null) {
      boolean isLoss = token != 0 && !reason.equals("RELEASED");
      endMessage = this + (isLoss ? ": lost: " : ": ") + what;
      endReason = isLoss ? "LOST" : reason;
      if (isLoss && !session.closed) {
        Event.run(() -> Session.LOG.log(Level.WARNING, endMessage));
      }
    }
    news.release();
    if (token != 0) {
      HOLDS.remove(this);
      if (endReason.equals("LOST")) {
        lost.settle(future -> future.complete(endMessage));
      }
      for (Event event : new Event[] {lost, revoked, asked}) {
        event.settle(future -> future.completeExceptionally(failure()));
      }
      if (change != null) {
        change.answer().complete(null);
      }
    }
  }

  RaftLockException failure() {
    return new RaftLockException(endReason, endMessage);
  }
}

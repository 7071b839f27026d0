package com.github.raftlock;

import java.lang.System.Logger.Level;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;

/**
 * One grant of a lock. Once it is lost or closed, it never becomes valid again. Any thread may use
 * and close it.
 */
public final class Lock implements AutoCloseable {
  final String name;
  final Map<String, Object> fields = new HashMap<>();
  final long holdAtMostMs;
  final CountDownLatch decided = new CountDownLatch(1);
  final CountDownLatch gone = new CountDownLatch(1);
  final CompletableFuture<String> lost = new CompletableFuture<>();
  final CompletableFuture<String> revoked = new CompletableFuture<>();
  final CompletableFuture<String> asked = new CompletableFuture<>();
  private final Session session;

  // The session's monitor guards these.
  long id;
  long token; // 0 until the application has the lock (duty 7)
  int permit;
  long limit = Long.MAX_VALUE; // no renewal extends the hold beyond this time
  String limitCause = "holdAtMost has passed";
  boolean unlockSent;
  String endReason; // null until the wait or the hold is over
  private String endMessage;

  Lock(Session session, String name, LockOptions options, boolean once) {
    this.session = session;
    this.name = name;
    holdAtMostMs = options.holdAtMostMs;
    fields.putAll(options.fields);
    fields.putAll(Map.of("op", "lock", "name", name, "try", once));
  }

  /** Reports whether the lock is held now. It reads the clock, so it is right after a pause too. */
  public boolean isValid() {
    return session.remainingMs(this) > 0;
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

  /** Completes with the cause when the lock is lost. */
  public CompletableFuture<String> lost() {
    return lost;
  }

  /** Completes when an administrator takes the lock away. It lasts one more TTL at most. */
  public CompletableFuture<String> revoked() {
    return revoked;
  }

  /** Completes with who and why when somebody asks for the lock. You decide. */
  public CompletableFuture<String> asked() {
    return asked;
  }

  /**
   * Releases the lock, and waits up to 5 s for the cluster to confirm it. After that, or after an
   * interrupt, the release continues in the background. It can be repeated.
   *
   * @throws RaftLockException with the reason LOST, if the lock was lost before
   */
  @Override
  public void close() {
    if (!session.closeHold(this)) {
      throw failure();
    }
    try {
      if (!gone.await(Session.PATIENCE_MS, TimeUnit.MILLISECONDS)) {
        Session.LOG.log(Level.WARNING, "the release of lock \"{0}\" is not confirmed yet", name);
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  void end(String reason, String what) {
    if (endReason == null) {
      boolean isLoss = token != 0 && !reason.equals("RELEASED");
      String subject = name.isEmpty() ? "session" : "lock \"" + name + "\"";
      endReason = isLoss ? "LOST" : reason;
      endMessage = subject + (isLoss ? " with token " + token + ": lost: " : ": ") + what;
      decided.countDown();
      if (isLoss) {
        announce(lost, endMessage);
      }
    }
  }

  RaftLockException failure() {
    return new RaftLockException(endReason, endMessage);
  }

  // A callback that blocked a thread of the session would stop the renewal of all locks.
  static void announce(CompletableFuture<String> event, String text) {
    event.completeAsync(() -> text, task -> Session.daemon(task).start());
  }
}

package com.github.raftlock;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.lang.System.Logger.Level;
import java.lang.ref.WeakReference;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;

/**
 * One grant of a lock. Once it is lost or closed, it never becomes valid again. Any thread may use
 * and close it. If it is garbage collected without {@link #close}, the lock stays taken, with a
 * warning. To hold it until the process ends, keep it in a field, or use {@link #lost}.
 */
public final class Lock implements AutoCloseable {
  private static final String RAN_TO_ITS_END =
      "The work ran to its end, so its writes may have been committed.";

  final Request hold;
  private final Session session;

  Lock(Request hold) {
    this.hold = hold;
    session = hold.session;
    hold.handle = new WeakReference<>(this);
  }

  /** Returns the lock's name. */
  public String name() {
    return hold.name;
  }

  /** Reports whether the lock is held now. It reads the clock, so it is right after a pause too. */
  public boolean isValid() {
    return session.isValid(hold);
  }

  /** Returns the fencing token. Throws RaftLockException if the lock was lost or closed. */
  public long token() {
    if (!isValid()) {
      throw hold.failure();
    }
    return hold.token;
  }

  /** Returns which of the lock's permits this is, from 0. */
  public int permit() {
    return hold.permit;
  }

  /**
   * Returns a new future that completes with the cause when the lock is lost. If the lock is closed
   * first, it fails with the reason RELEASED. Callbacks may block.
   */
  public CompletableFuture<String> lost() {
    hold.handle = null; // a program that holds a lock until it exits may keep only this future
    return hold.lost.future();
  }

  /**
   * Returns a new future that completes when an administrator takes the lock away. The lock then
   * lasts one more TTL at most. The future fails if the hold ends first.
   */
  public CompletableFuture<String> revoked() {
    return hold.revoked.future();
  }

  /**
   * Returns a new future that completes with who and why when somebody asks for the lock. You
   * decide. The future fails if the hold ends first.
   */
  public CompletableFuture<String> asked() {
    return hold.asked.future();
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
    long oldLimit = hold.limit;
    Request.Change wanted = Monitor.call(session, () -> beginChange(times));
    if (wanted == null) {
      return;
    }
    String late = "the minimum time of " + this + " is not confirmed yet";
    RaftLockException refusal =
        Waits.await(wanted.answer(), Session.PATIENCE_MS, new RaftLockException("", late));
    Monitor.run(session, () -> endChange(wanted, refusal, oldLimit));
    if (refusal != null) {
      Session.LOG.log(Level.WARNING, refusal.getMessage());
    }
  }

  // Returns null if the minimum time stays as it is.
  private Request.Change beginChange(LockOptions times) {
    token();
    long now = session.clock.millis();
    hold.limit = now + times.holdAtMostMs;
    session.wake();
    if (times.holdAtLeastMs == 0 && hold.minimumEnd <= now && hold.change == null) {
      return null;
    }
    hold.change = new Request.Change(now + times.holdAtLeastMs, new CompletableFuture<>());
    return hold.change;
  }

  private void endChange(Request.Change wanted, RaftLockException refusal, long oldLimit) {
    token();
    if (refusal == null) {
      return;
    }
    // ShedLock's keep-alive asks for the same end again and again. That must not cost the lock
    // while an upgrade is unfinished.
    boolean covered = hold.minimumEnd != 0 && wanted.end() <= hold.minimumEnd + Session.PATIENCE_MS;
    if (!refusal.reason().isEmpty() && !(covered && refusal.reason().equals("UNSUPPORTED"))) {
      hold.limit = oldLimit;
      session.wake();
      throw new RaftLockException(refusal.reason(), refusal.getMessage());
    }
  }

  // Whoever hears that holdAtMost has passed expects the lock to be free.
  private void awaitExpiry() {
    if (Monitor.call(session, () -> !hold.unlocked || session.clock.millis() < hold.limit)) {
      return;
    }
    try {
      hold.gone.await(Session.PATIENCE_MS, MILLISECONDS);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  /**
   * Releases the lock, and waits up to 5 s for the cluster to confirm it. After that, or after an
   * interrupt, the release continues in the background. It can be repeated.
   *
   * @throws RaftLockException with the reason LOST, if the lock was lost before. What the work
   *     wrote may have been committed all the same
   */
  @Override
  public void close() {
    try (Span span = new Span("raftlock.release", session, hold.name, hold.options)) {
      Thread caller = Thread.currentThread();
      if (!Monitor.call(session, () -> release(span, caller))) {
        span.fail("refused", hold.failure(), true);
        throw new RaftLockException("LOST", hold.failure().getMessage() + ". " + RAN_TO_ITS_END);
      }
      span.set("outcome", "unknown");
      if (hold.gone.await(Session.PATIENCE_MS, MILLISECONDS)) {
        span.set("outcome", "released");
      } else {
        Session.LOG.log(
            Level.WARNING, "the release of lock \"{0}\" is not confirmed yet", hold.name);
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } catch (Error e) {
      session.abandon(hold, e);
      throw e;
    }
  }

  private boolean release(Span span, Thread caller) {
    hold.releaseTrace = span.context;
    boolean released = session.release(hold);
    if (released && hold.work != null && hold.work.thread != caller) {
      hold.work.tellOfEnd();
    }
    return released;
  }

  @Override
  public String toString() {
    return hold.toString();
  }

  boolean isLost() {
    return !isValid() && hold.endReason.equals("LOST");
  }
}

package com.github.raftlock;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;

/**
 * A reentrant lock that belongs to the thread that took it, like {@link
 * java.util.concurrent.locks.ReentrantLock}. Unlike that, it can be lost. Then {@link #token},
 * locking it again and the last {@link #unlock} throw a RaftLockException with the reason LOST.
 * After that unlock, it can be taken again.
 */
public final class Mutex implements java.util.concurrent.locks.Lock {
  /** A timeout below this is raised for the first attempt, so that a free lock is granted. */
  private static final long ANSWER_MS = 1000;

  private static final long FOREVER_MS = LockOptions.LONGEST.toMillis();

  private final Client client;
  private final String name;
  private final Map<Thread, Map<String, Hold>> holds;
  private volatile boolean warned;

  /** A thread's hold. Unlocking it needs no memory, so a full heap cannot leave it behind. */
  static final class Hold {
    private final Lock lock;
    private long count = 1;

    private Hold(Lock lock) {
      this.lock = lock;
    }
  }

  Mutex(Client client, String name, Map<Thread, Map<String, Hold>> holds) {
    this.client = client;
    this.name = name;
    this.holds = holds;
  }

  @Override
  public void lock() {
    uninterruptibly(() -> reenter() || enter(client.lock(name)));
  }

  @Override
  public void lockInterruptibly() throws InterruptedException {
    checkInterrupt();
    if (!reenter()) {
      enter(client.lock(name));
    }
  }

  /** Takes the lock if it is free. If the cluster does not answer in 5 s, it returns false. */
  @Override
  public boolean tryLock() {
    return uninterruptibly(() -> reenter() || tryOnce(Session.PATIENCE_MS));
  }

  /** Waits for the lock. However short the time is, the cluster has 1 s to answer. */
  @Override
  public boolean tryLock(long time, TimeUnit unit) throws InterruptedException {
    checkInterrupt();
    long began = System.nanoTime();
    long waitMs = Math.max(0, Math.min(unit.toMillis(time), FOREVER_MS));
    if (reenter() || tryOnce(Math.max(ANSWER_MS, Math.min(waitMs, Session.PATIENCE_MS)))) {
      return true;
    }
    long leftMs = waitMs - TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - began);
    try {
      return leftMs > 0 && enter(client.lock(name, within(leftMs)));
    } catch (RaftLockException e) {
      rethrowUnlessTimeout(e);
      return false;
    }
  }

  /** Undoes one lock of this thread. The last one releases the lock. */
  @Override
  public void unlock() {
    Hold hold = hold();
    if (--hold.count == 0) {
      Map<String, Hold> own = holds.get(Thread.currentThread());
      own.remove(name);
      if (own.isEmpty()) {
        holds.remove(Thread.currentThread());
      }
      hold.lock.close();
    }
  }

  /** Returns the fencing token of this thread's hold. */
  public long token() {
    return hold().lock.token();
  }

  /** Reports whether this thread holds the lock, and has not lost it. */
  public boolean isHeldByCurrentThread() {
    Hold hold = holdOrNull();
    return hold != null && hold.lock.isValid();
  }

  /** Throws UnsupportedOperationException. */
  @Override
  public Condition newCondition() {
    throw new UnsupportedOperationException("a distributed lock has no conditions");
  }

  @Override
  public String toString() {
    return "lock \"" + name + "\"";
  }

  private Hold holdOrNull() {
    Map<String, Hold> own = holds.get(Thread.currentThread());
    return own == null ? null : own.get(name);
  }

  private Hold hold() {
    Hold hold = holdOrNull();
    if (hold == null) {
      throw new IllegalMonitorStateException("You do not own " + this + " in this thread");
    }
    return hold;
  }

  private boolean enter(Lock lock) {
    try {
      holds
          .computeIfAbsent(Thread.currentThread(), none -> new HashMap<>())
          .put(name, new Hold(lock));
      return true;
    } catch (Error e) {
      client.session.abandon(lock, e);
      throw e;
    }
  }

  private boolean reenter() {
    Hold hold = holdOrNull();
    if (hold != null) {
      hold.lock.token(); // throws if it is lost
      hold.count++;
    }
    return hold != null;
  }

  private boolean tryOnce(long timeoutMs) throws InterruptedException {
    try {
      Optional<Lock> lock = client.tryLock(name, within(timeoutMs));
      warned = false;
      return lock.isPresent() && enter(lock.get());
    } catch (RaftLockException e) {
      rethrowUnlessTimeout(e);
      if (!warned) { // once for each outage, because callers poll
        warned = true;
        Session.LOG.log(Level.WARNING, e.getMessage());
      }
      return false;
    }
  }

  private static LockOptions within(long ms) {
    return new LockOptions().timeout(Duration.ofMillis(ms));
  }

  private static void rethrowUnlessTimeout(RaftLockException e) {
    if (!e.reason().equals("TIMEOUT")) {
      throw e;
    }
  }

  private static void checkInterrupt() throws InterruptedException {
    if (Thread.interrupted()) {
      throw new InterruptedException();
    }
  }

  private interface Attempt {
    boolean run() throws InterruptedException;
  }

  private static boolean uninterruptibly(Attempt attempt) {
    boolean interrupted = false;
    try {
      while (true) {
        try {
          return attempt.run();
        } catch (InterruptedException e) {
          interrupted = true;
        }
      }
    } finally {
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }
}

package com.github.raftlock;

import static com.github.raftlock.Waits.uninterruptibly;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.Condition;

/**
 * A reentrant lock that belongs to the thread that took it, like {@link
 * java.util.concurrent.locks.ReentrantLock}. Unlike that, it can be lost. Then {@link #token},
 * locking it again and the last {@link #unlock} throw a RaftLockException with the reason LOST. It
 * can be taken again after that unlock, or once {@link #isHeldByCurrentThread} has said false.
 *
 * <p>In the second case the client logs a warning, and outer code that still uses the lost hold
 * gets LOST. The client remembers a lost hold until its thread unlocks it.
 *
 * <p>Coroutines and reactive tasks share threads, so they need docs/reactive.md. Java cannot tell
 * Kotlin's coroutines apart. So one that locks a mutex which its thread holds gets an
 * IllegalStateException, unless it does so in its own work of {@link #runAndUnlock}. So does any
 * other task of a thread whose coroutine holds it.
 */
public final class Mutex implements java.util.concurrent.locks.Lock {
  /** A timeout below this is raised for the first attempt, so that a free lock is granted. */
  private static final long ANSWER_MS = 1000;

  private static final long FOREVER_MS = LockOptions.LONGEST.toMillis();

  private final Client client;
  private final String name;
  private final Map<Thread, Map<String, Hold>> holds;
  private final Failures failedTries;
  private final Failures failedWaits;
  private final boolean forWork;

  /**
   * Logs the first of a run of failures with one reason. Spring's leader initiator polls with
   * tryLock and hides its exceptions, so nothing else would tell why nobody leads.
   */
  private static final class Failures {
    private final AtomicReference<String> reason = new AtomicReference<>();

    void add(RaftLockException failure) {
      if (!failure.reason().equals(reason.getAndSet(failure.reason()))) {
        Session.LOG.log(Level.WARNING, failure.getMessage());
      }
    }

    void end() {
      reason.set(null);
    }
  }

  /** A thread's hold. Unlocking it needs no memory, so a full heap cannot leave it behind. */
  static final class Hold {
    private final Lock lock;
    private boolean ofCoroutine; // it may be suspended while other tasks use the thread
    private long count = 1;
    private boolean disowned; // the thread was told that it does not hold the lock
    private boolean logged;
    private Hold replaced; // a lost hold, which outer code may still use and unlock

    private Hold(Lock lock) {
      this.lock = lock;
    }
  }

  Mutex(Client client, String name, Map<Thread, Map<String, Hold>> holds) {
    this.client = client;
    this.name = name;
    this.holds = holds;
    failedTries = new Failures();
    failedWaits = new Failures();
    forWork = false;
  }

  private Mutex(Mutex same) {
    client = same.client;
    name = same.name;
    holds = same.holds;
    failedTries = same.failedTries;
    failedWaits = same.failedWaits;
    forWork = true;
  }

  /**
   * For adapters: returns this mutex for a lock that {@link #runAndUnlock} follows at once. No
   * coroutine can be suspended with such a lock, so it needs no slow look at the stack.
   */
  public Mutex forWork() {
    return new Mutex(this);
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

  /**
   * Takes the lock if it is free. It returns false if the cluster does not answer in 5 s, and if an
   * administrator has revoked this thread's hold. It throws a refusal such as DENIED.
   */
  @Override
  public boolean tryLock() {
    return !disownIfRevoked()
        && uninterruptibly(() -> tryReenter() || tryOnce(Session.PATIENCE_MS));
  }

  /**
   * Waits for the lock. However short the time is, the cluster has 1 s to answer. It does not enter
   * a revoked hold again: the first such call returns false at once.
   */
  @Override
  public boolean tryLock(long time, TimeUnit unit) throws InterruptedException {
    checkInterrupt();
    if (disownIfRevoked()) {
      return false;
    }
    long began = System.nanoTime();
    long waitMs = Math.max(0, Math.min(unit.toMillis(time), FOREVER_MS));
    if (tryReenter() || tryOnce(Math.max(ANSWER_MS, Math.min(waitMs, Session.PATIENCE_MS)))) {
      return true;
    }
    long leftMs = waitMs - TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - began);
    return leftMs > 0 && waitFor(leftMs);
  }

  /** Undoes one lock of this thread. The last one releases the lock. */
  @Override
  public void unlock() {
    Hold hold = hold();
    if (--hold.count == 0) {
      Map<String, Hold> own = holds.get(Thread.currentThread());
      if (hold.replaced != null) {
        own.put(name, hold.replaced);
      } else {
        own.remove(name);
      }
      if (own.isEmpty()) {
        holds.remove(Thread.currentThread());
      }
      hold.lock.close();
    }
  }

  /**
   * For adapters: runs work in this thread, which has locked the mutex, and then undoes that lock.
   * The work is interrupted like that of {@link Client#lead}. Its own exception wins over LOST,
   * unless it only reports that interrupt.
   *
   * <p>If this unlock is the last, the result cannot run after it. A future is awaited, also in an
   * array, collection or map. A stream is read to its end, and replaced by one with the same
   * elements.
   *
   * @throws IllegalStateException for a result that only its consumer would start, such as a Mono,
   *     and for a delayed or periodic task, which is cancelled
   */
  public <T> T runAndUnlock(Callable<T> work) throws Exception {
    Hold own = hold();
    Request hold = own.lock.hold;
    boolean nested = hold.work != null; // only this thread sets it
    ManagedWork managed = nested ? null : new ManagedWork(hold, Thread.currentThread());
    try (AutoCloseable finishing = nested ? null : managed::finish;
        AutoCloseable unlocking = this::unlock) {
      return nested ? work.call() : managed.call(() -> finish(own, work.call()));
    }
  }

  // If the mutex stays locked, outer code can still finish the result under the lock.
  private static <T> T finish(Hold own, T result) throws ReflectiveOperationException {
    return own.count > 1 ? result : new LateWork(own.lock.hold).finish(result);
  }

  /** Returns the fencing token of this thread's hold. */
  public long token() {
    return hold().lock.token();
  }

  /** Reports whether this thread holds the lock, and has not lost it. */
  public boolean isHeldByCurrentThread() {
    Hold hold = holdOrNull();
    boolean held = hold != null && hold.lock.isValid();
    if (hold != null && !held) {
      disown(hold);
    }
    return held;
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
      Hold hold = new Hold(lock);
      hold.ofCoroutine = !forWork && Coroutines.isRunning();
      Hold lost = holdOrNull();
      if (lost != null) {
        if (!lost.logged) {
          lost.logged = true;
          String text = "this thread takes {0} again, and has not unlocked its lost {1}";
          Session.LOG.log(Level.WARNING, text, this, lost.lock);
        }
        lost.count += lost.replaced == null ? 0 : lost.replaced.count;
        lost.replaced = null;
        hold.replaced = lost;
      }
      holds.computeIfAbsent(Thread.currentThread(), none -> new HashMap<>()).put(name, hold);
      lock.hold.needsTaker = true;
      return true;
    } catch (Error e) {
      client.session.abandon(lock.hold, e);
      throw e;
    }
  }

  private boolean reenter() {
    Hold hold = holdOrNull();
    if (hold == null || hold.disowned && !hold.lock.isValid()) {
      return false;
    }
    hold.lock.token(); // throws if it is lost
    // Work cannot suspend, so under it only a coroutine that runs inside it can be another one.
    boolean working = hold.lock.hold.work != null;
    if (working ? Coroutines.isRunningInsideWork() : hold.ofCoroutine || Coroutines.isRunning()) {
      throw new IllegalStateException(
          this
              + " belongs to a thread, and this thread holds it already, perhaps for another"
              + " coroutine. In coroutines, use withLock of docs/reactive.md");
    }
    hold.count++;
    return true;
  }

  private boolean tryReenter() {
    Hold hold = holdOrNull();
    return hold != null && !hold.disowned && reenter();
  }

  // Spring's leader initiator polls with tryLock. After false it stops leading, and never unlocks.
  // After an exception it would unlock first, and so overlap with the next leader.
  private boolean disownIfRevoked() {
    Hold hold = holdOrNull();
    if (hold == null || hold.disowned || !hold.lock.hold.isRevoked || !hold.lock.isValid()) {
      return false;
    }
    disown(hold);
    return true;
  }

  // A thread that hears this may never unlock. So this also forgets such threads that have ended.
  private void disown(Hold hold) {
    if (!hold.disowned) {
      hold.disowned = true;
      holds.keySet().removeIf(thread -> !thread.isAlive());
    }
  }

  private boolean tryOnce(long timeoutMs) throws InterruptedException {
    try {
      Optional<Lock> lock = client.tryLock(name, within(timeoutMs));
      failedTries.end();
      return lock.isPresent() && enter(lock.get());
    } catch (RaftLockException e) {
      failedTries.add(e);
      if (!isTimeout(e)) {
        throw e;
      }
      return false;
    }
  }

  private boolean waitFor(long timeoutMs) throws InterruptedException {
    boolean granted = false;
    try {
      granted = enter(client.lock(name, within(timeoutMs)));
    } catch (RaftLockException e) {
      if (!isTimeout(e)) {
        failedWaits.add(e);
        throw e;
      }
    }
    failedWaits.end();
    return granted;
  }

  private static LockOptions within(long ms) {
    return new LockOptions().timeout(Duration.ofMillis(ms));
  }

  private static boolean isTimeout(RaftLockException e) {
    return e.reason().equals("TIMEOUT");
  }

  private static void checkInterrupt() throws InterruptedException {
    if (Thread.interrupted()) {
      throw new InterruptedException();
    }
  }
}

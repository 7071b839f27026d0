package com.github.raftlock.spring;

import com.github.raftlock.Client;
import com.github.raftlock.Mutex;
import java.lang.ref.WeakReference;
import java.time.Duration;
import java.util.Map;
import java.util.Objects;
import java.util.WeakHashMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.springframework.integration.support.locks.ExpirableLockRegistry;
import org.springframework.integration.util.CheckedCallable;
import org.springframework.integration.util.CheckedRunnable;

/**
 * Keeps Spring Integration's locks in RaftLock. Unused locks take no memory, so nothing has to
 * expire them. Only this class needs Spring Integration on the class path.
 *
 * <p>The work of executeLocked is interrupted if its lock is lost or revoked, or the client is
 * closed. All four forms are declared here, because Spring Integration 7 would erase the types of
 * inherited ones.
 *
 * <p>executeLocked waits for a future that the work returns, reads a stream to its end, and refuses
 * a Mono: see {@link Mutex#runAndUnlock}. Its locks belong to a thread, so Kotlin coroutines and
 * Reactor need docs/reactive.md.
 */
public final class RaftLockRegistry implements ExpirableLockRegistry {
  private final Client client;
  private final String prefix;
  // A key is the very string that its Mutex has as its name, so both are collected together.
  private final Map<String, WeakReference<Mutex>> locks = new WeakHashMap<>();

  /**
   * Creates a registry with a client of its own, which Spring does not close while work still runs.
   *
   * @param prefix goes before each key to make the lock's name, such as "billing/"
   */
  public RaftLockRegistry(String prefix) {
    this(new Client(), prefix);
  }

  /** Creates a registry that uses this client: see {@link Client#close}. */
  public RaftLockRegistry(Client client, String prefix) {
    this.client = Objects.requireNonNull(client, "client");
    this.prefix = Objects.requireNonNull(prefix, "prefix");
  }

  @Override
  public synchronized Mutex obtain(Object key) {
    if (!(key instanceof String)) {
      throw new IllegalArgumentException(
          "the key of a lock must be a String, got %.60s".formatted(key));
    }
    String name = prefix + key;
    WeakReference<Mutex> known = locks.get(name);
    Mutex mutex = known == null ? null : known.get();
    if (mutex == null) {
      mutex = client.mutex(name);
      locks.remove(name); // put would keep the old key
      locks.put(name, new WeakReference<>(mutex));
    }
    return mutex;
  }

  @Override
  public <E extends Throwable> void executeLocked(Object key, CheckedRunnable<E> work)
      throws E, InterruptedException {
    executeLocked(key, asCallable(work));
  }

  @Override
  public <T, E extends Throwable> T executeLocked(Object key, CheckedCallable<T, E> work)
      throws E, InterruptedException {
    Mutex mutex = obtain(key);
    mutex.forWork().lockInterruptibly();
    return runAndUnlock(mutex, work);
  }

  @Override
  public <E extends Throwable> void executeLocked(
      Object key, Duration wait, CheckedRunnable<E> work)
      throws E, InterruptedException, TimeoutException {
    executeLocked(key, wait, asCallable(work));
  }

  @Override
  public <T, E extends Throwable> T executeLocked(
      Object key, Duration wait, CheckedCallable<T, E> work)
      throws E, InterruptedException, TimeoutException {
    Mutex mutex = obtain(key);
    if (!mutex.forWork().tryLock(wait.toMillis(), TimeUnit.MILLISECONDS)) {
      throw new TimeoutException(mutex + " was not granted in " + wait.toMillis() + " ms");
    }
    return runAndUnlock(mutex, work);
  }

  /** Forgets the lock objects of any age. That affects no hold, and is never necessary. */
  @Override
  public synchronized void expireUnusedOlderThan(long age) {
    locks.clear();
  }

  @SuppressWarnings("unchecked") // the work throws no other checked exception
  private static <T, E extends Throwable> T runAndUnlock(Mutex mutex, CheckedCallable<T, E> work)
      throws E {
    try {
      return mutex.runAndUnlock(() -> ((CheckedCallable<T, Exception>) work).call());
    } catch (Exception e) {
      throw (E) e;
    }
  }

  private static <E extends Throwable> CheckedCallable<Void, E> asCallable(
      CheckedRunnable<E> work) {
    return () -> {
      work.run();
      return null;
    };
  }
}

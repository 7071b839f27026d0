package com.github.raftlock.spring;

import com.github.raftlock.Client;
import com.github.raftlock.Mutex;
import java.lang.ref.WeakReference;
import java.util.Map;
import java.util.Objects;
import java.util.WeakHashMap;
import org.springframework.integration.support.locks.ExpirableLockRegistry;

/**
 * Keeps Spring Integration's locks in RaftLock. Unused locks take no memory, so nothing has to
 * expire them. Only this class needs Spring Integration on the class path.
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

  /** Creates a registry that uses this client. Closing the client releases the locks. */
  public RaftLockRegistry(Client client, String prefix) {
    this.client = Objects.requireNonNull(client, "client");
    this.prefix = Objects.requireNonNull(prefix, "prefix");
  }

  @Override
  public synchronized Mutex obtain(Object key) {
    if (!(key instanceof String)) {
      throw new IllegalArgumentException("the key of a lock must be a String, got " + key);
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

  /** Forgets the lock objects of any age. That affects no hold, and is never necessary. */
  @Override
  public synchronized void expireUnusedOlderThan(long age) {
    locks.clear();
  }
}

package com.github.raftlock.shedlock;

import com.github.raftlock.Client;
import com.github.raftlock.Lock;
import com.github.raftlock.LockOptions;
import com.github.raftlock.RaftLockException;
import java.lang.System.Logger.Level;
import java.util.Objects;
import java.util.Optional;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;

/**
 * Keeps ShedLock's locks in RaftLock. If the process dies, its lock is free once lockAtLeastFor has
 * passed, without waiting for lockAtMostFor. Only this class needs ShedLock on the class path.
 */
public final class RaftLockProvider implements LockProvider {
  private static final System.Logger LOG = System.getLogger("com.github.raftlock");

  private final Client client;

  /** Creates a provider. The caller closes the client. */
  public RaftLockProvider(Client client) {
    this.client = Objects.requireNonNull(client, "client");
  }

  @Override
  public Optional<SimpleLock> lock(LockConfiguration task) {
    LockOptions options =
        new LockOptions().holdAtLeast(task.getLockAtLeastFor()).holdAtMost(task.getLockAtMostFor());
    try {
      return client.tryLock(task.getName(), options).map(lock -> () -> unlock(lock));
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      return Optional.empty();
    }
  }

  // ShedLock unlocks in a finally block, where an exception would hide the task's own result.
  private static void unlock(Lock lock) {
    try {
      lock.close();
    } catch (RaftLockException lost) {
      LOG.log(Level.WARNING, "the task outlasted its lock: {0}", lost.getMessage());
    }
  }
}

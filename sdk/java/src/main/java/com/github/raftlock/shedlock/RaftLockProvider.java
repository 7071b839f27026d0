package com.github.raftlock.shedlock;

import com.github.raftlock.Client;
import com.github.raftlock.Lock;
import com.github.raftlock.LockOptions;
import com.github.raftlock.RaftLockException;
import java.lang.System.Logger.Level;
import java.lang.ref.WeakReference;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;
import net.javacrumbs.shedlock.core.ClockProvider;
import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;

/**
 * Keeps ShedLock's locks in RaftLock. If the process dies, its lock is free once lockAtLeastFor has
 * passed, without waiting for lockAtMostFor. Only this class needs ShedLock on the class path.
 *
 * <p>It has its own sessions, whose TTL covers lockAtMostFor, and which end when they are idle. It
 * has no close method on purpose: Spring would call that while tasks still run.
 *
 * <p>A task that becomes due while the agent or the cluster is down does not run, and fails after
 * five seconds. A revoked lock lasts until the task, lockAtMostFor or the TTL ends.
 */
public final class RaftLockProvider implements ExtensibleLockProvider {
  private static final System.Logger LOG = System.getLogger("com.github.raftlock");
  private static final Duration MIN_TTL = Duration.ofSeconds(3); // outlasts an election
  private static final Duration MAX_TTL = Duration.ofHours(24);
  private static final Duration LONGEST = Duration.ofDays(36_500);
  private static final long PLAUSIBLE_MS = 100; // a shorter minimum time was meant as seconds

  // The runs that a thread has begun, the innermost first. They are weak, because a caller may
  // leave its lock to lockAtMostFor, and never unlock it.
  private static final ThreadLocal<Deque<WeakReference<Run>>> RUNS =
      ThreadLocal.withInitial(ArrayDeque::new);

  private final Client template;
  private final Map<Duration, Client> clients = new ConcurrentHashMap<>();
  private final AtomicBoolean warnedOfUnit = new AtomicBoolean();

  /** Creates a provider for the default socket. */
  public RaftLockProvider() {
    this(new Client());
  }

  /** Creates a provider for the client's socket. The client's TTL and its close do not matter. */
  public RaftLockProvider(Client client) {
    template = Objects.requireNonNull(client, "client");
  }

  /**
   * Returns the fencing token of the task that this thread runs; among nested tasks, that of the
   * innermost. It throws IllegalStateException outside a task.
   *
   * @throws RaftLockException with the reason LOST, if the task has lost its lock
   */
  public static long token() {
    Run run = innermost();
    if (run == null) {
      throw new IllegalStateException(
          "this thread runs no task of a RaftLockProvider: call token() in the task's own thread");
    }
    return run.lock.token();
  }

  @Override
  public Optional<SimpleLock> lock(LockConfiguration task) {
    warnOfUnit(task);
    LockOptions options =
        new LockOptions().holdAtLeast(task.getLockAtLeastFor()).holdAtMost(atMost(task));
    Client client = clients.computeIfAbsent(ttlFor(task.getLockAtMostFor()), template::withTtl);
    try {
      return client.tryLock(task.getName(), options).map(RaftLockProvider::begin);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      return Optional.empty();
    }
  }

  private void warnOfUnit(LockConfiguration task) {
    long ms = clamp(task.getLockAtLeastFor(), Duration.ZERO, LONGEST).toMillis();
    if (ms > 0 && ms < PLAUSIBLE_MS && !warnedOfUnit.getAndSet(true)) {
      String text =
          "lock \"{0}\": lockAtLeastFor is only {1} ms, so the task can run on several instances."
              + " A number without a unit means milliseconds: for seconds, write \"{1}s\"";
      LOG.log(Level.WARNING, text, task.getName(), ms);
    }
  }

  private static SimpleLock begin(Lock lock) {
    Run run = new Run(lock);
    RUNS.get().removeIf(earlier -> isOver(earlier.get()));
    RUNS.get().push(new WeakReference<>(run));
    return new TaskLock(run);
  }

  private static Run innermost() {
    return RUNS.get().stream()
        .map(WeakReference::get)
        .filter(run -> !isOver(run))
        .findFirst()
        .orElse(null);
  }

  private static boolean isOver(Run run) {
    return run == null || run.unlocked;
  }

  // A session survives an outage of four fifths of its TTL. Rounding up to three binary digits
  // adds a quarter at most, and leaves about sixty different TTLs.
  static Duration ttlFor(Duration atMost) {
    long seconds = (clamp(atMost, Duration.ZERO, MAX_TTL).toMillis() + 799) / 800;
    long step = Math.max(Long.highestOneBit(seconds) / 4, 1);
    return clamp(Duration.ofSeconds((seconds + step - 1) / step * step), MIN_TTL, MAX_TTL);
  }

  private static Duration atMost(LockConfiguration task) {
    return clamp(task.getLockAtMostFor(), Duration.ofMillis(1), LONGEST);
  }

  private static Duration clamp(Duration time, Duration min, Duration max) {
    return time.compareTo(min) < 0 ? min : time.compareTo(max) > 0 ? max : time;
  }

  /** One run of a task. Each extension makes a new TaskLock for it. */
  private static final class Run {
    private final Lock lock;
    private volatile boolean unlocked;

    Run(Lock lock) {
      this.lock = lock;
    }
  }

  // Unlike ShedLock's AbstractSimpleLock, it can be unlocked twice, and after a failed extension.
  private static final class TaskLock implements SimpleLock {
    private final Run run;
    private final Lock lock;
    private volatile boolean extended;

    TaskLock(Run run) {
      this.run = run;
      this.lock = run.lock;
    }

    // ShedLock unlocks in a finally block, where an exception would hide the task's own result.
    @Override
    public void unlock() {
      refuseIf(extended, "extended: use the lock that extend returned");
      run.unlocked = true;
      try {
        lock.close();
      } catch (RaftLockException lost) {
        // The loss was logged when it happened.
      }
    }

    @Override
    public Optional<SimpleLock> extend(Duration lockAtMostFor, Duration lockAtLeastFor) {
      refuseIf(extended, "extended: use the lock that extend returned");
      refuseIf(run.unlocked, "unlocked");
      LockConfiguration task =
          new LockConfiguration(ClockProvider.now(), lock.name(), lockAtMostFor, lockAtLeastFor);
      try {
        lock.extend(atMost(task), task.getLockAtLeastFor());
        extended = true;
        return Optional.of(new TaskLock(run));
      } catch (RaftLockException e) {
        if (e.lost()) {
          return Optional.empty();
        }
        LOG.log(Level.WARNING, e.getMessage()); // KeepAliveLockProvider hides it, and stops
        throw e;
      }
    }

    private void refuseIf(boolean used, String how) {
      if (used) {
        throw new IllegalStateException(lock + " was already " + how);
      }
    }
  }
}

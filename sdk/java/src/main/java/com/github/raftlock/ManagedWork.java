package com.github.raftlock;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;

/**
 * The application's work under one hold, as docs/work.md describes it. Whatever ends or threatens
 * the hold calls {@link #tell}. Whoever runs the work calls {@link #returned} in the work's thread,
 * releases the hold, and then calls {@link #finish}.
 */
final class ManagedWork {
  private static final long OVERDUE_SECONDS = 10;

  final Thread thread;
  final Request hold;
  private final CountDownLatch finished = new CountDownLatch(1);
  private final CompletableFuture<Void> unwatched = new CompletableFuture<>();
  private volatile boolean told;
  private volatile boolean returned;
  private boolean toldOfEnd; // the session's monitor guards it
  private boolean interrupted; // by this object, whose monitor guards it

  ManagedWork(Request hold, Thread thread) {
    this.hold = hold;
    this.thread = thread;
  }

  /** Called in the work's thread before the work. Throws CLOSED if it must not begin. */
  void begin() {
    Monitor.run(hold.session, this::register);
  }

  private void register() {
    if (hold.session.closing) {
      throw new RaftLockException("CLOSED", hold + ": " + Session.CLOSED);
    }
    hold.session.works.add(this);
    hold.work = this;
    if (!hold.session.isValid(hold)) {
      tellOfEnd();
    } else if (hold.isRevoked) {
      tell();
    }
  }

  /** Runs the work in this thread, which the application goes on to use. */
  <T> T call(Callable<T> work) throws Exception {
    try {
      begin();
      return work.call();
    } catch (InterruptedException e) {
      if (!returned()) {
        throw e;
      }
      // The caller would take it for a request to stop its thread.
      String why = hold.isRevoked ? Session.REVOKED : Session.CLOSED;
      boolean held = hold.session.isValid(hold);
      throw held ? new RaftLockException("LOST", hold + ": " + why) : hold.failure();
    } finally {
      returned();
    }
  }

  /** Interrupts the work, once. It does not block. */
  void tell() {
    if (!told && !returned) {
      told = true;
      Dispatcher.INTERRUPTS.run(this::interrupt);
      Future<?> overdue = Dispatcher.TIMERS.runAfter(OVERDUE_SECONDS, this::warnOverdue);
      // Cancelling takes a lock of the dispatcher, which the session's thread needs too.
      unwatched.thenRun(() -> Monitor.run(overdue, () -> overdue.cancel(false)));
    }
  }

  /**
   * Called with the session's monitor when the hold has ended. Work that was told before is
   * interrupted once more, because it may have gone on for as long as its lock was valid.
   */
  void tellOfEnd() {
    if (told && !toldOfEnd) {
      Dispatcher.INTERRUPTS.run(this::interrupt);
    }
    toldOfEnd = true;
    tell();
  }

  boolean wasTold() {
    return told;
  }

  /** Reports whether a close must leave the locks taken. The caller has the session's monitor. */
  boolean needsLocks() {
    return !returned && hold.isTaken();
  }

  /** Reports whether the thread was interrupted from here, and takes that interrupt back. */
  synchronized boolean returned() {
    returned = true;
    unwatched.complete(null);
    if (interrupted) {
      Thread.interrupted();
    }
    return interrupted;
  }

  void finish() {
    Monitor.run(
        hold.session,
        () -> {
          hold.session.works.remove(this);
          hold.work = null;
          if (hold.session.outlived) {
            hold.session.wake();
          }
        });
    finished.countDown();
  }

  /**
   * Waits until the work has finished, or the grace, which began at this nanoTime, has ended.
   * Returns the warning if the work still runs.
   */
  Optional<String> awaitWithin(Duration grace, long began) throws InterruptedException {
    finished.await(began + grace.toNanos() - System.nanoTime(), NANOSECONDS);
    unwatched.complete(null);
    boolean keeps = Monitor.call(hold.session, this::needsLocks);
    String text = "%s: the work did not return within the grace of %d ms, and %s";
    String rest = keeps ? "keeps the lock until it does" : "goes on without the lock";
    return returned ? Optional.empty() : Optional.of(text.formatted(hold, grace.toMillis(), rest));
  }

  private synchronized void interrupt() {
    if (!returned) {
      interrupted |= !thread.isInterrupted();
      thread.interrupt();
    }
  }

  private void warnOverdue() {
    String text = ": the work in thread \"%s\" has not returned %d s after it was interrupted";
    warn(hold + text.formatted(thread.getName(), OVERDUE_SECONDS));
  }

  // java.util.logging drops its handlers as soon as the JVM begins to shut down.
  static void warn(String text) {
    try {
      Runtime.getRuntime().removeShutdownHook(new Thread());
    } catch (IllegalStateException shuttingDown) {
      Warnings.add(() -> System.err.println("WARNING: " + text));
      return;
    }
    Warnings.add(text);
  }
}

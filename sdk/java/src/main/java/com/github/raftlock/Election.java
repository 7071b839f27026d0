package com.github.raftlock;

import java.lang.System.Logger.Level;
import java.util.Set;
import java.util.concurrent.TimeUnit;

/** The loop of {@link Client#lead}. Each term has a thread, which ends before the release. */
final class Election<E extends Exception> {
  private static final long CAMPAIGN_INTERVAL_NANOS = TimeUnit.SECONDS.toNanos(1);
  private static final long SHORT_TERM_NANOS = TimeUnit.MILLISECONDS.toNanos(100);
  private static final int SHORT_TERMS = 3;
  private static final Set<String> FINAL_REASONS = Set.of("CLOSED", "DENIED", "INVALID");
  private static final Set<String> END_REASONS = Set.of("CLOSED", "LOST", "RELEASED");

  private final Client client;
  private final String name;
  private final LockOptions options;
  private final Work<E> work;
  private ManagedWork managed; // of the last term
  private Throwable failure; // of the last term's work
  private String lastRefusal;
  private int shortTerms; // in a row, until the warning

  Election(Client client, String name, LockOptions options, Work<E> work) {
    this.client = client;
    this.name = name;
    this.options = options;
    this.work = work;
  }

  void run() throws E, InterruptedException {
    while (true) {
      long began = System.nanoTime();
      Lock term = campaign();
      if (term != null) {
        serve(term);
      }
      if (!client.session.closing) {
        TimeUnit.NANOSECONDS.sleep(began + CAMPAIGN_INTERVAL_NANOS - System.nanoTime());
      }
    }
  }

  private Lock campaign() throws InterruptedException {
    try {
      Lock term = client.lock(name, options);
      lastRefusal = null;
      return term;
    } catch (RaftLockException e) {
      if (e.reason().equals("CLOSED")) {
        throw e;
      } else if (FINAL_REASONS.contains(e.reason())) {
        warnOfLeaving(e);
        throw e;
      } else if (!e.getMessage().equals(lastRefusal)) {
        lastRefusal = e.getMessage();
        Session.LOG.log(Level.WARNING, "the campaign failed, and is repeated: {0}", lastRefusal);
      }
      return null;
    }
  }

  @SuppressWarnings("unchecked") // the work throws no other checked exception
  private void serve(Lock term) throws E, InterruptedException {
    boolean stopped;
    boolean deposed;
    managed = null;
    failure = null;
    try {
      managed = new ManagedWork(term.hold, new Thread(() -> work(term), "raftlock-leader-" + name));
      managed.thread.start();
      stopped = awaitWork();
      deposed = term.hold.isRevoked || term.isLost() || client.session.closing;
      deposed |= managed.wasTold() && !term.isValid();
    } finally {
      resign(term);
    }
    boolean expected =
        failure == null
            || failure instanceof InterruptedException && (stopped || deposed)
            || failure instanceof RaftLockException e
                && END_REASONS.contains(e.reason())
                && deposed;
    if (expected && stopped) {
      throw new InterruptedException();
    } else if (expected) {
      return;
    } else if (deposed && !stopped) {
      Session.LOG.log(Level.WARNING, "the work failed after the end of " + term, failure);
      return;
    }
    warnOfLeaving(failure);
    if (stopped) {
      Thread.currentThread().interrupt();
    }
    if (failure instanceof Error error) {
      throw error;
    }
    throw (E) failure;
  }

  // Returns when the work has returned, and reports whether this thread was interrupted meanwhile.
  private boolean awaitWork() {
    for (boolean stopped = false; ; stopped = true) {
      try {
        managed.thread.join();
        return stopped;
      } catch (InterruptedException e) {
        if (managed.wasTold()) {
          managed.thread.interrupt(); // each further interrupt is passed on
        }
        managed.tell();
      }
    }
  }

  private void work(Lock term) {
    try {
      managed.begin();
      long began = System.nanoTime();
      work.run(term);
      countTerm(System.nanoTime() - began < SHORT_TERM_NANOS && !managed.wasTold());
    } catch (Throwable e) {
      failure = e;
      countTerm(false);
    } finally {
      managed.returned();
    }
  }

  private void countTerm(boolean isShort) {
    if (shortTerms < SHORT_TERMS) {
      shortTerms = isShort ? shortTerms + 1 : 0;
      if (shortTerms == SHORT_TERMS) {
        String text =
            "lock \"{0}\": the work returns at once, which ends each term. What it has started runs"
                + " without the lock: return only after an interrupt";
        Warnings.add(() -> Session.LOG.log(Level.WARNING, text, name));
      }
    }
  }

  private void resign(Lock term) {
    try {
      term.close();
    } catch (RaftLockException lost) {
      // The loss was logged when it happened.
    } finally {
      if (managed != null) {
        managed.finish();
      }
    }
  }

  // The caller gets the error too, but an executor would keep it in a Future that nobody reads.
  private void warnOfLeaving(Throwable cause) {
    Session.LOG.log(Level.WARNING, "lock \"{0}\": left the election: {1}", name, cause.toString());
  }
}

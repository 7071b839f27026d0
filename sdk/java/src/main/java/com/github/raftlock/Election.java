package com.github.raftlock;

import java.lang.System.Logger.Level;
import java.util.Set;
import java.util.concurrent.TimeUnit;

/** The loop of {@link Client#lead}. Each term has a thread, which ends before the release. */
final class Election<E extends Exception> {
  private static final long CAMPAIGN_INTERVAL_NANOS = TimeUnit.SECONDS.toNanos(1);
  private static final Set<String> FINAL_REASONS = Set.of("CLOSED", "DENIED", "INVALID");

  private final Client client;
  private final String name;
  private final LockOptions options;
  private final Work<E> work;
  private Throwable failure; // of the last term's work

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
        try {
          serve(term);
        } finally {
          resign(term);
        }
      }
      if (!client.session.closed) {
        TimeUnit.NANOSECONDS.sleep(began + CAMPAIGN_INTERVAL_NANOS - System.nanoTime());
      }
    }
  }

  private Lock campaign() throws InterruptedException {
    try {
      return client.lock(name, options);
    } catch (RaftLockException e) {
      if (FINAL_REASONS.contains(e.reason())) {
        throw e;
      }
      Session.LOG.log(Level.WARNING, "the campaign failed, and is repeated: {0}", e.getMessage());
      return null;
    }
  }

  @SuppressWarnings("unchecked") // the work throws no other checked exception
  private void serve(Lock term) throws E, InterruptedException {
    failure = null;
    Thread worker = new Thread(() -> work(term), "raftlock-leader-" + name);
    worker.start();
    boolean stopped = false;
    try {
      term.lost().thenRun(worker::interrupt);
      term.revoked().thenRun(worker::interrupt);
      worker.join();
    } catch (InterruptedException e) {
      stopped = true;
    } finally {
      stop(worker);
    }
    boolean deposed = term.isRevoked || !term.isValid() && term.endReason.equals("LOST");
    boolean expected =
        failure == null
            || failure instanceof InterruptedException && (stopped || deposed)
            || failure instanceof RaftLockException e && e.reason().equals("LOST") && deposed;
    if (expected && stopped) {
      throw new InterruptedException();
    } else if (expected) {
      return;
    } else if (deposed && !stopped) {
      Session.LOG.log(Level.WARNING, "the work failed after the end of " + term, failure);
      return;
    }
    if (stopped) {
      Thread.currentThread().interrupt();
    }
    if (failure instanceof Error error) {
      throw error;
    }
    throw (E) failure;
  }

  private void work(Lock term) {
    try {
      work.run(term);
    } catch (Throwable e) {
      failure = e;
    }
  }

  private static void stop(Thread worker) {
    while (worker.isAlive()) {
      worker.interrupt();
      try {
        worker.join();
      } catch (InterruptedException again) {
        // The lock is released only after the work has returned.
      }
    }
  }

  private static void resign(Lock term) {
    try {
      term.close();
    } catch (RaftLockException lost) {
      // The loss was logged when it happened.
    }
  }
}

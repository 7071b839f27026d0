package com.github.raftlock;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.time.Duration;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(120)
class ElectionTest {
  @AutoClose private final TestAgent agent = new TestAgent();
  private final Client client = agent.client();
  private final BlockingQueue<Lock> terms = new LinkedBlockingQueue<>();
  private final Semaphore interrupted = new Semaphore(0);
  private final Semaphore mayReturn = new Semaphore(0);
  private final FutureTask<Void> loop = new FutureTask<>(this::lead);
  private final Thread caller = Session.daemon("test", loop);

  private Void lead() throws InterruptedException {
    client.lead(
        "leader",
        term -> {
          terms.add(term);
          try {
            new CountDownLatch(1).await();
          } finally {
            interrupted.release();
            mayReturn.acquireUninterruptibly();
          }
        });
    return null;
  }

  private Throwable end() {
    return assertThrows(ExecutionException.class, loop::get).getCause();
  }

  @Test
  void lossInterruptsTheWorkAndTheNextTermWaitsForIt() throws Exception {
    caller.start();
    agent.lose(terms.take());
    interrupted.acquire();
    agent.client().lock("leader").close();
    assertTrue(terms.isEmpty());
    mayReturn.release(3);
    assertTrue(terms.take().isValid());
    agent.expire();
    assertTrue(terms.take().isValid());
    client.close();
    assertEquals("CLOSED", ((RaftLockException) end()).reason());
  }

  @Test
  void blockedLoggerKeepsNoLock() throws Exception {
    Client closing = new Client(agent.socket(), Duration.ofHours(1), Duration.ofMillis(1));
    Semaphore working = new Semaphore(0);
    Work<RuntimeException> deafInFourthTerm = // the three short ones before it cause a warning
        term -> {
          terms.add(term);
          if (terms.size() == 4) {
            working.release();
            mayReturn.acquireUninterruptibly();
          }
        };
    FutureTask<Void> leading =
        new FutureTask<>(
            () -> {
              closing.lead("leader", deafInFourthTerm);
              return null;
            });
    try (Log log = new Log()) {
      log.block();
      Session.daemon("test", leading).start();
      working.acquire();
      closing.close();
      mayReturn.release();
      assertTrue(client.lock("leader").isValid());
    } finally {
      mayReturn.release();
      Warnings.flush();
    }
  }

  @Test
  void stoppedLoopHoldsTheLockUntilTheWorkHasReturned() throws Exception {
    caller.start();
    terms.take();
    caller.interrupt();
    interrupted.acquire();
    caller.interrupt();
    assertTrue(client.get("leader").isPresent());
    mayReturn.release();
    assertEquals(InterruptedException.class, end().getClass());
    agent.client().lock("leader");
  }

  @Test
  void workThatReleasesItsOwnTermIsNotInterrupted() {
    Work<IOException> work =
        term -> {
          term.close();
          Thread.sleep(200);
          throw new IOException("slept");
        };
    assertThrows(IOException.class, () -> client.lead("leader", work));
  }

  @Test
  void closeInAnInterruptedThreadKeepsTheLockUntilTheWorkHasReturned() throws Exception {
    caller.start();
    final Lock term = terms.take();
    Thread.currentThread().interrupt();
    client.close();
    assertTrue(Thread.interrupted());
    interrupted.acquire();
    assertTrue(term.isValid());
    mayReturn.release();
    assertEquals("CLOSED", ((RaftLockException) end()).reason());
  }

  @Test
  void workThatGoesOnWhileItsTermIsValidIsInterruptedAgainWhenItEnds() throws Exception {
    Work<RuntimeException> work =
        term -> {
          terms.add(term);
          while (term.isValid()) {
            try {
              interrupted.release();
              new CountDownLatch(1).await();
            } catch (InterruptedException e) {
              // The condition decides.
            }
          }
        };
    FutureTask<Void> stubborn =
        new FutureTask<>(
            () -> {
              client.lead("leader", work);
              return null;
            });
    Thread thread = Session.daemon("test", stubborn);
    thread.start();
    final Lock term = terms.take();
    interrupted.acquire();
    thread.interrupt();
    interrupted.acquire();
    agent.lose(term);
    assertThrows(ExecutionException.class, () -> stubborn.get(30, TimeUnit.SECONDS));
  }

  @Test
  void workThatReturnsLeadsAgainAndWorkThatFailsEndsTheLoop() throws Exception {
    IOException broken = new IOException("broken");
    Work<IOException> work =
        term -> {
          terms.add(term);
          if (terms.size() == 2) {
            throw broken;
          }
        };
    long began = System.nanoTime();
    assertSame(broken, assertThrows(IOException.class, () -> client.lead("leader", work)));
    assertTrue(System.nanoTime() - began >= 999_000_000);
    assertTrue(client.get("leader").isEmpty());
    LockOptions wrong = new LockOptions().permits(0);
    assertThrows(RaftLockException.class, () -> client.lead("leader", wrong, work));
  }
}

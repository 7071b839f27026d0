package com.github.raftlock;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.github.raftlock.spring.RaftLockRegistry;
import java.time.Duration;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executors;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.springframework.context.support.GenericApplicationContext;

/** What close waits for, and what outlives its grace. tests/contract has the shared cases. */
@Timeout(120)
class CloseTest {
  private static final Duration HOUR = Duration.ofHours(1);

  @AutoClose private final TestAgent agent = new TestAgent();
  private final Client client = new Client(agent.socket(), HOUR, Duration.ZERO);
  private final Client rival = agent.client();
  private final CompletableFuture<Lock> inner = new CompletableFuture<>();
  private final CompletableFuture<Void> mayReturn = new CompletableFuture<>();

  @AfterEach
  void endTheWork() {
    mayReturn.complete(null);
  }

  private void work() throws InterruptedException {
    inner.complete(client.lock("inner"));
    mayReturn.join();
  }

  private FutureTask<?> begin(Callable<?> caller) {
    FutureTask<?> call = new FutureTask<>(caller);
    Session.daemon("test", call).start();
    inner.join();
    return call;
  }

  private void leadAndClose(LockOptions options) throws InterruptedException {
    CompletableFuture<Lock> term = new CompletableFuture<>();
    begin(
        () -> {
          client.lead(
              "outer",
              options,
              lock -> {
                term.complete(lock);
                work();
              });
          return null;
        });
    client.close();
    client.close();
    assertFalse(term.join().isValid());
    assertKept();
  }

  private void assertKept() throws InterruptedException {
    assertFalse(inner.join().isValid());
    assertEquals("CLOSED", assertThrows(RaftLockException.class, () -> client.lock("a")).reason());
    assertEquals("CLOSED", assertThrows(RaftLockException.class, () -> client.get("a")).reason());
    assertTrue(rival.tryLock("outer").isEmpty());
    assertTrue(rival.tryLock("inner").isEmpty());
  }

  private void awaitFree() throws InterruptedException {
    rival.lock("outer");
    rival.lock("inner");
  }

  @Test
  void springClosesTheBeanAndTheLocksStayUntilTheWorkReturns() throws Exception {
    GenericApplicationContext spring = new GenericApplicationContext();
    spring.registerBean(Client.class, () -> client);
    spring.refresh();
    RaftLockRegistry registry = new RaftLockRegistry(spring.getBean(Client.class), "");
    final FutureTask<?> call =
        begin(
            () -> {
              registry.executeLocked("outer", () -> work());
              return null;
            });
    spring.close();
    assertKept();
    mayReturn.complete(null);
    awaitFree();
    String said = assertThrows(ExecutionException.class, call::get).getCause().getMessage();
    assertTrue(said.endsWith("The work ran to its end, so its writes may have been committed."));
  }

  private static <T> FutureTask<T> inThread(Callable<T> work) {
    FutureTask<T> task = new FutureTask<>(work);
    Thread.startVirtualThread(task);
    return task;
  }

  @Test
  void closeWaitsForOtherThreadsAndFreesItsOwnLocksAtOnce() throws Exception {
    Client patient = new Client(agent.socket(), HOUR, HOUR);
    Lock first = patient.lock("first");
    Mutex second = patient.mutex("second");
    second.lock();
    patient.lock("third");
    final FutureTask<Lock> closing =
        inThread(
            () -> {
              Lock own = patient.lock("own");
              patient.close();
              return own;
            });
    assertTrue(first.lost().join().endsWith(Session.CLOSED));
    rival.lock("own");
    assertTrue(rival.tryLock("first").isEmpty());
    assertEquals("LOST", assertThrows(RaftLockException.class, first::close).reason());
    rival.lock("first");
    assertTrue(rival.tryLock("second").isEmpty());
    assertThrows(RaftLockException.class, second::unlock);
    assertFalse(closing.isDone());
    agent.lose("third");
    assertFalse(closing.get().isValid());
  }

  @Test
  void secondCloseDoesNotWaitForItsOwnThread() throws Exception {
    Client patient = new Client(agent.socket(), HOUR, HOUR);
    Lock lock = patient.lock("x");
    FutureTask<?> first = inThread(Executors.callable(patient::close));
    lock.lost().join();
    patient.close();
    first.get();
    rival.lock("x");
  }

  @Test
  void interruptedCloseGoesOnWaitingInTheBackground() throws Exception {
    Client patient = new Client(agent.socket(), HOUR, HOUR);
    final Lock lock = inThread(() -> patient.lock("x")).get();
    Thread.currentThread().interrupt();
    patient.close();
    assertTrue(Thread.interrupted());
    lock.lost().join();
    assertTrue(rival.tryLock("x").isEmpty());
    assertThrows(RaftLockException.class, lock::close);
    rival.lock("x");
  }

  @Test
  void lossFreesTheOtherLocks() throws Exception {
    leadAndClose(new LockOptions());
    agent.lose("outer");
    awaitFree();
  }

  @Test
  void revocationFreesTheLocksAtTheDeadline() throws Exception {
    leadAndClose(new LockOptions());
    ProcessBuilder admin = new ProcessBuilder("raftlock", "admin", "force-release", "outer");
    admin.environment().put("RAFTLOCK_ADMIN_SOCKET", agent.adminSocket());
    try (Log log = new Log()) {
      assertEquals(0, admin.start().waitFor());
      log.await("revoked");
    }
    assertKept();
    synchronized (client.session) {
      client.session.works.forEach(work -> work.hold.frozen = client.session.clock.millis());
      client.session.wake();
    }
    awaitFree();
  }

  @Test
  void maximumTimeFreesTheLocks() throws Exception {
    try (Log log = new Log()) {
      leadAndClose(new LockOptions().holdAtMost(HOUR));
      synchronized (client.session) {
        client.session.works.forEach(work -> work.hold.limit = client.session.clock.millis());
        client.session.wake();
      }
      awaitFree();
      log.await("maximum time");
    }
  }

  @Test
  void lockThatIsClosedIsFreeAtOnce() throws Exception {
    leadAndClose(new LockOptions());
    assertThrows(RaftLockException.class, inner.join()::close);
    rival.lock("inner");
    assertTrue(rival.tryLock("outer").isEmpty());
  }
}

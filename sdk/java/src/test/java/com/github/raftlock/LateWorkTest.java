package com.github.raftlock;

import static java.util.concurrent.TimeUnit.HOURS;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.NANOSECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.github.raftlock.spring.RaftLockRegistry;
import java.io.IOException;
import java.lang.reflect.Proxy;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executors;
import java.util.concurrent.Flow;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.Semaphore;
import java.util.concurrent.SubmissionPublisher;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Function;
import java.util.stream.DoubleStream;
import java.util.stream.IntStream;
import java.util.stream.LongStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import reactor.core.publisher.Flux;
import reactor.core.publisher.Mono;
import reactor.core.publisher.Sinks;

// tests/clients has the results of Kotlin, Guava, RxJava and Mutiny.
@Timeout(120)
class LateWorkTest {
  @AutoClose private final TestAgent agent = new TestAgent();
  private final Client client = new Client(agent.socket(), Duration.ofHours(1), Duration.ZERO);
  private final Client rival = agent.client();
  private final RaftLockRegistry registry = new RaftLockRegistry(client, "");
  private Thread caller;

  private interface RichStream extends Stream<Object> {}

  private static Object refusingAllCalls(Class<?> type) {
    return Proxy.newProxyInstance(
        LateWorkTest.class.getClassLoader(),
        new Class<?>[] {type},
        (proxy, method, args) -> {
          throw new AssertionError(method);
        });
  }

  @AfterEach
  void close() {
    client.close();
  }

  private <T> T locked(T result) throws InterruptedException {
    return registry.executeLocked("x", () -> result);
  }

  private FutureTask<Object> begin(Object result) throws InterruptedException {
    Semaphore began = new Semaphore(0);
    FutureTask<Object> call =
        new FutureTask<>(
            () ->
                registry.executeLocked(
                    "x",
                    () -> {
                      began.release();
                      return result;
                    }));
    caller = Session.daemon("test", call);
    caller.start();
    began.acquire();
    return call;
  }

  private void assertWaits(FutureTask<?> call) throws InterruptedException {
    assertThrows(TimeoutException.class, () -> call.get(150, MILLISECONDS));
    assertTrue(rival.get("x").isPresent());
  }

  private static String reason(FutureTask<?> call) {
    Throwable failure = assertThrows(ExecutionException.class, call::get).getCause();
    return ((RaftLockException) failure).reason();
  }

  @Test
  void futuresKeepTheLockAndTheirFailure() throws Exception {
    List<Function<CompletableFuture<Object>, Object>> shapes =
        List.of(
            future -> future,
            CompletableFuture::minimalCompletionStage,
            CompletableFuture::completedFuture,
            future -> List.of(CompletableFuture.failedFuture(new IOException()), future),
            future -> new Object[] {null, future},
            future -> Map.of("key", future),
            future -> Map.of("key", future).values(),
            future -> new ArrayList<>(List.of(future)) {},
            future -> {
              FutureTask<Object> task = new FutureTask<>(future::get);
              Session.daemon("test", task).start();
              return task;
            });
    for (var shape : shapes) {
      CompletableFuture<Object> future = new CompletableFuture<>();
      Object result = shape.apply(future);
      FutureTask<Object> call = begin(result);
      assertWaits(call);
      future.completeExceptionally(new IOException("declined"));
      assertSame(result, call.get());
      assertTrue(rival.get("x").isEmpty());
    }
  }

  @Test
  void interruptAndCloseDoNotEndTheWait() throws Exception {
    CompletableFuture<Object> future = new CompletableFuture<>();
    FutureTask<Object> call = begin(future);
    caller.interrupt();
    assertWaits(call);
    client.close();
    assertWaits(call);
    future.complete(1);
    assertEquals("LOST", reason(call));
    rival.lock("x");
  }

  @Test
  void lossEndsTheWaitAndTheReading() throws Exception {
    Stream<Boolean> endless = Stream.generate(() -> registry.obtain("x").isHeldByCurrentThread());
    for (Object result : List.of(new CompletableFuture<>(), endless)) {
      FutureTask<Object> call = begin(result);
      agent.lose("x");
      assertEquals("LOST", reason(call));
    }
  }

  @Test
  void longWaitIsLogged() throws Exception {
    CompletableFuture<Object> future = new CompletableFuture<>();
    try (Log log = new Log();
        Lock lock = client.lock("x")) {
      Session.daemon("test", new FutureTask<>(() -> new LateWork(lock.hold, 0).finish(future)))
          .start();
      assertTrue(log.await("has not ended after").contains("CompletableFuture"));
      future.complete(1);
    }
  }

  @Test
  void streamsAreReadAndClosedUnderTheLock() throws Exception {
    Mutex mutex = registry.obtain("x");
    AtomicBoolean closed = new AtomicBoolean();
    Stream<Integer> stream =
        Stream.of(1, null, 3)
            .peek(each -> mutex.token())
            .onClose(() -> closed.set(mutex.isHeldByCurrentThread()));
    assertEquals(Arrays.asList(1, null, 3), locked(stream).toList());
    assertTrue(closed.get());
    assertEquals(3, locked(IntStream.of(1, 2).peek(each -> mutex.token())).sum());
    assertEquals(3, locked(LongStream.of(1, 2).peek(each -> mutex.token())).sum());
    assertEquals(3, locked(DoubleStream.of(1, 2).peek(each -> mutex.token())).sum());
    assertTrue(locked(Stream.of(1).parallel()).isParallel());
    assertThrows(ArithmeticException.class, () -> locked(IntStream.of(0).map(zero -> 1 / zero)));
    assertTrue(rival.get("x").isEmpty());
  }

  @Test
  void lazyResultsAreRefusedUntouched() throws Exception {
    AtomicBoolean ran = new AtomicBoolean();
    Mono<Object> mono = Mono.fromRunnable(() -> ran.set(true));
    List<Object> results =
        List.of(
            mono,
            Flux.just(1).map(one -> ran.getAndSet(true)),
            List.of(mono),
            CompletableFuture.completedFuture(mono),
            refusingAllCalls(Flow.Publisher.class),
            refusingAllCalls(RichStream.class));
    for (Object result : results) {
      assertRefused(result);
    }
    assertFalse(ran.get());
  }

  @Test
  void queueOfPendingWorkIsReturnedAtOnce() throws Exception {
    Object queue = new ArrayDeque<>(List.of(new CompletableFuture<>()));
    assertSame(queue, locked(queue));
  }

  @Test
  void delayedAndPeriodicTasksAreRefusedAndCancelled() throws Exception {
    try (ScheduledExecutorService timer = Executors.newScheduledThreadPool(1)) {
      Future<?> delayed = timer.schedule(() -> {}, 1, HOURS);
      Future<?> periodic = timer.scheduleAtFixedRate(() -> {}, 0, 1, MILLISECONDS);
      assertRefused(List.of(delayed));
      assertRefused(periodic);
      assertTrue(delayed.isCancelled() && periodic.isCancelled());
      assertSame(delayed, locked(delayed));
      assertTrue(locked(timer.schedule(() -> 1, 0, HOURS)).isDone());
    }
  }

  @Test
  void periodicTasksOfForkJoinPoolAreRefusedEvenIfAlwaysOverdue() throws Exception {
    Runnable slow = () -> LockSupport.parkNanos(MILLISECONDS.toNanos(150));
    try (ForkJoinPool pool = new ForkJoinPool(1)) {
      for (long periodMs : List.of(1L, HOURS.toMillis(1))) {
        Future<?> periodic = pool.scheduleAtFixedRate(slow, 0, periodMs, MILLISECONDS);
        assertRefused(periodic);
        assertTrue(periodic.isCancelled());
      }
      assertRefused(pool.scheduleWithFixedDelay(slow, 0, 1, NANOSECONDS));
      assertEquals(Future.State.SUCCESS, locked(pool.schedule(slow, 0, HOURS)).state());
    }
  }

  private void assertRefused(Object result) throws InterruptedException {
    String said = assertThrows(IllegalStateException.class, () -> locked(result)).getMessage();
    assertTrue(said.contains("would run without the lock"), said);
    assertTrue(rival.get("x").isEmpty());
  }

  @Test
  void harmlessResultsPass() throws Exception {
    FutureTask<Integer> done = new FutureTask<>(() -> 1);
    done.run();
    Object[] cycle = new Object[1];
    cycle[0] = cycle;
    List<Object> results =
        Arrays.asList(
            null,
            new int[0],
            List.of(1),
            refusingAllCalls(List.class),
            cycle,
            done,
            CompletableFuture.completedStage(1),
            Mono.just(1),
            Mono.empty(),
            Mono.error(new IOException()),
            Flux.just(1, 2),
            Sinks.one().asMono(),
            Sinks.many().multicast().directBestEffort().asFlux(),
            new SubmissionPublisher<>(),
            Optional.of(new CompletableFuture<>()));
    for (Object result : results) {
      assertSame(result, locked(result));
    }
  }

  @Test
  void nestedWorkMayLeaveItsResultToTheOuterWork() throws Exception {
    assertEquals(1, registry.executeLocked("x", () -> locked(Mono.fromSupplier(() -> 1)).block()));
  }
}

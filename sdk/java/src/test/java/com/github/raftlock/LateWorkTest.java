package com.github.raftlock;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.github.raftlock.spring.RaftLockRegistry;
import java.lang.reflect.Proxy;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Flow;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import reactor.core.publisher.Mono;

// tests/clients has the results of Kotlin.
@Timeout(120)
class LateWorkTest {
  private static final String WARNING = "if it does the work";

  @AutoClose private final TestAgent agent = new TestAgent();
  @AutoClose private final Log log = new Log();

  private static Object refusingAllCalls(Class<?> type) {
    return Proxy.newProxyInstance(
        LateWorkTest.class.getClassLoader(),
        new Class<?>[] {type},
        (proxy, method, args) -> {
          throw new AssertionError(method);
        });
  }

  @Test
  void eachClientWarnsOnceAndReturnsTheResult() throws Exception {
    Stream<Integer> stream = Stream.of(1);
    List<Object> results =
        List.of(
            Mono.just(1),
            refusingAllCalls(Flow.Publisher.class),
            refusingAllCalls(CompletionStage.class),
            new CompletableFuture<>(),
            new CompletableFuture<>().minimalCompletionStage(),
            new FutureTask<>(() -> 1),
            IntStream.of(1),
            stream);
    for (Object result : results) {
      Client client = agent.client();
      Duration wait = Duration.ofMinutes(1);
      assertSame(result, new RaftLockRegistry(client, "a/").executeLocked("x", () -> result));
      assertSame(result, new RaftLockRegistry(client, "b/").executeLocked("y", wait, () -> result));
      String type = result.getClass().getName();
      assertEquals(1, log.count(WARNING), type);
      String said = log.await(WARNING);
      assertTrue(said.startsWith("lock \"a/x\": the work has returned a " + type), said);
    }
    assertEquals(List.of(1), stream.toList());
  }

  @Test
  void otherResultsPassInSilence() throws Exception {
    RaftLockRegistry registry = new RaftLockRegistry(agent.client(), "");
    FutureTask<Integer> done = new FutureTask<>(() -> 1);
    done.run();
    Object stage = CompletableFuture.completedStage(1);
    Object broken = refusingAllCalls(Future.class);
    for (Object result : Arrays.asList(null, 1, new int[0], List.of(1), done, stage, broken)) {
      assertSame(result, registry.executeLocked("x", () -> result));
    }
    assertEquals(0, log.count(WARNING));
  }

  @Test
  void blockedLoggerDoesNotKeepTheLock() throws Exception {
    RaftLockRegistry registry = new RaftLockRegistry(agent.client(), "");
    FutureTask<Object> call =
        new FutureTask<>(() -> registry.executeLocked("x", () -> Stream.of(1)));
    log.block();
    new Thread(call).start();
    log.await(WARNING);
    agent.client().lock("x").close();
    log.close();
    call.get();
  }

  @Test
  void nestedWorkMayLeaveItsResultToTheOuterWork() throws Exception {
    RaftLockRegistry registry = new RaftLockRegistry(agent.client(), "");
    long count =
        registry.executeLocked("x", () -> registry.executeLocked("x", () -> Stream.of(1)).count());
    assertEquals(1, count);
    assertEquals(0, log.count(WARNING));
  }
}

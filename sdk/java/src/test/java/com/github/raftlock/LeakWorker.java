package com.github.raftlock;

import com.github.raftlock.shedlock.RaftLockProvider;
import com.github.raftlock.spring.RaftLockRegistry;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.lang.management.BufferPoolMXBean;
import java.lang.management.ManagementFactory;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;
import net.javacrumbs.shedlock.core.LockConfiguration;

/** The worker for tests/leaks, whose doc.go has the protocol. */
final class LeakWorker {
  private static final Duration MOMENT = Duration.ofMillis(50);
  private static final int THREADS = 32;
  private static final Duration HOUR = Duration.ofHours(1);
  private static final LockOptions PATIENT = new LockOptions().timeout(HOUR).holdAtMost(HOUR);

  // As in a server, the threads outlive the calls, and so does whatever is kept for each thread.
  private static final ExecutorService POOL = Executors.newFixedThreadPool(THREADS);
  private static final ScheduledExecutorService TIMER = Executors.newScheduledThreadPool(1);

  private final String socket;
  private final Duration ttl;
  private final Client client;
  private final RaftLockProvider provider;
  private final RaftLockRegistry registry;
  private final Map<String, Lock> held = new ConcurrentHashMap<>();

  private LeakWorker(String socket, String ttlMillis) {
    this.socket = socket;
    ttl = Duration.ofMillis(Long.parseLong(ttlMillis));
    client = new Client(socket, ttl);
    provider = new RaftLockProvider(client);
    registry = new RaftLockRegistry(client, "");
  }

  public static void main(String[] args) throws IOException, InterruptedException {
    Map<String, LeakWorker> workers = new HashMap<>();
    LeakWorker worker = null;
    BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
    for (String line = in.readLine(); line != null; line = in.readLine()) {
      String[] words = line.split(" ");
      if (words[0].equals("use")) {
        worker = workers.computeIfAbsent(line, key -> new LeakWorker(words[1], words[2]));
        System.out.println("ok");
      } else if (words[0].equals("measure")) {
        System.out.println("ok " + measure());
      } else {
        int lanes = Integer.parseInt(words[2]);
        System.out.println(worker.repeat(words[0], words[1], lanes, Integer.parseInt(words[3])));
      }
    }
    System.exit(0); // the elections never end
  }

  // Java does not count timers, but they are threads or a part of the heap.
  private static String measure() throws InterruptedException {
    System.gc();
    Thread.sleep(MOMENT.toMillis()); // cleaners run in between, and free more
    System.gc();
    long heap = Runtime.getRuntime().totalMemory() - Runtime.getRuntime().freeMemory();
    for (BufferPoolMXBean pool : ManagementFactory.getPlatformMXBeans(BufferPoolMXBean.class)) {
      heap += pool.getMemoryUsed();
    }
    int threads = ManagementFactory.getThreadMXBean().getThreadCount();
    return "{\"heap\": " + heap + ", \"threads\": " + threads + "}";
  }

  private String repeat(String way, String prefix, int lanes, int each)
      throws InterruptedException {
    List<Callable<Void>> tasks = new ArrayList<>();
    for (int lane = 0; lane < lanes; lane++) {
      int first = lane * each;
      tasks.add(
          () -> {
            for (int i = first; i < first + each; i++) {
              call(way, prefix + i);
            }
            return null;
          });
    }
    ExecutorService pool = lanes > THREADS ? Executors.newFixedThreadPool(lanes) : POOL;
    try {
      for (Future<Void> lane : pool.invokeAll(tasks)) {
        lane.get();
      }
      return "ok";
    } catch (ExecutionException e) {
      return "failed " + e.getCause();
    } finally {
      if (pool != POOL) {
        pool.shutdown();
      }
    }
  }

  private void call(String way, String name) throws Exception {
    switch (way) {
      case "granted" -> client.lock(name, PATIENT).close();
      case "refused" -> check(client.tryLock(name, PATIENT).isEmpty(), "the lock was free");
      case "timeout" -> expect("TIMEOUT", () -> client.lock(name, waitFor(MOMENT)));
      case "cancelled" -> expect("InterruptedException", () -> waitUntilInterrupted(name));
      case "hold" -> held.put(name, client.lock(name, PATIENT));
      case "release" -> held.remove(name).close();
      case "queue" -> client.lock(parent(name), PATIENT).close();
      case "share" -> held.put(name, client.lock(parent(name), new LockOptions().shared()));
      case "revoked" -> closeAfter(name, Lock::revoked);
      case "lost" -> expect("LOST", () -> closeAfter(name, Lock::lost));
      case "overdue" -> expect("InterruptedException", () -> leadUntilOverdue(name));
      case "failing" -> expect("IOException", () -> client.lead(name, LeakWorker::fail));
      case "elect" -> POOL.submit(() -> leadForEver(name));
      case "closed" -> openAndClose(name);
      case "read" -> check(client.get(name).isEmpty(), "the lock was taken");
      case "mutex" -> reenter(client.mutex(name));
      case "shedlock" -> runTask(new LockConfiguration(Instant.now(), name, HOUR, MOMENT));
      case "spring" -> registry.executeLocked(name, () -> reenter(registry.obtain(name)));
      default -> throw new IllegalArgumentException("there is no way " + way);
    }
  }

  private static String parent(String name) {
    return name.substring(0, name.lastIndexOf('/'));
  }

  private static LockOptions waitFor(Duration timeout) {
    return new LockOptions().timeout(timeout);
  }

  // The wait goes through adapters that keep a record for each name.
  private void waitUntilInterrupted(String name) throws InterruptedException {
    TIMER.schedule(Thread.currentThread()::interrupt, MOMENT.toMillis(), TimeUnit.MILLISECONDS);
    registry.obtain(name).lockInterruptibly();
  }

  private void closeAfter(String name, Function<Lock, CompletableFuture<String>> event) {
    try (Lock lock = held.remove(name)) {
      event.apply(lock).join();
    }
  }

  private void leadUntilOverdue(String name) throws InterruptedException {
    Thread caller = Thread.currentThread();
    client.lead(
        name,
        new LockOptions().holdAtMost(MOMENT),
        term -> {
          try {
            Thread.sleep(HOUR.toMillis());
          } finally {
            caller.interrupt();
          }
        });
  }

  private static void fail(Lock term) throws IOException {
    throw new IOException("broken step");
  }

  private Void leadForEver(String name) throws InterruptedException {
    try {
      client.lead(name, term -> {});
      return null;
    } finally {
      System.exit(1);
    }
  }

  private void openAndClose(String name) throws InterruptedException {
    Lock lock;
    try (Client own = new Client(socket, ttl)) {
      lock = own.lock(name);
    }
    check(!lock.isValid(), "the lock has outlived its client");
  }

  private static void reenter(Mutex mutex) {
    mutex.lock();
    mutex.lock();
    mutex.unlock();
    mutex.unlock();
  }

  private void runTask(LockConfiguration task) {
    provider.lock(task).orElseThrow().extend(HOUR, MOMENT).orElseThrow().unlock();
  }

  private interface Call {
    void run() throws Exception;
  }

  // A call ends with the reason of a RaftLockException, or the class of another exception.
  private static void expect(String want, Call call) throws Exception {
    try {
      call.run();
    } catch (Exception e) {
      String kind = e instanceof RaftLockException r ? r.reason() : e.getClass().getSimpleName();
      if (kind.equals(want)) {
        return;
      }
      throw e;
    }
    throw new AssertionError("the call did not end with " + want);
  }

  private static void check(boolean condition, String otherwise) {
    if (!condition) {
      throw new AssertionError(otherwise);
    }
  }
}

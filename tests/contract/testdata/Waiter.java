import com.github.raftlock.Client;
import com.github.raftlock.Lock;
import com.github.raftlock.LockOptions;
import com.github.raftlock.Mutex;
import com.github.raftlock.RaftLockException;
import com.github.raftlock.shedlock.RaftLockProvider;
import com.github.raftlock.spring.RaftLockRegistry;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.lang.ref.Reference;
import java.time.Duration;
import java.time.Instant;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BooleanSupplier;
import net.javacrumbs.shedlock.core.DefaultLockingTaskExecutor;
import net.javacrumbs.shedlock.core.LockConfiguration;

/** The waiter for Java: see ../doc.go. */
public final class Waiter {
  private static final Duration NO_LIMIT = Duration.ofHours(1);
  private static final CompletableFuture<Void> returning = new CompletableFuture<>();

  public static void main(String[] args) throws IOException {
    Duration ttl = Duration.ofMillis(Long.parseLong(args[0]));
    Map<String, Client> clients = new HashMap<>();
    BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = in.readLine()) != null; ) {
      if (line.equals("return")) {
        returning.complete(null);
        continue;
      }
      String name = line.split(" ")[0];
      long limitMs = Long.parseLong(line.split(" ")[1]);
      Duration limit = limitMs > 0 ? Duration.ofMillis(limitMs) : NO_LIMIT;
      Client client = clients.computeIfAbsent(name, none -> new Client(null, ttl));
      new Thread(() -> System.out.println("ended " + name + " " + outcome(client, ttl, name, limit))).start();
    }
    System.exit(0);
  }

  /** Tries until the job starts, because a new JVM on a busy host can miss the timeout of a try. */
  private static void runJob(Client client, String name) {
    CompletableFuture<Void> started = new CompletableFuture<>();
    Runnable task =
        () -> {
          started.complete(null);
          work(name);
        };
    var executor = new DefaultLockingTaskExecutor(new RaftLockProvider(client));
    while (!started.isDone()) {
      try {
        executor.executeWithLock(task, new LockConfiguration(Instant.now(), name, NO_LIMIT, Duration.ZERO));
      } catch (RaftLockException e) {
        if (started.isDone() || !e.reason().equals("TIMEOUT")) {
          throw e;
        }
      }
    }
  }

  private static Object outcome(Client client, Duration ttl, String name, Duration limit) {
    LockOptions options = new LockOptions().priority(name.contains("-in-") ? 0 : 3).metadata(Map.of("command", name));
    if (!limit.equals(NO_LIMIT) || name.equals("tryLock")) { // a try has a default, which a busy host could miss
      options.timeout(limit);
    }
    Mutex mutex = client.mutex(name);
    try {
      switch (name) {
        case "lock" -> under(client.lock(name, options), name);
        case "lock-in-lock", "lock-in-other" -> {
          Lock outer = (name.endsWith("other") ? new Client(null, ttl) : client).lock("outer/" + name, options);
          under(client.lock(name, options), name);
          Reference.reachabilityFence(outer);
        }
        case "shared" -> under(client.lock(name, options.shared()), name);
        case "permit" -> under(client.lock(name, options.permits(2)), name);
        case "tryLock" -> under(client.tryLock(name, options).orElseThrow(), name);
        case "periodic" -> under(client.tryLock(name, options.timeout(limit).holdAtLeast(ttl)).orElseThrow(), name);
        case "executeLocked" -> new RaftLockRegistry(client, "").executeLocked(name, () -> work(name));
        case "Mutex.lock" -> {
          mutex.lock();
          work(name);
          mutex.unlock();
        }
        case "Mutex.tryLock" -> {
          if (!mutex.tryLock(limit.toMillis(), TimeUnit.MILLISECONDS)) {
            return "timeout";
          }
          work(name);
          mutex.unlock();
        }
        case "lead" -> {
          Thread caller = Thread.currentThread();
          client.lead(
              name,
              term -> {
                work(name);
                caller.interrupt();
              });
        }
        case "lead-loop" -> {
          Thread caller = Thread.currentThread();
          AtomicInteger terms = new AtomicInteger();
          try {
            client.lead(
                name,
                term -> {
                  if (terms.incrementAndGet() == 1) {
                    workWhile(term::isValid, name);
                  } else {
                    caller.interrupt();
                  }
                });
          } catch (InterruptedException expected) {
            // The number of terms says whether it came too early.
          }
          return terms.get() == 2 ? "ok" : terms + " terms";
        }
        case "Mutex-loop" -> {
          mutex.lock();
          workWhile(mutex::isHeldByCurrentThread, name);
          mutex.lock();
          mutex.unlock();
        }
        case "registry-loop" -> {
          RaftLockRegistry registry = new RaftLockRegistry(client, "");
          try {
            registry.executeLocked(name, () -> workWhile(() -> true, name));
          } catch (RaftLockException lost) {
            registry.executeLocked(name, () -> work(name));
          }
        }
        case "ShedLock" -> runJob(client, name);
        default -> throw new AssertionError(name);
      }
      return "ok";
    } catch (InterruptedException e) {
      return name.equals("lead") ? "ok" : e;
    } catch (RaftLockException e) {
      System.out.println(
          "checks " + name + (e.busy() ? " busy" : "") + (e.unavailable() ? " unavailable" : "")
              + (e.lost() ? " lost" : "") + (e.drained() ? " drained" : ""));
      if (!e.reason().equals("TIMEOUT")) {
        return e;
      }
      System.out.println("timeout " + name + (e.queued() ? " queued " : " unanswered ") + e.getMessage());
      return "timeout";
    }
  }

  private static void under(Lock lock, String name) {
    try (lock) {
      work(name);
    }
  }

  private static void workWhile(BooleanSupplier held, String name) throws InterruptedException {
    System.out.println("start " + name);
    while (held.getAsBoolean()) {
      Thread.sleep(100);
    }
  }

  private static void work(String name) {
    System.out.println("start " + name);
    returning.join();
  }
}

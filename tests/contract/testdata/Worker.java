import com.github.raftlock.Client;
import com.github.raftlock.Lock;
import com.github.raftlock.LockOptions;
import com.github.raftlock.Mutex;
import com.github.raftlock.shedlock.RaftLockProvider;
import com.github.raftlock.spring.RaftLockRegistry;
import java.io.BufferedReader;
import java.io.File;
import java.io.IOException;
import java.io.InputStreamReader;
import java.time.Duration;
import java.time.Instant;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.function.BooleanSupplier;
import net.javacrumbs.shedlock.core.DefaultLockingTaskExecutor;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockExtender;

/** The worker for Java: see ../doc.go. */
public final class Worker {
  private static final BlockingQueue<String> queue = new LinkedBlockingQueue<>();
  private static Client client;
  private static Thread caller;
  private static volatile Lock term; // null outside lead

  public static void main(String[] args) throws IOException, InterruptedException {
    // On a busy host, a JVM's first connection can take so long that it looks like an outage.
    if (new File(System.getenv("RAFTLOCK_SOCKET")).exists()) {
      try (Client first = new Client()) {
        first.connect(Duration.ofHours(1));
      }
    }
    Duration ttl = args[2].equals("0") ? Duration.ofSeconds(10) : millis(args[2]);
    client = args[3].equals("0") ? new Client(null, ttl) : new Client(null, ttl, millis(args[3]));
    caller = new Thread(() -> System.out.println("ended " + outcome(args[0], args[1], millis(args[4]))));
    caller.start();
    BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
    for (String read; (read = in.readLine()) != null; ) {
      String line = read;
      if (line.startsWith("work ")) {
        queue.add(line.substring("work ".length()));
      } else {
        new Thread(() -> call(line)).start();
      }
    }
    System.exit(0);
  }

  private static Object outcome(String kind, String name, Duration atMost) {
    try {
      switch (kind) {
        case "lead" -> {
          LockOptions options = atMost.isZero() ? new LockOptions() : new LockOptions().holdAtMost(atMost);
          client.lead(name, options, lock -> work((term = lock).token(), lock::isValid));
        }
        case "executeLocked" -> {
          RaftLockRegistry registry = new RaftLockRegistry(client, "");
          Mutex mutex = registry.obtain(name);
          registry.executeLocked(name, () -> work(mutex.token(), mutex::isHeldByCurrentThread));
        }
        case "ShedLock" -> {
          Runnable task = () -> work(RaftLockProvider.token(), () -> RaftLockProvider.token() > 0);
          new DefaultLockingTaskExecutor(new RaftLockProvider(client))
              .executeWithLock(task, new LockConfiguration(Instant.now(), name, atMost, Duration.ZERO));
        }
        case "lock" -> {
          try (Lock lock = client.lock(name)) {
            lock.lost().thenRun(() -> System.out.println("told"));
            work(lock.token(), lock::isValid);
          }
        }
        case "Mutex" -> {
          Mutex mutex = client.mutex(name);
          mutex.lock();
          work(mutex.token(), mutex::isHeldByCurrentThread);
          mutex.unlock();
        }
        default -> throw new AssertionError(kind);
      }
      return "without an error";
    } catch (Exception e) {
      return e;
    }
  }

  private static void work(long token, BooleanSupplier valid) {
    System.out.println("start " + token);
    try {
      for (String line = next(); !line.equals("return"); line = next()) {
        if (line.equals("fail")) {
          throw new IllegalStateException("broken step");
        } else if (line.equals("check")) {
          System.out.println(valid.getAsBoolean() ? "handle valid" : "handle invalid");
        } else {
          call(line);
        }
      }
    } finally {
      System.out.println("end");
    }
  }

  private static String next() {
    while (true) {
      try {
        return queue.take();
      } catch (InterruptedException e) {
        System.out.println("told");
      }
    }
  }

  private static void call(String line) {
    String[] words = line.split(" ");
    try {
      switch (words[0]) {
        case "stop" -> caller.interrupt();
        case "release" -> term.close();
        case "take" -> client.lock(words[1]);
        case "close" -> client.close();
        case "extend" -> extend(millis(words[1]));
        default -> throw new AssertionError(line);
      }
      System.out.println("done " + words[0]);
    } catch (RuntimeException | InterruptedException e) {
      System.out.println("error " + e);
    }
  }

  private static void extend(Duration atMost) {
    if (term != null) {
      term.extend(atMost, Duration.ZERO);
    } else {
      LockExtender.extendActiveLock(atMost, Duration.ZERO);
    }
  }

  private static Duration millis(String text) {
    return Duration.ofMillis(Long.parseLong(text));
  }
}

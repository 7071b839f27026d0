package com.github.raftlock;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.FutureTask;

/** The driver for tests/conformance. */
final class Driver {
  private final Map<String, Lock> locks = new HashMap<>();
  private Client client;

  public static void main(String[] args) throws IOException, InterruptedException {
    Driver driver = new Driver();
    var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    for (String line = input.readLine(); line != null; line = input.readLine()) {
      try {
        System.out.println(driver.run(line.split(" ")));
      } catch (RaftLockException | IllegalArgumentException e) {
        System.out.println("failed " + e.getMessage());
      }
    }
  }

  private String run(String[] words) throws InterruptedException {
    switch (words[0]) {
      case "open" -> {
        client = new Client(words[1], millis(words[2]));
        client.connect(Duration.ofMinutes(10));
      }
      case "lock" -> {
        var options = new LockOptions().timeout(millis(words[2])).holdAtLeast(millis(words[3]));
        return held(client.lock(words[1], options));
      }
      case "knows" -> {
        return "yes";
      }
      case "busy" -> {
        // With fewer threads than this, CompletableFuture would not use the pool.
        System.setProperty("java.util.concurrent.ForkJoinPool.common.parallelism", "2");
        new FullPools();
        return "busy";
      }
      case "try" -> {
        return client.tryLock(words[1]).map(this::held).orElse("taken");
      }
      case "share" -> {
        return held(client.lock(words[1], new LockOptions().timeout(millis(words[2])).shared()));
      }
      case "permit" -> {
        var options = new LockOptions().timeout(millis(words[2]));
        Lock lock = client.lock(words[1], options.permits(Integer.parseInt(words[3])));
        return held(lock) + " " + lock.permit();
      }
      case "asked" -> {
        return locks
            .get(words[1])
            .asked()
            .thenApply(why -> "yes")
            .exceptionally(e -> "no")
            .getNow("no");
      }
      case "begin" -> {
        var options = new LockOptions().holdAtLeast(millis(words[2]));
        Session.daemon("driver", new FutureTask<>(() -> client.lock(words[1], options))).start();
      }
      case "pairs" -> { // for BenchmarkCPU
        for (int n = Integer.parseInt(words[2]); n > 0; n--) {
          client.lock(words[1], new LockOptions().timeout(Duration.ofSeconds(20))).close();
        }
      }
      case "check" -> {
        return locks.get(words[1]).isValid() ? "valid" : "lost";
      }
      case "unlock" -> {
        try {
          locks.get(words[1]).close();
        } catch (RaftLockException lost) {
          System.err.println(lost.getMessage());
        }
      }
      case "close" -> client.close();
      default -> {
        return "unsupported";
      }
    }
    return "ok";
  }

  private String held(Lock lock) {
    locks.put(lock.name(), lock);
    return "held " + lock.token();
  }

  private static Duration millis(String number) {
    return Duration.ofMillis(Long.parseLong(number));
  }
}

package com.github.raftlock;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.File;
import java.io.IOException;
import java.net.BindException;
import java.net.UnixDomainSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.Channels;
import java.nio.channels.SocketChannel;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;

/**
 * The client's side of docs/protocol.md; "duty" refers to the list on that page. It opens a session
 * when a lock is wanted, resumes it after a break, and replaces it when it ends. Three daemon
 * threads read, write and keep time, until the client is closed.
 */
final class Session {
  /** How long to wait for an answer that needs no queue. An election takes less. */
  static final long PATIENCE_MS = 5000;

  static final System.Logger LOG = System.getLogger("com.github.raftlock");
  private static final int MAX_LOCKS = 4096;
  private static final Set<String> LOCK_OPS = Set.of("held", "asked", "revoked", "gone");
  private static final String HOST_SOCKET = "/run/raftlock.sock";
  private static final String POD_SOCKET = "/run/raftlock/raftlock.sock";

  /** Why the agent cannot serve us now, or empty if it can. */
  volatile String trouble = "the agent has not answered";

  private final String socket; // empty: the default
  private final long ttlMs;
  private final Thread reader = daemon(() -> runOrStop(this::connect));
  // Callers do not write themselves, because an interrupt would close the channel (duty 9).
  private final ExecutorService writer = Executors.newSingleThreadExecutor(Session::daemon);
  private final Map<Long, Lock> locks = new LinkedHashMap<>();
  private final Set<Lock> unsent = new LinkedHashSet<>();
  private SocketChannel channel;
  private String key;
  private long lastId;
  private long until;
  private long nextPing;
  private boolean opened; // the session was welcomed
  private boolean ready; // this connection was welcomed
  private boolean closed;

  Session(String socket, long ttlMs) {
    this.socket = socket;
    this.ttlMs = ttlMs;
    reader.start();
    daemon(() -> runOrStop(this::keepTime)).start();
  }

  synchronized void ask(Lock lock) {
    if (closed) {
      lock.end("CLOSED", "the client was closed");
    } else if (ready && lock.name.isEmpty()) {
      lock.end("OK", ""); // it only waited for the session
    } else if (locks.size() + unsent.size() >= MAX_LOCKS) {
      lock.end("LIMIT", "a client can hold or wait for at most " + MAX_LOCKS + " locks");
    } else if (ready) {
      lock.id = ++lastId;
      lock.unlockSent = false;
      locks.put(lock.id, lock);
      lock.fields.put("id", lock.id);
      send(lock.fields);
    } else {
      unsent.add(lock);
      notifyAll();
    }
  }

  /** Ends a wait. Returns false if the lock was granted first. */
  synchronized boolean giveUp(Lock lock, String reason, String what) {
    if (lock.token == 0) {
      release(lock, reason, trouble.isEmpty() ? what : what + ": " + trouble);
    }
    return lock.token == 0;
  }

  /** Ends a hold. Returns false if it was lost first. */
  synchronized boolean closeHold(Lock hold) {
    if (remainingMs(hold) > 0) {
      release(hold, "RELEASED", "it was closed");
    }
    return hold.endReason.equals("RELEASED");
  }

  /** Returns how long a hold is still safe. One whose deadline has passed is lost (duties 3, 4). */
  synchronized long remainingMs(Lock hold) {
    long now = Clock.millis();
    long remaining = Math.min(until, hold.limit) - now;
    if (remaining <= 0) {
      String late = "it was not renewed within the TTL of " + ttlMs + " ms";
      release(hold, "LOST", now < hold.limit ? late : hold.limitCause);
    }
    return hold.endReason == null ? remaining : 0;
  }

  /** Ends all holds and waits for good. Returns the thread that ends with the agent's answer. */
  synchronized Thread stop(String why) {
    closed = true;
    end("CLOSED", why); // before the agent can release anything (duty 9)
    send(Map.of("op", "close"));
    channel = null;
    writer.shutdown();
    notifyAll();
    return reader;
  }

  private void connect() throws InterruptedException {
    while (awaitDemand()) {
      boolean inPod = !new File(HOST_SOCKET).exists() && new File(POD_SOCKET).exists();
      String path = socket.isEmpty() ? (inPod ? POD_SOCKET : HOST_SOCKET) : socket;
      boolean denied = false;
      try (SocketChannel connection = SocketChannel.open(UnixDomainSocketAddress.of(path))) {
        runOrStop(() -> read(connection)); // a failure loses all holds before the close (duty 9)
      } catch (IOException e) {
        trouble = "cannot reach the agent at " + path + ": " + e.getMessage();
        denied = e instanceof BindException; // this is how Java reports EACCES
      }
      pauseAfterBreak(denied);
    }
  }

  private void read(SocketChannel connection) throws IOException {
    BufferedReader lines = new BufferedReader(Channels.newReader(connection, UTF_8));
    for (boolean open = hello(connection); open; ) {
      String line = lines.readLine();
      open = line != null && receive(line);
    }
  }

  private synchronized boolean awaitDemand() throws InterruptedException {
    while (!closed && !opened && unsent.isEmpty()) {
      wait();
    }
    return !closed;
  }

  private synchronized void pauseAfterBreak(boolean denied) throws InterruptedException {
    if (denied && !opened) {
      end("DENIED", trouble);
    }
    channel = null;
    ready = false;
    wait(closed ? 1 : 10 + (long) (Math.random() * Math.min(240, ttlMs / 9)));
  }

  // Duties 1 and 6. Returns false if the client was closed meanwhile.
  private synchronized boolean hello(SocketChannel connection) {
    if (!opened) {
      key = UUID.randomUUID().toString();
      lastId = 0;
    }
    List<Object> list = new ArrayList<>();
    locks.forEach((id, lock) -> list.add(Map.of("id", id, "name", lock.name, "token", lock.token)));
    Map<String, Object> hello = new LinkedHashMap<>(Map.of("op", "hello", "id", ++lastId));
    hello.putAll(Map.of("key", key, "locks", list));
    hello.putAll(Map.of("ttl_ms", ttlMs, "now", Clock.millis() - Clock.STEP_MS, "until", until));
    channel = closed ? null : connection;
    send(hello);
    locks.values().stream().filter(lock -> lock.unlockSent).forEach(this::unlock);
    return !closed;
  }

  // Pings (duty 2), and reports each loss at its deadline.
  private synchronized void keepTime() throws InterruptedException {
    while (!closed) {
      long now = Clock.millis();
      if (now >= nextPing) {
        send(Map.of("op", "ping", "now", now - Clock.STEP_MS));
        nextPing = now + ttlMs / 9 / Clock.STEP_MS * Clock.STEP_MS;
      }
      wait(Math.min(nextPing - now, expire()));
    }
  }

  // Ends the holds whose deadline has passed, and returns the time until the next deadline.
  private long expire() {
    var holds = locks.values().stream().filter(lock -> lock.token != 0);
    return holds.mapToLong(this::remainingMs).filter(ms -> ms > 0).min().orElse(ttlMs);
  }

  // Returns false if the server speaks another protocol.
  private synchronized boolean receive(String line) {
    if (!line.startsWith("{")) {
      end("UNSUPPORTED", "the server on the socket is not a RaftLock agent of 0.3.0 or later");
      return false;
    }
    Map<String, String> message = Json.decode(line);
    String reason = message.getOrDefault("reason", "");
    String what = message.getOrDefault("message", reason);
    Lock lock = locks.get(number(message, "id"));
    String op = message.getOrDefault("op", "");
    switch (lock == null && LOCK_OPS.contains(op) ? "" : op) {
      case "welcome" -> {
        opened = ready = true;
        trouble = "";
        List<Lock> waiting = List.copyOf(unsent);
        unsent.clear();
        waiting.forEach(this::ask);
      }
      case "valid" -> {
        expire(); // a deadline that has passed does not move (duty 4)
        until = Math.max(until, number(message, "until"));
      }
      case "reach" -> trouble = reason.equals("OK") ? "" : what;
      case "bye" -> end(reason, what); // the agent closes the connection next
      case "held" -> grant(lock, number(message, "token"), (int) number(message, "permit"));
      case "asked" -> {
        String why = message.containsKey("why") ? ": " + message.get("why") : "";
        Lock.announce(lock.asked, message.getOrDefault("by", "somebody") + " asks for it" + why);
      }
      case "revoked" -> {
        lock.limit = Math.min(lock.limit, until); // duty 5
        lock.limitCause = "an administrator revoked it";
        Lock.announce(lock.revoked, lock.limitCause);
      }
      case "gone" -> {
        locks.remove(lock.id);
        retryOrFail(lock, lock.unlockSent || reason.equals("AGAIN"), reason, what);
      }
      default -> {
        // A later version may send more.
      }
    }
    return true;
  }

  private static long number(Map<String, String> message, String field) {
    return (long) Double.parseDouble(message.getOrDefault(field, "0"));
  }

  private void grant(Lock lock, long token, int permit) {
    long now = Clock.millis();
    if (lock.unlockSent || lock.token != 0) {
      return;
    } else if (now >= until) {
      unlock(lock); // too late to be safe: ask again when it is gone (duty 4)
      return;
    }
    lock.token = token;
    lock.permit = permit;
    lock.limit = now + lock.holdAtMostMs;
    lock.decided.countDown();
    if (Math.min(until, lock.limit) < nextPing) {
      notifyAll(); // keepTime has to wake earlier
    }
  }

  // Duty 8.
  private void retryOrFail(Lock lock, boolean retry, String reason, String what) {
    if (retry && lock.token == 0 && lock.endReason == null) {
      ask(lock);
    } else {
      lock.end(lock.token == 0 ? reason : "LOST", what);
      lock.gone.countDown();
    }
  }

  // Ends the session with all its holds. If it only expired, the waits continue in a new one.
  private void end(String reason, String what) {
    List<Lock> all = new ArrayList<>(locks.values());
    all.addAll(unsent);
    locks.clear();
    unsent.clear();
    opened = ready = false;
    until = 0;
    boolean expired = reason.equals("EXPIRED") || reason.equals("SESSION_ENDED");
    all.forEach(lock -> retryOrFail(lock, expired, reason, what));
  }

  private void release(Lock lock, String reason, String what) {
    lock.end(reason, what);
    unsent.remove(lock);
    if (!lock.unlockSent && locks.get(lock.id) == lock) {
      unlock(lock);
    }
  }

  private void unlock(Lock lock) {
    lock.unlockSent = true;
    send(Map.of("op", "unlock", "id", lock.id, "token", lock.token));
  }

  // What cannot be sent now is made up for by the next hello.
  private void send(Map<String, ?> message) {
    SocketChannel target = channel;
    if (target != null) {
      ByteBuffer line = UTF_8.encode(Json.encode(message) + "\n");
      writer.execute(() -> runOrStop(() -> write(target, line)));
    }
  }

  private static void write(SocketChannel target, ByteBuffer line) throws IOException {
    while (line.hasRemaining()) {
      target.write(line);
    }
  }

  private interface Task {
    void run() throws IOException, InterruptedException;
  }

  // If a thread fails, nobody may be left waiting for it.
  private void runOrStop(Task task) {
    try {
      task.run();
    } catch (IOException expected) {
      // The connection broke, and the reader connects again.
    } catch (InterruptedException | RuntimeException | Error e) {
      synchronized (this) {
        until = 0; // no hold is valid now, even if there is no memory for the rest
        stop("the client has failed: " + e);
      }
    }
  }

  static Thread daemon(Runnable task) {
    Thread thread = new Thread(task, "raftlock");
    thread.setDaemon(true);
    return thread;
  }
}

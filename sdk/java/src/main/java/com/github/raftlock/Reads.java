package com.github.raftlock;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.io.IOException;
import java.net.BindException;
import java.nio.file.InvalidPathException;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.LongSupplier;

/** Reads a lock through docs/json.md, on a connection of its own. */
final class Reads {
  private static final long RETRY_MS = 100;

  private Reads() {}

  static Optional<LockInfo> get(Session session, String name) throws InterruptedException {
    long began = System.nanoTime();
    LongSupplier leftMs =
        () -> Session.PATIENCE_MS - NANOSECONDS.toMillis(System.nanoTime() - began);
    String subject = "lock \"" + name + "\": ";
    String route = "/locks/" + HexFormat.of().withPrefix("%").formatHex(name.getBytes(UTF_8));
    String lastAnswer = "the agent or the leader has not answered";
    String trouble = lastAnswer;
    for (; leftMs.getAsLong() > 0; Thread.sleep(RETRY_MS)) {
      if (session.closed || session.outlived) {
        throw new RaftLockException("CLOSED", subject + "the client was closed");
      }
      String path = Connection.path(session.socket);
      try {
        Json answer = request(path, route, leftMs);
        if (answer == null) {
          trouble = lastAnswer; // an earlier failure to connect is over
          break;
        }
        String reason = answer.object("error").text("reason", "");
        trouble = lastAnswer = answer.object("error").text("message", reason);
        switch (reason) {
          case "" -> {
            return Optional.of(info(answer.object("lock")));
          }
          case "NOT_FOUND" -> {
            return Optional.empty();
          }
          case "NO_LEADER", "NO_QUORUM" -> {
            // An election may be under way.
          }
          default -> throw new RaftLockException(reason, subject + trouble);
        }
      } catch (IOException | InvalidPathException e) {
        trouble = Connection.unreachable(path, e);
        if (e instanceof BindException) { // this is how Java reports EACCES
          throw new RaftLockException("DENIED", subject + trouble + Connection.DENIED_ADVICE);
        }
      }
    }
    throw new RaftLockException(
        "TIMEOUT", subject + "not read in " + Session.PATIENCE_MS + " ms: " + trouble);
  }

  // Returns null if the time is over. With HTTP/1.0, the body is not chunked: it is one line.
  private static Json request(String path, String route, LongSupplier leftMs)
      throws IOException, InterruptedException {
    try (Connection connection = new Connection(path)) {
      connection.write("GET " + route + " HTTP/1.0\r\nHost: localhost\r\n\r\n");
      boolean inBody = false;
      while (leftMs.getAsLong() > 0) {
        if (Thread.interrupted()) {
          throw new InterruptedException();
        }
        connection.flush();
        connection.await(leftMs.getAsLong());
        for (String line : connection.read()) {
          if (inBody) {
            return Json.decode(line);
          }
          inBody = line.isBlank();
        }
      }
      return null;
    }
  }

  private static LockInfo info(Json lock) {
    List<Json> holders =
        lock.objects("holders").isEmpty() ? List.of(lock) : lock.objects("holders");
    Map<String, String> metadata = new HashMap<>();
    lock.object("metadata").fields().forEach((key, value) -> metadata.put(key, value.toString()));
    return new LockInfo(
        lock.text("key", ""),
        holders.stream().map(Reads::holder).toList(),
        Map.copyOf(metadata),
        (int) lock.number("waiters"),
        lock.text("shared", "").equals("true"),
        lock.text("revoked", "").equals("true"),
        !lock.text("kept", "").isEmpty());
  }

  private static LockInfo.Holder holder(Json holder) {
    return new LockInfo.Holder(
        holder.text("owner", ""),
        holder.text("agent", ""),
        holder.number("version"),
        holder.text("command", ""));
  }
}

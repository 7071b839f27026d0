package com.github.raftlock;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayOutputStream;
import java.io.File;
import java.io.IOException;
import java.net.ConnectException;
import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.SelectionKey;
import java.nio.channels.Selector;
import java.nio.channels.SocketChannel;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Queue;

/**
 * Lines to and from the agent's socket. Only {@link #await} blocks. The owner's monitor guards the
 * other methods.
 */
final class Connection implements AutoCloseable {
  static final String DENIED_ADVICE =
      "; this process lacks the socket's group, or may not enter its directory, or a security"
          + " module refuses it: see docs/operate.md#permission-denied-on-the-socket";

  private static final String HOST_SOCKET = "/run/raftlock.sock";
  private static final String POD_SOCKET = "/run/raftlock/raftlock.sock";

  private final ByteBuffer input = ByteBuffer.allocate(16_384);
  private final ByteArrayOutputStream line = new ByteArrayOutputStream();
  private final Queue<ByteBuffer> output = new ArrayDeque<>();
  private final Selector selector = Selector.open();
  private SocketChannel channel;
  private SelectionKey key;

  Connection(String path) throws IOException {
    try {
      channel = SocketChannel.open(StandardProtocolFamily.UNIX);
      channel.configureBlocking(false);
      if (!channel.connect(UnixDomainSocketAddress.of(path)) && !channel.finishConnect()) {
        throw new IOException("it does not accept the connection");
      }
      key = channel.register(selector, SelectionKey.OP_READ);
    } finally {
      if (key == null) {
        close();
      }
    }
  }

  /** Returns the socket's path. If none is given, that is the default which exists. */
  static String path(String socket) {
    if (!socket.isEmpty()) {
      return socket;
    } else if (isMac()) { // it has no /run
      String given = System.getenv().getOrDefault("XDG_STATE_HOME", "");
      String state = given.isEmpty() ? System.getProperty("user.home") + "/.local/state" : given;
      return state + "/raftlock-dev/raftlock.sock";
    }
    return !new File(HOST_SOCKET).exists() && new File(POD_SOCKET).exists()
        ? POD_SOCKET
        : HOST_SOCKET;
  }

  /** Returns the path if Java can connect to it. Its limit is one byte below the system's. */
  static String checked(String path) {
    int most = isMac() ? 102 : 106;
    String rule = "the socket's path must have at most " + most + " bytes in Java";
    LockOptions.require(path.getBytes(UTF_8).length <= most, rule, path);
    return path;
  }

  private static boolean isMac() {
    return System.getProperty("os.name", "").startsWith("Mac");
  }

  /** Returns the message for a connection that has failed. */
  static String unreachable(String path, Exception failure) {
    String why = "cannot reach the agent at " + path + ": " + failure.getMessage();
    if (failure instanceof ConnectException) { // this is how Java reports ECONNREFUSED
      why +=
          "; nobody listens on this socket file: if the agent runs, the file is an old one, as"
              + " in a container that mounts it instead of its directory";
    }
    return why;
  }

  /** Queues a message for {@link #flush}. */
  void send(Map<String, ?> message) {
    write(Json.encode(message) + "\n");
  }

  void write(String text) {
    output.add(UTF_8.encode(text));
  }

  boolean isFlushed() {
    return output.isEmpty();
  }

  /** Writes as much as the socket takes. */
  void flush() {
    try {
      while (!output.isEmpty() && channel.write(output.peek()) > 0) {
        if (!output.peek().hasRemaining()) {
          output.remove();
        }
      }
    } catch (IOException broken) {
      output.clear(); // read reports the break, after the agent's last lines
    }
    key.interestOps(SelectionKey.OP_READ | (output.isEmpty() ? 0 : SelectionKey.OP_WRITE));
  }

  /** Returns the complete lines that have arrived. Throws if the agent has hung up. */
  List<String> read() throws IOException {
    if (channel.read(input.clear()) < 0) {
      throw new IOException("it has closed the connection");
    }
    List<String> lines = new ArrayList<>();
    for (input.flip(); input.hasRemaining(); ) {
      byte next = input.get();
      if (next == '\n') {
        lines.add(line.toString(UTF_8));
        line.reset();
      } else {
        line.write(next);
      }
    }
    return lines;
  }

  /** Waits for something to read or write, for {@link #wake} or for an interrupt. */
  void await(long ms) throws IOException {
    selector.select(Math.max(ms, 1));
    selector.selectedKeys().clear();
  }

  void wake() {
    selector.wakeup();
  }

  @Override
  public void close() {
    try (SocketChannel last = channel) {
      selector.close();
    } catch (IOException ignored) {
      // The descriptors are closed all the same.
    }
  }
}

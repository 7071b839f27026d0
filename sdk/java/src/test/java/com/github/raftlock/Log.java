package com.github.raftlock;

import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.logging.Handler;
import java.util.logging.LogRecord;
import java.util.logging.Logger;
import java.util.logging.SimpleFormatter;

/** Collects what the client logs. */
public final class Log extends Handler implements AutoCloseable {
  private final Logger logger = Logger.getLogger("com.github.raftlock");
  private final BlockingQueue<String> lines = new LinkedBlockingQueue<>();
  private final CompletableFuture<Void> closed = new CompletableFuture<>();
  private volatile boolean blocks;

  /** Starts to collect. */
  public Log() {
    logger.addHandler(this);
  }

  /** Makes each further line block its thread until this log is closed. */
  public void block() {
    blocks = true;
  }

  /** Waits for the next line with this text, and returns it. */
  public String await(String part) throws InterruptedException {
    String line;
    do {
      line = lines.take();
    } while (!line.contains(part));
    return line;
  }

  /** Counts the lines with this text that await has not passed. */
  public long count(String part) {
    return lines.stream().filter(line -> line.contains(part)).count();
  }

  @Override
  public void publish(LogRecord entry) {
    lines.add(new SimpleFormatter().formatMessage(entry));
    if (blocks) {
      closed.join();
    }
  }

  @Override
  public void flush() {}

  @Override
  public void close() {
    logger.removeHandler(this);
    closed.complete(null);
  }
}

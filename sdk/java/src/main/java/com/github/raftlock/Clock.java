package com.github.raftlock;

import java.io.IOException;
import java.io.RandomAccessFile;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;

/** A clock that, unlike System.nanoTime, counts the time in which the host is suspended. */
final class Clock {
  /** /proc/uptime counts in steps of this many milliseconds. */
  static final int STEP_MS = 10;

  private static RandomAccessFile uptime;

  private Clock() {}

  /** Returns milliseconds since boot, rounded up to the next step. */
  static synchronized long millis() {
    try {
      if (uptime == null) {
        uptime = new RandomAccessFile("/proc/uptime", "r");
      }
      byte[] bytes = new byte[64];
      uptime.seek(0);
      String text = new String(bytes, 0, uptime.read(bytes), StandardCharsets.US_ASCII);
      return Math.round(Double.parseDouble(text.substring(0, text.indexOf(' '))) * 1000) + STEP_MS;
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }
}

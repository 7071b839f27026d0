package com.github.raftlock;

import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.LongSupplier;

/**
 * A clock that never goes back and, unlike System.nanoTime, counts the time in which the host is
 * suspended. It adds to nanoTime what /proc/uptime gains on it. Where that file is missing, as on a
 * Mac, it adds what the time of day gains. Setting the time forward then looks like a suspend,
 * which can cost a lock, but is safe.
 */
final class Clock {
  /** After a suspend, the clock can lag by this many milliseconds. */
  static final int LAG_MS = 10;

  static final Clock HOST = new Clock("/proc/uptime", System::nanoTime, System::currentTimeMillis);

  private static final long MS = 1_000_000;
  private static final long UNKNOWN = -1;
  private static final long REOPEN_NANOS = 1000 * MS;

  private final String uptimePath;
  private final LongSupplier nanos;
  private final Reference uptime = new Reference(this::readUptime);
  private final Reference timeOfDay;
  // Whoever has set updating may use both references, and change the fields below.
  private final AtomicBoolean updating = new AtomicBoolean();
  private RandomAccessFile file;
  private long nextOpen;
  private volatile long offset;
  private volatile long updates;

  Clock(String uptimePath, LongSupplier nanos, LongSupplier timeOfDayMs) {
    this.uptimePath = uptimePath;
    this.nanos = nanos;
    timeOfDay = new Reference(timeOfDayMs);
    nextOpen = nanos.getAsLong();
    offset = -nextOpen;
    millis();
  }

  // This spins: in a lock's queue, the session's thread could wait behind a virtual thread that has
  // no carrier. Another thread's update serves too if it began after this call, so nobody starves.
  long millis() {
    long enough = updates + 2;
    while (updates < enough && !tryUpdate()) {
      Thread.yield();
    }
    return (nanos.getAsLong() + offset) / MS;
  }

  private boolean tryUpdate() {
    if (!updating.compareAndSet(false, true)) {
      return false;
    }
    try {
      long gain = uptime.gain();
      long fallback = timeOfDay.gain();
      offset += gain != UNKNOWN ? gain : Math.max(fallback, 0);
      updates++;
      return true;
    } finally {
      updating.set(false);
    }
  }

  private long readUptime() {
    try {
      if (file == null) {
        if (nanos.getAsLong() - nextOpen < 0) {
          return UNKNOWN;
        }
        nextOpen = nanos.getAsLong() + REOPEN_NANOS;
        file = new RandomAccessFile(uptimePath, "r");
      }
      byte[] bytes = new byte[64];
      file.seek(0);
      String text = new String(bytes, 0, file.read(bytes), StandardCharsets.US_ASCII);
      return Math.round(Double.parseDouble(text.substring(0, text.indexOf(' '))) * 1000);
    } catch (IOException | IndexOutOfBoundsException | NumberFormatException unreadable) {
      try (RandomAccessFile broken = file) {
        file = null;
      } catch (IOException ignored) {
        // It was only read.
      }
      return UNKNOWN;
    }
  }

  /** A clock in milliseconds that runs during a suspend, but may jump or fail. */
  private final class Reference {
    private final LongSupplier millis;
    private boolean known;
    private long lead; // over nanos

    Reference(LongSupplier millis) {
      this.millis = millis;
    }

    // Returns the nanoseconds gained since the last call. A thread can be paused between two
    // readings, so the lead is only known to lie between two bounds.
    long gain() {
      long before = nanos.getAsLong();
      long reading = millis.getAsLong();
      long least = reading * MS - nanos.getAsLong();
      long most = (reading + LAG_MS) * MS - before;
      long gain = known && reading != UNKNOWN ? Math.max(least - lead, 0) : UNKNOWN;
      if (gain != 0 || most < lead) {
        lead = least;
      }
      known = reading != UNKNOWN;
      return gain;
    }
  }
}

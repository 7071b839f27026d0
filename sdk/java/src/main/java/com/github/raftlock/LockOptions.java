package com.github.raftlock;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.regex.Pattern;

/**
 * How to take a lock. {@link #shared} and {@link #permits} return a copy. The other methods change
 * this object and return it. The agent checks values.
 */
public final class LockOptions {
  static final Duration LONGEST = Duration.ofDays(36_500);

  // It limits the length too, because a line that is far too long would end the session.
  private static final Pattern TRACEPARENT =
      Pattern.compile("[\\da-f]{2}-[\\da-f]{32}-[\\da-f]{16}-[\\da-f]{2}(-.{0,456})?");
  private static final AtomicBoolean WARNED = new AtomicBoolean();

  final Map<String, Object> fields = new HashMap<>();
  long timeoutMs; // 0: the default
  long holdAtMostMs; // 0: no limit
  long holdAtLeastMs;
  String traceparent;

  /** Creates options for an exclusive lock without time limits. */
  public LockOptions() {}

  /**
   * Ends the wait with the reason TIMEOUT. Default: none for lock, 5 s for tryLock. A try with
   * holdAtLeast waits no longer than that time, or 5 s if that is more.
   */
  public LockOptions timeout(Duration timeout) {
    timeoutMs = millis("timeout", timeout, 1, LONGEST);
    return this;
  }

  /** Returns a copy that holds the lock together with others who say so. */
  public LockOptions shared() {
    return copy().with("shared", true);
  }

  /** Returns a copy that lets this many hold the lock at a time: 1 to 4,096. */
  public LockOptions permits(int permits) {
    return copy().with("permits", permits);
  }

  /** Higher numbers go first in the queue. Default: 0. */
  public LockOptions priority(int priority) {
    return with("priority", priority);
  }

  /**
   * The lock stays taken for this long, even if it is closed or the process dies: 366 days at most.
   */
  public LockOptions holdAtLeast(Duration time) {
    holdAtLeastMs = millis("holdAtLeast", time, 0, LONGEST);
    return with("hold_at_least_ms", holdAtLeastMs);
  }

  /** The lock is lost and released after this long, so that a job that hangs blocks nobody. */
  public LockOptions holdAtMost(Duration time) {
    holdAtMostMs = millis("holdAtMost", time, 1, LONGEST);
    return this;
  }

  /** Shown with the holder. Null means none. */
  public LockOptions metadata(Map<String, String> metadata) {
    return with("metadata", metadata == null ? Map.of() : Map.copyOf(metadata));
  }

  /**
   * The W3C trace context, in place of OpenTelemetry's current span. Null means none. So does a
   * wrong one, which often comes from a request's header; the first is logged.
   */
  public LockOptions traceparent(String traceparent) {
    boolean given = traceparent != null && !traceparent.isEmpty();
    this.traceparent = given && TRACEPARENT.matcher(traceparent).matches() ? traceparent : null;
    if (given && this.traceparent == null && !WARNED.getAndSet(true)) {
      String text = "the trace context is ignored: traceparent must have the W3C format, got %.80s";
      Session.LOG.log(Level.WARNING, String.format(text, Json.encode(traceparent)));
    }
    return this;
  }

  /** Returns a copy, which later changes do not affect. */
  LockOptions copy() {
    LockOptions copy = new LockOptions();
    copy.fields.putAll(fields);
    copy.timeoutMs = timeoutMs;
    copy.holdAtMostMs = holdAtMostMs;
    copy.holdAtLeastMs = holdAtLeastMs;
    copy.traceparent = traceparent;
    return copy;
  }

  private LockOptions with(String field, Object value) {
    // A line that is far too long would end the session.
    require(Json.encode(value).length() <= 65_536, field + " must have at most 64 KiB", value);
    fields.put(field, value);
    return this;
  }

  static long millis(String name, Duration value, long minMs, Duration max) {
    boolean valid = value != null && !value.isNegative() && value.compareTo(max) <= 0;
    String rule = name + " must be from " + minMs + " ms to " + max.toHours() + " h";
    require(valid && value.toMillis() >= minMs, rule, value);
    return value.toMillis();
  }

  static void require(boolean valid, String rule, Object value) {
    if (!valid) {
      throw new IllegalArgumentException(String.format("%s, got \"%.60s\"", rule, value));
    }
  }
}

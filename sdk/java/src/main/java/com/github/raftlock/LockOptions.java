package com.github.raftlock;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.regex.Pattern;

/**
 * How to take a lock. Each method changes this object and returns it, so make new options for each
 * kind of lock. The agent checks values.
 */
public final class LockOptions {
  static final Duration LONGEST = Duration.ofDays(36_500);

  // It limits the length too, because a line that is far too long would end the session.
  private static final Pattern TRACEPARENT =
      Pattern.compile("[\\da-f]{2}-[\\da-f]{32}-[\\da-f]{16}-[\\da-f]{2}(-.{0,456})?");
  private static final AtomicBoolean WARNED = new AtomicBoolean();
  // The options, and the lines of the application, that have had their warning.
  private static final Set<String> WARNED_OF = ConcurrentHashMap.newKeySet();

  final Map<String, Object> fields = new HashMap<>();
  long timeoutMs; // 0: the default
  long holdAtMostMs; // 0: no limit
  long holdAtLeastMs;
  String traceparent;
  private volatile boolean used; // by a lock call
  private final AtomicBoolean changedAfterUse = new AtomicBoolean();

  /** Creates options for an exclusive lock without time limits. */
  public LockOptions() {}

  /** Ends the wait with the reason TIMEOUT. Default: none for lock, 5 s for tryLock. */
  public LockOptions timeout(Duration timeout) {
    timeoutMs = millis("timeout", timeout, 1, LONGEST);
    return this;
  }

  /**
   * Holds the lock together with others who say so. Make new options for each kind of lock: this
   * changes the object, so writers that use it would share the lock too. It warns once if a call
   * has used these options.
   */
  public LockOptions shared() {
    warnIfUsed("shared");
    return with("shared", true);
  }

  /**
   * Lets this many hold the lock at a time: 1 to 4,096. Make new options for each kind of lock:
   * this changes the object for all calls that use it. It warns once if a call has used these
   * options.
   */
  public LockOptions permits(int permits) {
    warnIfUsed("permits");
    return with("permits", permits);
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
    warnIfBelowOneMs("holdAtLeast", time);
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

  /** Returns the options for one call, which later changes do not affect. */
  LockOptions copy() {
    used = true;
    LockOptions copy = new LockOptions();
    copy.fields.putAll(fields);
    copy.timeoutMs = timeoutMs;
    copy.holdAtMostMs = holdAtMostMs;
    copy.holdAtLeastMs = holdAtLeastMs;
    copy.traceparent = traceparent;
    return copy;
  }

  private void warnIfUsed(String method) {
    if (!used || changedAfterUse.getAndSet(true)) {
      return;
    }
    String caller =
        StackWalker.getInstance()
            .walk(frames -> frames.skip(2).findFirst().map(Object::toString).orElse("native code"));
    if (WARNED_OF.add(caller)) {
      String text =
          "{0}() at {1} changes LockOptions that a call has used, so all later calls with them can"
              + " share their lock, even writers. Make new LockOptions for each kind of lock";
      Session.LOG.log(Level.WARNING, text, method, caller);
    }
  }

  static void warnIfBelowOneMs(String name, Duration value) {
    if (value.toMillis() == 0 && !value.isZero() && WARNED_OF.add(name)) {
      String text = " ns, which counts as 0. Check its unit: 5 minutes are Duration.ofMinutes(5)";
      Session.LOG.log(Level.WARNING, name + " is only " + value.toNanos() + text);
    }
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

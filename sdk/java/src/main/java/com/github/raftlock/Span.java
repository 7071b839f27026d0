package com.github.raftlock;

import java.lang.System.Logger.Level;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.BiFunction;
import java.util.function.Consumer;

/** The span of one call, as docs/tracing.md describes it. Without OpenTelemetry, it is not sent. */
final class Span implements AutoCloseable {
  private static final AtomicBoolean WARNED = new AtomicBoolean();
  private static final BiFunction<String, Map<String, String>, Consumer<Map<String, Object>>>
      TRACER = load();

  /** The W3C trace context for the request. */
  final Map<String, String> context = new HashMap<>();

  private final Map<String, Object> attributes = new HashMap<>();
  private final Session session;
  private Consumer<Map<String, Object>> end;

  Span(String name, Session session, String lock, LockOptions options) {
    this.session = session;
    if (options.traceparent != null) {
      context.put("traceparent", options.traceparent);
    }
    set("lock", lock);
    try {
      end = TRACER == null || lock.isEmpty() ? null : TRACER.apply(name, context);
    } catch (RuntimeException | LinkageError e) {
      warn(e);
    }
  }

  void set(String attribute, Object value) {
    attributes.put("raftlock." + attribute, value);
  }

  /** Records a failed call. Only a fault of the service is an error; a busy lock is not. */
  void fail(String outcome, RaftLockException why, boolean isError) {
    set("outcome", outcome);
    set("reason", why.reason());
    if (isError) {
      attributes.put("error", why.getMessage());
    }
  }

  @Override
  public void close() {
    if (end != null) {
      if (!session.id.isEmpty()) {
        set("session", session.id);
      }
      try {
        end.accept(attributes);
      } catch (RuntimeException | LinkageError e) {
        warn(e);
      }
    }
  }

  // A fault in tracing must not keep a lock from its caller, or from being released.
  private static void warn(Throwable fault) {
    if (!WARNED.getAndSet(true)) {
      Session.LOG.log(Level.WARNING, "OpenTelemetry fails, so spans of locks are missing", fault);
    }
  }

  // By name, so that this package compiles and runs without OpenTelemetry.
  @SuppressWarnings("unchecked")
  private static <T> T load() {
    try {
      Class.forName("io.opentelemetry.api.trace.Span");
      return (T) Class.forName("com.github.raftlock.otel.Tracing").getConstructor().newInstance();
    } catch (ClassNotFoundException absent) {
      return null;
    } catch (ReflectiveOperationException | LinkageError e) {
      warn(e);
      return null;
    }
  }
}

package com.github.raftlock;

import java.lang.System.Logger.Level;
import java.util.HashMap;
import java.util.Map;
import java.util.function.BiFunction;
import java.util.function.Consumer;

/** The span of one call, as docs/tracing.md describes it. Without OpenTelemetry, it is not sent. */
final class Span implements AutoCloseable {
  private static final BiFunction<String, Map<String, String>, Consumer<Map<String, Object>>>
      TRACER = load();

  /** The W3C trace context for the request. */
  final Map<String, String> context = new HashMap<>();

  private final Map<String, Object> attributes = new HashMap<>();
  private final Session session;
  private final Consumer<Map<String, Object>> end;

  Span(String name, Session session, String lock, LockOptions options) {
    this.session = session;
    if (options.traceparent != null) {
      context.put("traceparent", options.traceparent);
    }
    set("lock", lock);
    end = TRACER == null || lock.isEmpty() ? null : TRACER.apply(name, context);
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
      end.accept(attributes);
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
      Session.LOG.log(Level.WARNING, "locks are not traced, because OpenTelemetry fails", e);
      return null;
    }
  }
}

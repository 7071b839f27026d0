package com.github.raftlock.otel;

import io.opentelemetry.api.GlobalOpenTelemetry;
import io.opentelemetry.api.OpenTelemetry;
import io.opentelemetry.api.trace.Span;
import io.opentelemetry.api.trace.SpanKind;
import io.opentelemetry.api.trace.StatusCode;
import io.opentelemetry.api.trace.propagation.W3CTraceContextPropagator;
import io.opentelemetry.context.Context;
import java.lang.reflect.Field;
import java.util.Arrays;
import java.util.Map;
import java.util.function.BiFunction;
import java.util.function.Consumer;

/**
 * Records the spans of all clients. They load this class if the application has OpenTelemetry's
 * API. Applications need only {@link #use}, and only if their OpenTelemetry is not the global one.
 */
public final class Tracing
    implements BiFunction<String, Map<String, String>, Consumer<Map<String, Object>>> {
  private static final W3CTraceContextPropagator W3C = W3CTraceContextPropagator.getInstance();
  private static final boolean HAS_IS_SET =
      Arrays.stream(GlobalOpenTelemetry.class.getMethods())
          .anyMatch(method -> method.getName().equals("isSet"));

  private static volatile OpenTelemetry chosen;

  /** For the client. */
  public Tracing() {}

  /** Records spans with this instance, such as Spring Boot's bean. Null means the global one. */
  public static void use(OpenTelemetry openTelemetry) {
    chosen = openTelemetry;
  }

  /**
   * For the client: starts a span below the carrier's or else the current one, and writes it to the
   * carrier. The result ends the span with its attributes, of which "error" is its status.
   */
  @Override
  public Consumer<Map<String, Object>> apply(String name, Map<String, String> carrier) {
    Context parent = W3C.extract(Context.current(), carrier, Map::get);
    Span span =
        openTelemetry()
            .getTracer("raftlock")
            .spanBuilder(name)
            .setParent(parent)
            .setSpanKind(SpanKind.CLIENT)
            .startSpan();
    W3C.inject(parent.with(span), carrier, Map::put);
    return attributes -> {
      attributes.forEach((key, value) -> set(span, key, value));
      span.end();
    };
  }

  // Asking for the global instance too early would stop the application from setting it.
  private static OpenTelemetry openTelemetry() {
    OpenTelemetry given = chosen;
    if (given != null) {
      return given;
    }
    return globalIsSet() ? GlobalOpenTelemetry.get() : OpenTelemetry.noop();
  }

  private static boolean globalIsSet() {
    if (Span.current().getClass().getName().startsWith("io.opentelemetry.javaagent.")) {
      return true; // the Java agent answers for the global instance, without setting it
    } else if (HAS_IS_SET) {
      return GlobalOpenTelemetry.isSet();
    }
    try {
      Field instance = GlobalOpenTelemetry.class.getDeclaredField("globalOpenTelemetry");
      instance.setAccessible(true);
      return instance.get(null) != null;
    } catch (ReflectiveOperationException e) {
      throw new IllegalStateException("call Tracing.use with this version of OpenTelemetry", e);
    }
  }

  private static void set(Span span, String key, Object value) {
    if (key.equals("error")) {
      span.setStatus(StatusCode.ERROR, value.toString());
    } else if (value instanceof Long number) {
      span.setAttribute(key, number);
    } else if (value instanceof Boolean flag) {
      span.setAttribute(key, flag);
    } else {
      span.setAttribute(key, value.toString());
    }
  }
}

package com.github.raftlock;

import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Future;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * When the code behind a result runs, judged by its class alone. Libraries appear by name, because
 * the client does not depend on them.
 */
enum ResultKind {
  /** It has no code that a consumer would start. */
  VALUE,
  STAGE,
  FUTURE,
  /** Kotlin's Job or Deferred. */
  JOB,
  /** It runs when somebody consumes it. */
  LAZY,
  /** An array, or a collection or map that is known to hold its elements. */
  GROUP;

  private static final Set<String> LAZY_TYPES =
      Set.of(
          "java.util.concurrent.Flow$Publisher",
          "org.reactivestreams.Publisher",
          "io.reactivex.rxjava3.core.CompletableSource",
          "io.reactivex.rxjava3.core.MaybeSource",
          "io.reactivex.rxjava3.core.ObservableSource",
          "io.reactivex.rxjava3.core.SingleSource",
          "io.smallrye.mutiny.Uni",
          "kotlin.sequences.Sequence",
          "kotlin.sequences.SequenceScope",
          "kotlinx.coroutines.flow.Flow");

  /** Besides the JDK's and Kotlin's own. To read another collection could load or compute it. */
  private static final Set<String> FILLED_TYPES =
      Set.of(
          "java.util.ArrayList",
          "java.util.HashMap",
          "java.util.HashSet",
          "com.google.common.collect.ImmutableCollection",
          "com.google.common.collect.ImmutableMap");

  /** These only have values, or others feed them whether or not anybody subscribes. */
  private static final Set<String> HARMLESS_TYPES =
      Set.of(
          "java.util.concurrent.SubmissionPublisher",
          "com.google.common.collect.ContiguousSet",
          "reactor.core.Fuseable$ScalarCallable",
          "reactor.core.publisher.FluxArray",
          "reactor.core.publisher.Sinks$Empty",
          "reactor.core.publisher.Sinks$Many",
          "io.reactivex.rxjava3.internal.operators.completable.CompletableEmpty",
          "io.reactivex.rxjava3.internal.operators.single.SingleJust",
          "io.reactivex.rxjava3.operators.ScalarSupplier",
          "io.reactivex.rxjava3.processors.FlowableProcessor",
          "io.reactivex.rxjava3.subjects.CompletableSubject",
          "io.reactivex.rxjava3.subjects.MaybeSubject",
          "io.reactivex.rxjava3.subjects.SingleSubject",
          "io.reactivex.rxjava3.subjects.Subject",
          "io.smallrye.mutiny.operators.uni.builders.UniCreateFromKnownItem",
          "kotlinx.coroutines.flow.SharedFlow");

  private static final ClassValue<ResultKind> KINDS =
      new ClassValue<>() {
        @Override
        protected ResultKind computeValue(Class<?> type) {
          return classify(type);
        }
      };

  static ResultKind of(Object result) {
    return KINDS.get(result.getClass());
  }

  private static ResultKind classify(Class<?> type) {
    Set<String> names = ancestry(type).map(Class::getName).collect(Collectors.toSet());
    // A queue has work for somebody else, who may need the lock.
    boolean queue = Queue.class.isAssignableFrom(type) && !List.class.isAssignableFrom(type);
    boolean collection =
        Collection.class.isAssignableFrom(type) && !queue || Map.class.isAssignableFrom(type);
    boolean filled =
        type.getClassLoader() == null
            || type.getName().startsWith("kotlin.collections.")
            || names.stream().anyMatch(FILLED_TYPES::contains);
    if (CompletionStage.class.isAssignableFrom(type)) {
      return STAGE;
    } else if (Future.class.isAssignableFrom(type)) {
      return FUTURE;
    } else if (names.contains(KotlinJob.TYPE)) {
      return JOB;
    } else if (names.stream().anyMatch(HARMLESS_TYPES::contains)) {
      return VALUE;
    } else if (Object[].class.isAssignableFrom(type) || collection && filled) {
      return GROUP;
    }
    return names.stream().anyMatch(LAZY_TYPES::contains) ? LAZY : VALUE;
  }

  private static Stream<Class<?>> ancestry(Class<?> type) {
    Stream<Class<?>> superclass = Stream.ofNullable(type.getSuperclass());
    Stream<Class<?>> parents = Stream.concat(superclass, Stream.of(type.getInterfaces()));
    return Stream.concat(Stream.of(type), parents.flatMap(ResultKind::ancestry));
  }
}

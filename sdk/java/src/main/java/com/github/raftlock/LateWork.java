package com.github.raftlock;

import java.lang.System.Logger.Level;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.stream.Stream;

/**
 * Warns of a result whose code may run after the unlock, such as a Mono. The result may as well be
 * harmless, so each client warns only once.
 */
final class LateWork {
  private static final String JOB = "kotlinx.coroutines.Job"; // a Deferred is one too

  // These are names, because the client does not depend on the libraries.
  private static final Set<String> INTERFACES =
      Set.of(
          "java.util.concurrent.Flow$Publisher",
          "java.util.stream.BaseStream",
          "org.reactivestreams.Publisher",
          "io.reactivex.rxjava3.core.CompletableSource",
          "io.reactivex.rxjava3.core.MaybeSource",
          "io.reactivex.rxjava3.core.ObservableSource",
          "io.reactivex.rxjava3.core.SingleSource",
          "io.smallrye.mutiny.Uni",
          "kotlin.sequences.Sequence",
          "kotlinx.coroutines.flow.Flow",
          JOB);

  /** For each class, the one of these interfaces that it implements. */
  private static final ClassValue<Optional<Class<?>>> INTERFACE_OF =
      new ClassValue<>() {
        @Override
        protected Optional<Class<?>> computeValue(Class<?> type) {
          if (INTERFACES.contains(type.getName())) {
            return Optional.of(type);
          }
          Stream<Class<?>> superclass = Stream.ofNullable(type.getSuperclass());
          return Stream.concat(superclass, Stream.of(type.getInterfaces()))
              .flatMap(parent -> get(parent).stream())
              .findFirst();
        }
      };

  private final AtomicBoolean warned = new AtomicBoolean();

  /** Looks at what the work under a lock has returned. It starts nothing, and never throws. */
  boolean needsWarning(Object result) {
    try {
      return result != null && !warned.get() && isUnfinished(result);
    } catch (Throwable e) {
      return false; // the work has succeeded, so its result must not fail the call
    }
  }

  /** Logs the warning, unless another thread was first. It never throws. */
  void warn(String lock, Object result) {
    if (warned.getAndSet(true)) {
      return;
    }
    String text =
        "lock \"{0}\": the work has returned a {1}; if it does the work, that runs without the"
            + " lock. Wait for its end before you return. For Kotlin coroutines and Reactor,"
            + " see docs/reactive.md";
    try {
      Session.LOG.log(Level.WARNING, text, lock, result.getClass().getName());
    } catch (Throwable e) {
      // The work has succeeded, so the application's logger must not fail the call.
    }
  }

  private static boolean isUnfinished(Object result) throws ReflectiveOperationException {
    if (result instanceof CompletableFuture<?> future) {
      return !future.toCompletableFuture().isDone(); // a minimal stage refuses isDone
    } else if (result instanceof Future<?> future) {
      return !future.isDone();
    } else if (result instanceof CompletionStage) {
      return true; // asking it could start it
    }
    Class<?> known = INTERFACE_OF.get(result.getClass()).orElse(null);
    if (known != null && known.getName().equals(JOB)) {
      return !(Boolean) known.getMethod("isCompleted").invoke(result);
    }
    return known != null;
  }
}

package com.github.raftlock;

import java.util.concurrent.CancellationException;

/** Kotlin's Job, through reflection, because the client does not depend on Kotlin. */
final class KotlinJob {
  static final String TYPE = "kotlinx.coroutines.Job";

  private final Object job;
  private final Class<?> type;

  KotlinJob(Object job) throws ClassNotFoundException {
    this.job = job;
    type = load(TYPE);
  }

  boolean isCompleted() throws ReflectiveOperationException {
    return ask("isCompleted");
  }

  /** Reports whether it waits for somebody to start it. */
  boolean isLazy() throws ReflectiveOperationException {
    return !ask("isActive") && !ask("isCancelled") && !isCompleted();
  }

  /**
   * Reports whether a wait could keep it from running: this thread runs a coroutine, and the job's
   * dispatcher is neither Default nor IO.
   */
  boolean mayNeedThisThread() throws ReflectiveOperationException {
    Class<?> scope = load("kotlinx.coroutines.CoroutineScope");
    if (!scope.isInstance(job) || !Coroutines.isRunning()) {
      return false;
    }
    Object context = scope.getMethod("getCoroutineContext").invoke(job);
    Object key = load("kotlin.coroutines.ContinuationInterceptor").getField("Key").get(null);
    Object dispatcher =
        load("kotlin.coroutines.CoroutineContext")
            .getMethod("get", load("kotlin.coroutines.CoroutineContext$Key"))
            .invoke(context, key);
    return dispatcher != null
        && !dispatcher.getClass().getPackageName().equals("kotlinx.coroutines.scheduling");
  }

  void cancel() throws ReflectiveOperationException {
    type.getMethod("cancel", CancellationException.class).invoke(job, (Object) null);
  }

  private boolean ask(String method) throws ReflectiveOperationException {
    return (Boolean) type.getMethod(method).invoke(job);
  }

  private Class<?> load(String name) throws ClassNotFoundException {
    return Class.forName(name, false, job.getClass().getClassLoader());
  }
}

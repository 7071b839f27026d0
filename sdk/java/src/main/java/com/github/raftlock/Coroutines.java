package com.github.raftlock;

import java.lang.StackWalker.StackFrame;

/**
 * What this thread's stack shows of Kotlin's coroutines. It cannot show which one runs.
 */
final class Coroutines {
  private static final StackWalker STACK = StackWalker.getInstance();

  // Other programs do not pay for a look at the stack.
  private static final boolean PRESENT =
      arePresent(Coroutines.class.getClassLoader())
          || arePresent(Thread.currentThread().getContextClassLoader());

  private Coroutines() {}

  /** Reports whether this thread runs a coroutine. */
  static boolean isRunning() {
    return PRESENT && STACK.walk(frames -> frames.anyMatch(Coroutines::isCoroutine));
  }

  /** Reports whether this thread runs a coroutine inside a call of {@link Mutex#runAndUnlock}. */
  static boolean isRunningInsideWork() {
    return PRESENT
        && STACK.walk(
            frames -> frames.dropWhile(frame -> !isCoroutine(frame)).anyMatch(Coroutines::isWork));
  }

  private static boolean isCoroutine(StackFrame frame) {
    return frame.getMethodName().equals("invokeSuspend");
  }

  private static boolean isWork(StackFrame frame) {
    return frame.getClassName().equals(Mutex.class.getName())
        && frame.getMethodName().equals("runAndUnlock");
  }

  private static boolean arePresent(ClassLoader loader) {
    try {
      Class.forName(KotlinJob.TYPE, false, loader);
      return true;
    } catch (ClassNotFoundException | LinkageError absent) {
      return false;
    }
  }
}

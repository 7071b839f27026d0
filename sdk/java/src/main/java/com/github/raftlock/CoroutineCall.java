package com.github.raftlock;

import java.lang.StackWalker.StackFrame;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Iterator;
import java.util.List;
import java.util.stream.Stream;

/**
 * The place in a Kotlin coroutine that locks a mutex. Java cannot ask which coroutine runs, so
 * calls are compared by their stacks. Two coroutines at different places of one function can look
 * like one.
 */
final class CoroutineCall {
  private static final String RESUMER = "kotlin.coroutines.jvm.internal.BaseContinuationImpl";
  private static final StackWalker WALKER =
      StackWalker.getInstance(StackWalker.Option.RETAIN_CLASS_REFERENCE);

  // Other programs do not pay for a look at the stack.
  private static final boolean HAS_COROUTINES =
      hasCoroutines(CoroutineCall.class.getClassLoader())
          || hasCoroutines(Thread.currentThread().getContextClassLoader());

  private final List<StackFrame> frames; // from where the coroutine was resumed to the caller

  private CoroutineCall(List<StackFrame> frames) {
    this.frames = frames;
  }

  /** Returns null if this thread runs no coroutine. */
  static CoroutineCall current() {
    return HAS_COROUTINES ? WALKER.walk(CoroutineCall::find) : null;
  }

  private static CoroutineCall find(Stream<StackFrame> stack) {
    List<StackFrame> frames = new ArrayList<>();
    for (Iterator<StackFrame> each = stack.iterator(); each.hasNext(); ) {
      StackFrame frame = each.next();
      Class<?> type = frame.getDeclaringClass();
      if (type.getName().equals(RESUMER)) {
        Collections.reverse(frames);
        return new CoroutineCall(frames);
      } else if (type != CoroutineCall.class && type != Mutex.class && type != Waits.class) {
        frames.add(frame);
      }
    }
    return null;
  }

  /**
   * Reports whether this can be the coroutine of the earlier call: a function of that call has got
   * further, and no function that it had called can be suspended with the lock.
   */
  boolean continues(CoroutineCall earlier) {
    // After a suspension, the stack begins at the suspended lambda, or one frame before the
    // suspended function. Their callers are missing.
    for (int first = 0; first < Math.min(2, frames.size()); first++) {
      for (int i = 0; i < earlier.frames.size(); i++) {
        if (inOneFunction(frames.get(first), earlier.frames.get(i))) {
          return hasGotFurther(from(first), earlier.from(i));
        }
      }
    }
    return false;
  }

  private List<StackFrame> from(int first) {
    return frames.subList(first, frames.size());
  }

  private static boolean hasGotFurther(List<StackFrame> later, List<StackFrame> earlier) {
    for (int i = 0; i < Math.min(later.size(), earlier.size()); i++) {
      StackFrame now = later.get(i);
      StackFrame then = earlier.get(i);
      if (!inOneFunction(now, then)) {
        return false;
      } else if (now.getByteCodeIndex() != then.getByteCodeIndex()) {
        return now.getByteCodeIndex() > then.getByteCodeIndex()
            && earlier.stream().skip(i + 1).noneMatch(CoroutineCall::canSuspend);
      }
    }
    return false;
  }

  private static boolean inOneFunction(StackFrame a, StackFrame b) {
    return a.getDeclaringClass() == b.getDeclaringClass()
        && a.getMethodName().equals(b.getMethodName());
  }

  private static boolean canSuspend(StackFrame frame) {
    return frame.getMethodName().equals("invokeSuspend")
        || frame.getDescriptor().contains("Lkotlin/coroutines/Continuation;");
  }

  private static boolean hasCoroutines(ClassLoader loader) {
    try {
      Class.forName(KotlinJob.TYPE, false, loader);
      return true;
    } catch (ClassNotFoundException | LinkageError absent) {
      return false;
    }
  }
}

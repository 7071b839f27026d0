package com.github.raftlock;

import java.lang.ref.WeakReference;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;

/** One call for a lock, and then its hold. The application has it as a {@link Lock}. */
final class Request {
  /** The holds of all clients, to notice a thread that waits for itself. */
  private static final Map<List<Object>, Set<Request>> HOLDS = new ConcurrentHashMap<>();

  private static final String STAYS = ", so it stays taken until the client or the process ends";

  final Session session;
  final String name;
  final LockOptions options;
  final Map<String, Object> fields = new HashMap<>();
  final Semaphore news = new Semaphore(0); // wakes the waiting caller
  final CountDownLatch gone = new CountDownLatch(1);
  final Event lost = new Event();
  final Event revoked = new Event();
  final Event asked = new Event();
  final Thread taker = Thread.currentThread();
  private final List<Object> taking; // its key in HOLDS

  // The session's monitor guards these.
  long id;
  long offer; // the token that the agent has sent
  long token; // 0 until the application has the lock (duty 7)
  int permit;
  volatile long limit = Long.MAX_VALUE; // the end of holdAtMost
  volatile long frozen = Long.MAX_VALUE; // no renewal counts beyond this time (duty 5)
  long minimumEnd; // 0 without a minimum time
  boolean unlocked;
  boolean ofCloser; // the thread that took it has closed the client
  long awaitReleaseUntil; // 0 until the application has released it
  boolean reachedLimit; // it was lost because holdAtMost had passed
  Map<String, String> releaseTrace = Map.of();
  Change change; // the wanted minimum time, until the agent has answered
  Change sentChange;
  ManagedWork work; // null unless the client runs work under this hold
  volatile WeakReference<Lock> handle; // null if the application may drop it
  volatile boolean needsTaker; // only the thread that took it can unlock it
  volatile String whyQueued; // null until the request has reached the lock's queue
  volatile boolean isRevoked;
  volatile boolean drained; // a drain has refused it
  volatile boolean kept; // a close has ended the handle, but work may still be inside the lock
  volatile String endReason; // null until the wait or the hold is over
  private String endMessage;
  private boolean orphaned;

  /** A new end of the minimum time. The answer is null, or the refusal. */
  record Change(long end, CompletableFuture<RaftLockException> answer) {}

  Request(Session session, String name, LockOptions options, boolean once) {
    this.session = session;
    this.name = name;
    this.options = options;
    taking = List.of(taker, session.socket, name);
    fields.putAll(options.fields);
    fields.putAll(Map.of("op", "lock", "name", name, "try", once));
  }

  @Override
  public String toString() {
    String subject = name.isEmpty() ? "session" : "lock \"" + name + "\"";
    return token == 0 ? subject : subject + " with token " + token;
  }

  void queued(String holder, long position) {
    if (whyQueued == null && endReason == null) {
      String ahead = position > 1 ? ", with " + (position - 1) + " ahead in the queue" : "";
      whyQueued = "it was held by " + holder + " when the wait began" + ahead;
    }
    news.release();
  }

  void offered(long token, int permit) {
    this.offer = token;
    this.permit = permit;
    news.release();
  }

  void begin(long now) {
    token = offer;
    limit = options.holdAtMostMs == 0 ? limit : now + options.holdAtMostMs;
    minimumEnd = options.holdAtLeastMs == 0 ? 0 : now + options.holdAtLeastMs;
    HOLDS.compute(
        taking,
        (key, old) -> {
          Set<Request> holds = old == null ? ConcurrentHashMap.newKeySet() : old;
          holds.add(this);
          return holds;
        });
  }

  /** Reports whether the thread that made this request has taken the same lock before. */
  boolean waitsForItself() {
    return HOLDS.getOrDefault(taking, Set.of()).stream()
        .anyMatch(hold -> hold != this && !hold.isRevoked);
  }

  /** Warns once of a hold that would be renewed for ever, because nobody can release it. */
  void warnIfOrphaned() {
    if (orphaned || endReason != null || limit != Long.MAX_VALUE) {
      return;
    }
    WeakReference<Lock> given = handle;
    if (needsTaker && !taker.isAlive()) {
      orphaned = true;
      warn("its thread \"" + taker.getName() + "\" has ended without unlocking it" + STAYS);
    } else if (given != null && given.refersTo(null)) {
      orphaned = true;
      warn("its handle was dropped without close()" + STAYS);
    }
  }

  void changed(String reason, String what) {
    if (sentChange != null) {
      boolean ok = reason.equals("OK");
      String refusal = this + ": the minimum time stays as it was: " + what;
      minimumEnd = ok ? sentChange.end() : minimumEnd;
      sentChange.answer().complete(ok ? null : new RaftLockException(reason, refusal));
      change = change == sentChange ? null : change;
      sentChange = null;
    }
  }

  void announceAsked(String by, String why) {
    asked.settle(
        future -> future.complete(by + " asks for it" + (why.isEmpty() ? "" : ": " + why)));
  }

  void announceRevoked(long now) {
    boolean isNews = !isRevoked && (endReason == null || kept);
    isRevoked = true; // before another thread can hear of it
    if (isNews) {
      long seconds = Math.max(frozen - now + 999, 0) / 1000;
      warn(Session.REVOKED + ". It lasts until it is released, and " + seconds + " s at most");
    }
    if (work != null) {
      work.tell();
    }
    revoked.settle(future -> future.complete(Session.REVOKED));
  }

  /** Reports whether the application has got this lock, and the client still renews it. */
  boolean isTaken() {
    return token != 0 && !unlocked && (endReason == null || kept);
  }

  /** Ends the handle of a hold, whose lock stays taken until the next call of {@link #end}. */
  void keep() {
    if (endReason == null) {
      kept = true;
      end("CLOSED", Session.CLOSED);
    }
  }

  /**
   * Ends the wait or the hold, which makes it lost unless the reason is RELEASED. Only the first
   * reason counts. If it throws, it can be repeated.
   */
  void end(String reason, String what) {
    if (endReason == null) {
      boolean isLoss = token != 0 && !reason.equals("RELEASED");
      endMessage = this + (isLoss ? ": lost: " : ": ") + what;
      endReason = isLoss ? "LOST" : reason;
      if (isLoss && !session.closed && !kept) {
        warn("lost: " + what);
      }
    } else if (kept) {
      kept = false;
      if (!unlocked && !session.closed) {
        warn("lost: " + what);
      }
    }
    news.release();
    if (token != 0) {
      HOLDS.computeIfPresent(
          taking, (key, holds) -> holds.remove(this) && holds.isEmpty() ? null : holds);
      if (endReason.equals("LOST")) {
        if (work != null) {
          work.tellOfEnd();
        }
        lost.settle(future -> future.complete(endMessage));
      }
      for (Event event : new Event[] {lost, revoked, asked}) {
        event.settle(future -> future.completeExceptionally(failure()));
      }
      if (change != null) {
        change.answer().complete(null);
      }
    }
  }

  RaftLockException failure() {
    boolean queued = whyQueued != null && "TIMEOUT".equals(endReason);
    return new RaftLockException(endReason, endMessage, queued, drained);
  }

  private void warn(String what) {
    String text = this + ": " + what;
    Warnings.add(text);
  }
}

// Written for release 44f275b2; it has to compile and pass with every later one. Do not change it.
// It needs a running agent that the variables name.
import com.github.raftlock.*;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.Callable;

public class Program {
  public static void main(String[] args) throws Exception {
    Duration minute = Duration.ofMinutes(1);
    try (Client ours = new Client();
        Client theirs = new Client(System.getenv("RAFTLOCK_SOCKET"), minute)) {
      ours.connect(minute);
      theirs.connect(minute);
      LockOptions options =
          new LockOptions()
              .timeout(minute)
              .priority(1)
              .metadata(Map.of("job", "report"))
              .traceparent("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01");
      Lock first = ours.lock("java3/a", options);
      long token = first.token();
      check(first.isValid() && !first.lost().isDone());
      check(!first.revoked().isDone() && !first.asked().isDone());
      check(theirs.tryLock("java3/a").isEmpty());
      fails("TIMEOUT", () -> theirs.lock("java3/a", new LockOptions().timeout(Duration.ofMillis(50))));
      first.close();
      first.close();
      check(!first.isValid());
      try (Lock next = theirs.lock("java3/a")) {
        check(next.token() > token);
      }

      LockOptions shared = new LockOptions().shared();
      check(ours.lock("java3/read", shared).token() == theirs.lock("java3/read", shared).token());
      LockOptions two = new LockOptions().permits(2);
      check(ours.lock("java3/permits", two).permit() == 0);
      check(theirs.lock("java3/permits", two).permit() == 1);
      ours.lock("java3/job", new LockOptions().holdAtLeast(Duration.ofHours(1))).close();
      check(theirs.tryLock("java3/job", new LockOptions().timeout(minute)).isEmpty());

      Lock brief = ours.lock("java3/brief", new LockOptions().holdAtMost(Duration.ofMillis(200)));
      String why = brief.lost().get();
      check(!why.isEmpty());
      fails("LOST", brief::token);
    }
    System.out.println("passed");
  }

  private static void check(boolean right) {
    if (!right) {
      throw new AssertionError();
    }
  }

  private static void fails(String reason, Callable<?> call) throws Exception {
    try {
      call.call();
      check(false);
    } catch (RaftLockException e) {
      check(e.reason().equals(reason));
    }
  }
}

package app;

import java.time.Instant;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.EnableAsync;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.stereotype.Component;

/** An application that has other work beside the recipe's job. */
@SpringBootApplication
@EnableAsync
public class App {
  public static void main(String[] args) {
    SpringApplication.run(App.class, args);
    System.out.println("ready");
  }

  /** Prints the second of the clock. A timer can fire a little early. */
  static void note(String what) {
    System.out.println(what + " at " + Instant.now().plusMillis(100).getEpochSecond());
  }
}

final class Report {
  static void write(long token) {
    App.note("report");
  }
}

/** Tasks without a lock. */
@Component
class OtherTasks {
  private final Mail mail;

  OtherTasks(Mail mail) {
    this.mail = mail;
  }

  @Scheduled(cron = "*/20 * * * * *")
  void refresh() {
    App.note("refresh");
  }

  /** Begins just before the job is due, and is busy for longer than its minimum time. */
  @Scheduled(cron = "${newsletter:-}")
  void newsletter() throws InterruptedException {
    for (int i = 0; i < 300; i++) {
      mail.send();
    }
    Thread.sleep(15_000);
  }
}

@Component
class Mail {
  @Async
  public void send() throws InterruptedException {
    System.out.println("mail in " + Thread.currentThread().getName());
    Thread.sleep(1000);
  }
}

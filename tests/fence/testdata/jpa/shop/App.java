package shop;

import com.github.raftlock.Client;
import jakarta.persistence.EntityManagerFactory;
import jakarta.persistence.QueryHint;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.concurrent.FutureTask;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.data.jpa.repository.JpaRepository;
import org.springframework.data.jpa.repository.QueryHints;
import org.springframework.http.ResponseEntity;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.web.bind.annotation.ExceptionHandler;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;

interface ReportRepository extends JpaRepository<Report, Integer> {
  @QueryHints(@QueryHint(name = "org.hibernate.readOnly", value = "true"))
  Report findReadOnlyById(int id);
}

interface NoteRepository extends JpaRepository<Note, Integer> {}

/** Calls the recipe for JPA in the way that a request names. The file "port" gets its port. */
@SpringBootApplication
@RestController
public class App {
  private final Reports recipe;
  private final ReportRepository reports;
  private final NoteRepository notes;
  private final TransactionTemplate transactions;

  App(
      EntityManagerFactory factory,
      ReportRepository reports,
      NoteRepository notes,
      TransactionTemplate transactions) {
    this.recipe = new Reports(new Client(), factory);
    this.reports = reports;
    this.notes = notes;
    this.transactions = transactions;
  }

  public static void main(String[] args) throws Exception {
    var settings = SpringApplication.run(App.class, args).getEnvironment();
    Files.writeString(Path.of("port"), settings.getProperty("local.server.port"));
  }

  @PostMapping("/{way}/{line}")
  void call(@PathVariable("way") String way, @PathVariable("line") String line) throws Exception {
    switch (way) {
      case "first" -> recipe.addLine(line);
      case "after-a-query" -> {
        reports.findById(1).orElseThrow();
        recipe.addLine(line);
      }
      case "after-a-read-only-query" -> {
        reports.findReadOnlyById(1);
        recipe.addLine(line);
      }
      case "with-a-proxy" -> {
        reports.getReferenceById(1).getLine();
        recipe.addLine(line);
      }
      case "with-an-empty-proxy" -> {
        reports.getReferenceById(1);
        recipe.addLine(line);
      }
      case "outside-a-request" -> {
        var job = job(line);
        new Thread(job).start();
        job.get();
      }
      case "in-a-transaction" -> {
        var job = job(line);
        transactions.executeWithoutResult(status -> job.run());
        job.get();
      }
      case "with-an-unsaved-report" -> {
        reports.findById(1).orElseThrow().setLine("unsaved");
        recipe.addLine(line);
      }
      case "with-an-unsaved-note" -> {
        notes.findById(1).orElseThrow().line = "unsaved";
        recipe.addLine(line);
      }
      case "before-a-change" -> {
        Note note = notes.findById(1).orElseThrow();
        recipe.addLine(line);
        transactions.executeWithoutResult(status -> note.line = "later");
      }
      case "again-after-a-refusal" -> {
        notes.findById(1).orElseThrow().line = "saved";
        try {
          recipe.addLine("refused");
        } catch (IllegalStateException refusal) {
          transactions.executeWithoutResult(status -> {});
          recipe.addLine(line);
        }
      }
      case "after-a-failure" -> {
        Note note = notes.findById(1).orElseThrow();
        try {
          recipe.addLine(line);
        } catch (IllegalStateException stale) {
          Note again = notes.findById(1).orElseThrow();
          transactions.executeWithoutResult(
              status -> again.line = again == note ? "attached" : "loaded again");
        }
      }
      default -> throw new IllegalArgumentException("unknown way " + way);
    }
  }

  private FutureTask<Void> job(String line) {
    return new FutureTask<>(
        () -> {
          reports.findById(1).orElseThrow();
          recipe.addLine(line);
          return null;
        });
  }

  @ExceptionHandler
  ResponseEntity<String> explain(Exception e) {
    return ResponseEntity.internalServerError().body(e.toString());
  }
}

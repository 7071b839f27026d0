import com.github.raftlock.shedlock.RaftLockProvider;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Runs ShedLock's task once on a JDBC URL, and fails unless it still has its lock at the commit. */
public final class Report {
  @EnableTransactionManagement
  static class Transactions {}

  public static void main(String[] args) {
    try (var context = new AnnotationConfigApplicationContext()) {
      var db = new DriverManagerDataSource(args[0]);
      context.registerBean(JdbcTransactionManager.class, () -> new JdbcTransactionManager(db));
      context.register(Transactions.class, Jobs.class); // of equal orders, the first is the outer one
      context.refresh();
      context.getBean(Jobs.class).report();
    }
  }

  static void write(long token) {
    TransactionSynchronizationManager.registerSynchronization(
        new TransactionSynchronization() {
          @Override
          public void afterCommit() {
            System.out.println("committed with token " + RaftLockProvider.token());
          }
        });
  }
}

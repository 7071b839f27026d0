import com.github.raftlock.Client;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.Statement;

/** Calls the recipe for MariaDB without autocommit, after the statements in its arguments. */
public final class Caller {
  public static void main(String[] args) throws Exception {
    try (Connection db = DriverManager.getConnection(System.getenv("JDBC_URL"));
        Statement statement = db.createStatement();
        Client client = new Client()) {
      db.setAutoCommit(false);
      for (String sql : args) {
        statement.execute(sql);
      }
      Report.addLine(client, db, System.getenv("LINE"));
      var limit = statement.executeQuery("SELECT @@wait_timeout");
      limit.next();
      System.out.println("wait_timeout " + limit.getInt(1));
    }
  }
}

import com.github.raftlock.Client;
import java.util.List;
import javax.sql.DataSource;
import liquibase.integration.spring.SpringLiquibase;
import org.springframework.core.io.DefaultResourceLoader;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.jdbc.support.JdbcTransactionManager;

/** Calls the recipe on a JDBC URL. If changelogs follow the URL, it runs Liquibase instead. */
public final class App {
  public static void main(String[] args) throws Exception {
    DataSource db = new DriverManagerDataSource(args[0]);
    if (args.length == 1) {
      try (Client client = new Client()) {
        if (Boolean.getBoolean("inTransaction")) {
          new JdbcTransactionManager(db).getTransaction(null);
        }
        new Reports(client, new JdbcTemplate(db)).addLine(System.getenv("LINE"));
      }
    }
    System.setProperty("liquibase.analytics.enabled", "false"); // or it sends usage data
    for (String changelog : List.of(args).subList(1, args.length)) {
      var liquibase = new SpringLiquibase();
      liquibase.setDataSource(db);
      liquibase.setResourceLoader(new DefaultResourceLoader());
      liquibase.setChangeLog("classpath:" + changelog);
      liquibase.afterPropertiesSet();
    }
  }
}

package shop;

import jakarta.persistence.Cacheable;
import jakarta.persistence.Entity;
import jakarta.persistence.Id;

/** The table that the recipe protects. */
@Entity(name = "reports")
@Cacheable
public class Report {
  @Id private int id;
  private String line;

  public String getLine() {
    return line;
  }

  public void setLine(String line) {
    this.line = line;
  }
}

package shop;

import jakarta.persistence.Entity;
import jakarta.persistence.Id;

/** Another entity of the recipe's caller. */
@Entity(name = "notes")
public class Note {
  @Id int id;
  String line;
}

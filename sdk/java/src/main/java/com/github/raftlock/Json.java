package com.github.raftlock;

import static java.util.stream.Collectors.joining;

import java.io.IOException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** As much of JSON as the agent's answers need. An instance is a decoded object. */
record Json(Map<String, Object> fields) {
  /** Encodes maps, lists, strings, numbers and booleans. */
  static String encode(Object value) {
    if (value instanceof Map<?, ?> map) {
      return map.entrySet().stream()
          .map(field -> encode(field.getKey()) + ":" + encode(field.getValue()))
          .collect(joining(",", "{", "}"));
    } else if (value instanceof List<?> list) {
      return list.stream().map(Json::encode).collect(joining(",", "[", "]"));
    } else if (value instanceof String string) {
      StringBuilder quoted = new StringBuilder("\"");
      for (char c : string.toCharArray()) {
        // UTF-8 would turn half of a surrogate pair into a question mark. The agent refuses it.
        boolean escaped = c < ' ' || c == '"' || c == '\\' || Character.isSurrogate(c);
        quoted.append(escaped ? String.format("\\u%04x", (int) c) : c);
      }
      return quoted.append('"').toString();
    }
    return value.toString();
  }

  /** Decodes an object. Numbers and booleans stay texts, and null counts as absent. */
  static Json decode(String text) throws IOException {
    try {
      return (Json) new Parser(text).value();
    } catch (IndexOutOfBoundsException | ClassCastException | NumberFormatException e) {
      throw new IOException(String.format("expected a JSON object, got \"%.60s\"", text));
    }
  }

  String text(String field, String otherwise) {
    return fields.get(field) instanceof String text ? text : otherwise;
  }

  long number(String field) {
    return (long) Double.parseDouble(text(field, "0"));
  }

  Json object(String field) {
    return fields.get(field) instanceof Json object ? object : new Json(Map.of());
  }

  List<Json> objects(String field) {
    List<?> list = fields.get(field) instanceof List<?> found ? found : List.of();
    return list.stream().map(Json.class::cast).toList();
  }

  private static final class Parser {
    private static final Object NULL = new Object();

    private final String text;
    private int at;

    Parser(String text) {
      this.text = text;
    }

    Object value() {
      if (take('{')) {
        Map<String, Object> fields = new HashMap<>();
        while (!take('}')) {
          fields.put((String) value(), value());
        }
        return new Json(fields);
      } else if (take('[')) {
        List<Object> list = new ArrayList<>();
        while (!take(']')) {
          list.add(value());
        }
        return list;
      } else if (take('"')) {
        StringBuilder string = new StringBuilder();
        for (char c = text.charAt(at++); c != '"'; c = text.charAt(at++)) {
          string.append(c == '\\' ? unescape() : c);
        }
        return string.toString();
      }
      int start = at++;
      while (",]} \t\r\n".indexOf(text.charAt(at)) < 0) {
        at++;
      }
      return text.startsWith("null", start) ? NULL : text.substring(start, at);
    }

    // Skips white space and separators, and then the wanted character if it is next.
    private boolean take(char wanted) {
      while (",: \t\r\n".indexOf(text.charAt(at)) >= 0) {
        at++;
      }
      boolean found = text.charAt(at) == wanted;
      at += found ? 1 : 0;
      return found;
    }

    private char unescape() {
      char c = text.charAt(at++);
      if (c != 'u') {
        return "\"\\/\b\f\n\r\t".charAt("\"\\/bfnrt".indexOf(c));
      }
      at += 4;
      return (char) Integer.parseInt(text, at - 4, at, 16);
    }
  }
}

package com.github.raftlock;

import static java.util.stream.Collectors.joining;

import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** As much of JSON as the protocol needs. */
final class Json {
  private final String text;
  private int at;

  private Json(String text) {
    this.text = text;
  }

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
        quoted.append(c < ' ' || c == '"' || c == '\\' ? String.format("\\u%04x", (int) c) : c);
      }
      return quoted.append('"').toString();
    }
    return value.toString();
  }

  /** Returns the fields of an object as texts, without nested ones; none if the line is cut off. */
  static Map<String, String> decode(String line) {
    Json json = new Json(line);
    Map<String, String> fields = new HashMap<>();
    try {
      while (line.charAt(json.at) != '}') {
        fields.put(json.next(), json.next());
      }
      return fields;
    } catch (IndexOutOfBoundsException cutOff) {
      return Map.of();
    }
  }

  // Skips a delimiter, and reads up to the next one that is outside strings and brackets.
  private String next() {
    StringBuilder value = new StringBuilder();
    boolean quoted = false;
    for (int depth = 0; ; ) {
      char c = text.charAt(++at);
      if (c == '"') {
        quoted = !quoted;
      } else if (quoted) {
        value.append(c == '\\' ? unescape() : c);
      } else if (depth == 0 && ":,}".indexOf(c) >= 0) {
        return value.toString();
      } else if ("{[]}".indexOf(c) >= 0) {
        depth += c == '{' || c == '[' ? 1 : -1;
      } else if (c > ' ') {
        value.append(c);
      }
    }
  }

  private char unescape() {
    char c = text.charAt(++at);
    if (c != 'u') {
      return "\"\\/\b\f\n\r\t".charAt("\"\\/bfnrt".indexOf(c));
    }
    at += 4;
    return (char) Integer.parseInt(text, at - 3, at + 1, 16);
  }
}

package io.github.halleycomet.halley;

import java.util.Collections;
import java.util.Map;

/** Reads parsed JSON, in which a value of the wrong type counts as absent. */
final class Fields {
  private Fields() {}

  static Map<?, ?> object(Map<?, ?> parent, Object key) {
    Object value = parent.get(key);
    return value instanceof Map ? (Map<?, ?>) value : Collections.emptyMap();
  }

  static long number(Map<?, ?> parent, String key) {
    Object value = parent.get(key);
    return value instanceof Number ? ((Number) value).longValue() : 0;
  }

  static String text(Map<?, ?> parent, String key) {
    Object value = parent.get(key);
    return value instanceof String ? (String) value : null;
  }
}

package io.github.ottla;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.List;

/** A record that was read. Its key and value may be null. Its delivery count begins at 1 in a share group, and is 0 elsewhere. */
public record StoredRecord(Position position, byte[] key, byte[] value, List<Header> headers, long timestamp, int deliveryCount) {
    /** The key as UTF-8, or null. */
    public String keyText() {
        return key == null ? null : new String(key, UTF_8);
    }

    /** The value as UTF-8, or null. */
    public String valueText() {
        return value == null ? null : new String(value, UTF_8);
    }
}

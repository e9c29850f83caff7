package io.github.ottla;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.ArrayList;
import java.util.List;

/**
 * A record to send. Its key and value may be null. With a partition of -1, its key places it as Kafka's Java client does.
 * A timestamp of -1 is the present time.
 */
public record NewRecord(byte[] key, byte[] value, List<Header> headers, int partition, long timestamp) {
    public NewRecord {
        headers = List.copyOf(headers);
    }

    public static NewRecord ofBytes(byte[] key, byte[] value) {
        return new NewRecord(key, value, List.of(), -1, -1);
    }

    /** Sends both as UTF-8. */
    public static NewRecord of(String key, String value) {
        return ofBytes(key == null ? null : key.getBytes(UTF_8), value == null ? null : value.getBytes(UTF_8));
    }

    public NewRecord withHeader(String name, byte[] content) {
        List<Header> more = new ArrayList<>(headers);
        more.add(new Header(name, content));
        return new NewRecord(key, value, more, partition, timestamp);
    }

    public NewRecord withPartition(int index) {
        return new NewRecord(key, value, headers, index, timestamp);
    }

    public NewRecord withTimestamp(long milliseconds) {
        return new NewRecord(key, value, headers, partition, milliseconds);
    }
}

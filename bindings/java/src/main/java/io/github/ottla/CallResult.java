package io.github.ottla;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.sun.jna.Pointer;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.stream.LongStream;
import java.util.stream.Stream;

/** An ottla_result. Its methods copy from memory that is valid until the call is released. */
record CallResult(Pointer pointer) {
    CallResult checked() {
        long error = pointer.getLong(0);
        if (error == 0) {
            return this;
        }
        OttlaException.Kind[] kinds = OttlaException.Kind.values();
        OttlaException.Kind kind = error <= kinds.length ? kinds[(int) error - 1] : OttlaException.Kind.OTHER;
        List<Optional<Position>> stored =
            positions().stream().map(position -> Optional.of(position).filter(known -> known.offset() >= 0)).toList();
        throw new OttlaException(kind, text(Layout.RESULT_MESSAGE), (int) pointer.getLong(Layout.RESULT_KAFKA_CODE), stored);
    }

    long handle() {
        return pointer.getLong(Layout.RESULT_HANDLE);
    }

    /** A field that is NULL or a text with a terminator. */
    String text(int field) {
        Pointer text = pointer.getPointer(field);
        return text == null ? null : text.getString(0, "UTF-8");
    }

    List<Position> positions() {
        return items(Layout.RESULT_RECORDS, Layout.RECORD_SIZE).map(CallResult::positionOf).toList();
    }

    List<StoredRecord> records() {
        return items(Layout.RESULT_RECORDS, Layout.RECORD_SIZE).map(CallResult::recordOf).toList();
    }

    Map<String, Integer> topics() {
        Map<String, Integer> topics = new TreeMap<>();
        items(Layout.RESULT_TOPICS, Layout.TOPIC_SIZE)
            .forEach(topic -> topics.put(nameOf(topic), (int) topic.getLong(Layout.TOPIC_PARTITIONS)));
        return Collections.unmodifiableMap(topics);
    }

    List<PartitionRange> ranges() {
        return items(Layout.RESULT_RANGES, Layout.RANGE_SIZE).map(CallResult::rangeOf).toList();
    }

    private Stream<Pointer> items(int field, int size) {
        return array(pointer.getPointer(field), pointer.getLong(Layout.RESULT_COUNT), size);
    }

    private static Stream<Pointer> array(Pointer first, long count, int size) {
        return LongStream.range(0, count).mapToObj(index -> first.share(index * size));
    }

    private static PartitionRange rangeOf(Pointer range) {
        return new PartitionRange((int) range.getLong(0), range.getLong(Layout.RANGE_START), range.getLong(Layout.RANGE_END));
    }

    private static Position positionOf(Pointer item) {
        return new Position(nameOf(item), (int) item.getLong(Layout.RECORD_PARTITION), item.getLong(Layout.RECORD_OFFSET));
    }

    private static StoredRecord recordOf(Pointer item) {
        List<Header> headers =
            array(item.getPointer(Layout.RECORD_HEADERS), item.getLong(Layout.RECORD_HEADER_COUNT), Layout.HEADER_SIZE)
                .map(header -> new Header(nameOf(header), bytesOf(header, Layout.HEADER_VALUE)))
                .toList();
        return new StoredRecord(
            positionOf(item),
            bytesOf(item, Layout.RECORD_KEY),
            bytesOf(item, Layout.RECORD_VALUE),
            headers,
            item.getLong(Layout.RECORD_TIMESTAMP),
            (int) item.getLong(Layout.RECORD_DELIVERY_COUNT));
    }

    /** Records, topics and headers all begin with a name. */
    private static String nameOf(Pointer item) {
        byte[] name = bytesOf(item, 0);
        return name == null ? "" : new String(name, UTF_8);
    }

    private static byte[] bytesOf(Pointer item, int field) {
        Pointer data = item.getPointer(field);
        return data == null ? null : data.getByteArray(0, Math.toIntExact(item.getLong(field + Layout.BYTES_LENGTH)));
    }
}

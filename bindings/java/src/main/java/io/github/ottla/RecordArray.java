package io.github.ottla;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.sun.jna.Memory;
import java.util.List;

/** One block of native memory with an array of ottla_record, then their headers, then all bytes. */
final class RecordArray implements AutoCloseable {
    final Memory memory;
    private long headersAt;
    private long bytesAt;

    private RecordArray(long records, long headers, long bytes) {
        headersAt = records * Layout.RECORD_SIZE;
        bytesAt = headersAt + headers * Layout.HEADER_SIZE;
        // An empty value at the end needs an address too.
        memory = new Memory(bytesAt + bytes + 1);
        memory.clear(bytesAt);
    }

    static RecordArray ofRecords(List<NewRecord> records) {
        long headers = 0;
        long bytes = 0;
        for (NewRecord record : records) {
            headers += record.headers().size();
            bytes += lengthOf(record.key()) + lengthOf(record.value());
            for (Header header : record.headers()) {
                bytes += lengthOf(header.name().getBytes(UTF_8)) + lengthOf(header.value());
            }
        }
        RecordArray array = new RecordArray(records.size(), headers, bytes);
        long at = 0;
        for (NewRecord record : records) {
            array.putRecord(at, record);
            at += Layout.RECORD_SIZE;
        }
        return array;
    }

    static RecordArray ofPositions(List<Position> positions) {
        long bytes = positions.stream().mapToLong(position -> position.topic().getBytes(UTF_8).length).sum();
        RecordArray array = new RecordArray(positions.size(), 0, bytes);
        long at = 0;
        for (Position position : positions) {
            array.putBytes(at, position.topic().getBytes(UTF_8));
            array.memory.setLong(at + Layout.RECORD_PARTITION, position.partition());
            array.memory.setLong(at + Layout.RECORD_OFFSET, position.offset());
            at += Layout.RECORD_SIZE;
        }
        return array;
    }

    @Override
    public void close() {
        memory.close();
    }

    private void putRecord(long at, NewRecord record) {
        putBytes(at + Layout.RECORD_KEY, record.key());
        putBytes(at + Layout.RECORD_VALUE, record.value());
        memory.setLong(at + Layout.RECORD_HEADERS, Memory.nativeValue(memory) + headersAt);
        memory.setLong(at + Layout.RECORD_HEADER_COUNT, record.headers().size());
        memory.setLong(at + Layout.RECORD_PARTITION, record.partition());
        memory.setLong(at + Layout.RECORD_TIMESTAMP, record.timestamp());
        for (Header header : record.headers()) {
            putBytes(headersAt, header.name().getBytes(UTF_8));
            putBytes(headersAt + Layout.HEADER_VALUE, header.value());
            headersAt += Layout.HEADER_SIZE;
        }
    }

    private void putBytes(long at, byte[] content) {
        if (content != null) {
            memory.write(bytesAt, content, 0, content.length);
            memory.setLong(at, Memory.nativeValue(memory) + bytesAt);
            memory.setLong(at + Layout.BYTES_LENGTH, content.length);
            bytesAt += content.length;
        }
    }

    private static long lengthOf(byte[] content) {
        return content == null ? 0 : content.length;
    }
}

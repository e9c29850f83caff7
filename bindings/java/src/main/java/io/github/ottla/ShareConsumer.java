package io.github.ottla;

import java.time.Duration;
import java.util.List;

/** A member of a share group. */
public final class ShareConsumer implements AutoCloseable {
    private final Handle handle;

    ShareConsumer(Handle handle) {
        this.handle = handle;
    }

    /** Acquires the next records, or none after the timeout. An interrupt releases all that it holds. */
    public List<StoredRecord> poll(Duration timeout, int recordsMax) throws InterruptedException {
        return handle.poll(timeout, recordsMax);
    }

    /** Stores a verdict on records that this consumer holds. */
    public void acknowledge(List<StoredRecord> records, Verdict verdict) throws InterruptedException {
        List<Position> positions = records.stream().map(StoredRecord::position).toList();
        try (RecordArray array = RecordArray.ofPositions(positions)) {
            handle.perform("acknowledge", array.memory, (long) positions.size(), verdict.ordinal() + 1L);
        }
    }

    /** Releases the records that it holds, and leaves the group. */
    @Override
    public void close() {
        handle.close();
    }
}

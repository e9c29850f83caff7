package io.github.ottla;

import java.time.Duration;
import java.util.List;

/** Reads a topic without a group, and follows its end. */
public final class Reader implements AutoCloseable {
    private final Handle handle;

    Reader(Handle handle) {
        this.handle = handle;
    }

    /** Returns the next records, or none after the timeout. */
    public List<StoredRecord> poll(Duration timeout) throws InterruptedException {
        return handle.poll(timeout, 0);
    }

    @Override
    public void close() {
        handle.close();
    }
}

package io.github.ottla;

import java.time.Duration;
import java.util.List;

/** A member of a consumer group. It commits only when it is told to. */
public final class Consumer implements AutoCloseable {
    final Handle handle;

    Consumer(Handle handle) {
        this.handle = handle;
    }

    /** Returns the next records, or none after the timeout. */
    public List<StoredRecord> poll(Duration timeout) throws InterruptedException {
        return handle.poll(timeout, 0);
    }

    /** Commits the positions behind all records that were polled. */
    public void commit() throws InterruptedException {
        handle.perform("commit");
    }

    /** Continues from the committed offsets, as after an aborted transaction. */
    public void rewind() throws InterruptedException {
        handle.perform("rewind");
    }

    /** Leaves the group, without a commit. */
    @Override
    public void close() {
        handle.close();
    }
}

package io.github.ottla;

import java.util.List;

/** Stores each record once, and those of a partition in order. It creates a missing topic. */
public final class Producer implements AutoCloseable {
    private final Handle handle;

    Producer(Handle handle) {
        this.handle = handle;
    }

    /** Stores one record, and waits until it is durable. A list is much faster for many. */
    public Position send(String topic, NewRecord record) throws InterruptedException {
        return send(topic, List.of(record)).get(0);
    }

    /** Stores records. After a failure, {@link OttlaException#stored} has those that are stored all the same. */
    public List<Position> send(String topic, List<NewRecord> records) throws InterruptedException {
        List<NewRecord> fixed = List.copyOf(records);
        try (RecordArray array = RecordArray.ofRecords(fixed)) {
            return handle.call("send", CallResult::positions, topic, array.memory, (long) fixed.size());
        }
    }

    /** Adds the positions of a consumer to the transaction. */
    public void sendOffsets(Consumer consumer) throws InterruptedException {
        handle.perform("send_offsets", consumer.handle.id);
    }

    /** Commits the transaction, which the first send has begun. */
    public void commit() throws InterruptedException {
        handle.perform("commit");
    }

    /** Aborts the transaction. */
    public void abort() throws InterruptedException {
        handle.perform("abort");
    }

    @Override
    public void close() {
        handle.close();
    }
}

package io.github.ottla;

import java.time.Duration;
import java.util.Locale;

/** The options of a producer. Each method returns a changed copy. */
public final class ProducerOptions {
    /** The codecs of batches. */
    public enum Compression { NONE, GZIP, SNAPPY, LZ4, ZSTD }

    final OptionList list;

    public ProducerOptions() {
        this(OptionList.EMPTY);
    }

    private ProducerOptions(OptionList list) {
        this.list = list;
    }

    public ProducerOptions compression(Compression codec) {
        return new ProducerOptions(list.with("compression", codec.name().toLowerCase(Locale.ROOT)));
    }

    /** Sends in transactions, and fences earlier producers of this id. */
    public ProducerOptions transactionalId(String id) {
        return new ProducerOptions(list.with("transactional_id", id));
    }

    public ProducerOptions transactionTimeout(Duration timeout) {
        return new ProducerOptions(list.with("transaction_timeout_ms", timeout.toMillis()));
    }
}

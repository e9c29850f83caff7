package io.github.ottla;

import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;

/** A failure of a call. Its kind says what the caller can do. */
public final class OttlaException extends RuntimeException {
    private static final long serialVersionUID = 1;

    /** The kinds, in the order of ottla.h. */
    public enum Kind {
        /** Repeating the call does not help. */
        INVALID,
        NOT_FOUND,
        ALREADY_EXISTS,
        DENIED,
        /** No answer came in time. A write may have taken effect. */
        UNAVAILABLE,
        /** Another process owns the bucket. The message names it. */
        BUSY,
        /** Another producer has the transactional id, or another member the records. */
        FENCED,
        /** The transaction has to be aborted. */
        ABORT,
        CLOSED,
        OTHER
    }

    private final Kind kind;
    private final int kafkaCode;
    private final transient List<Optional<Position>> stored;

    OttlaException(Kind kind, String message, int kafkaCode, List<Optional<Position>> stored) {
        super(message);
        this.kind = kind;
        this.kafkaCode = kafkaCode;
        this.stored = stored;
    }

    static OttlaException invalid(String message) {
        return new OttlaException(Kind.INVALID, message, 0, List.of());
    }

    public Kind kind() {
        return kind;
    }

    /** Kafka's error code, if a broker has sent one. */
    public OptionalInt kafkaCode() {
        return kafkaCode == 0 ? OptionalInt.empty() : OptionalInt.of(kafkaCode);
    }

    /** After a failed send, the position of each record that is known to be stored. The list may be empty if none is. */
    public List<Optional<Position>> stored() {
        return stored == null ? List.of() : stored;
    }
}

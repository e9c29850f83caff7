package io.github.ottla;

/** The sizes of the structs of ottla.h and the offsets of their fields, in bytes, on systems of 64 bits. */
final class Layout {
    static final int BYTES_LENGTH = 8;

    static final int HEADER_VALUE = 16;
    static final int HEADER_SIZE = 32;

    static final int RECORD_KEY = 16;
    static final int RECORD_VALUE = 32;
    static final int RECORD_HEADERS = 48;
    static final int RECORD_HEADER_COUNT = 56;
    static final int RECORD_PARTITION = 64;
    static final int RECORD_OFFSET = 72;
    static final int RECORD_TIMESTAMP = 80;
    static final int RECORD_DELIVERY_COUNT = 88;
    static final int RECORD_SIZE = 96;

    static final int TOPIC_PARTITIONS = 16;
    static final int TOPIC_SIZE = 24;

    static final int RANGE_START = 8;
    static final int RANGE_END = 16;
    static final int RANGE_SIZE = 24;

    static final int RESULT_KAFKA_CODE = 8;
    static final int RESULT_MESSAGE = 16;
    static final int RESULT_HANDLE = 24;
    static final int RESULT_COUNT = 32;
    static final int RESULT_RECORDS = 40;
    static final int RESULT_TOPICS = 48;
    static final int RESULT_RANGES = 56;
    static final int RESULT_CLUSTER_ID = 64;
    static final int RESULT_BOOTSTRAP_SERVERS = 72;
    static final int RESULT_REGISTRY_URL = 80;
    static final int RESULT_REST_URL = 88;
    static final int RESULT_ADMIN_URL = 96;

    private Layout() {}
}

/* Prints scenario.txt, and checks the guards that only C can reach. With an argument, it ends before the groups. */
#define _POSIX_C_SOURCE 200809L

#include <inttypes.h>
#include <ottla.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LIST(...) ((const char *const[]){__VA_ARGS__, NULL})
#define SOON_MS 60000

static const char *const KINDS[] = {"OK", "INVALID", "NOT_FOUND", "ALREADY_EXISTS", "DENIED", "UNAVAILABLE",
                                    "BUSY", "FENCED", "ABORT", "CLOSED", "OTHER"};

/* The call whose result is in use. The next wait releases it. */
static ottla_call latest;

static const ottla_result *outcome(ottla_call call) {
    ottla_release(latest);
    latest = call;
    return ottla_wait(call, -1);
}

static const ottla_result *expect(int64_t error, ottla_call call, int line) {
    const ottla_result *result = outcome(call);
    if (result->error != error) {
        fprintf(stderr, "line %d: %s: %s\n", line, KINDS[result->error], result->message ? result->message : "");
        exit(1);
    }
    return result;
}

#define OK(call) expect(OTTLA_OK, call, __LINE__)
#define FAILS(error, call) expect(error, call, __LINE__)

static const ottla_result *failure(const char *label, int with_code, ottla_call call) {
    const ottla_result *result = outcome(call);
    printf("%s: %s", label, KINDS[result->error]);
    if (with_code) printf(" %" PRId64, result->kafka_code);
    puts("");
    return result;
}

static ottla_bytes bytes_of(const char *text) {
    return (ottla_bytes){text, text ? (int64_t)strlen(text) : 0};
}

static ottla_record record_of(const char *key, const char *value, int64_t partition, int64_t timestamp) {
    ottla_record record = OTTLA_RECORD_INIT;
    record.key = bytes_of(key);
    record.value = bytes_of(value);
    record.partition = partition;
    record.timestamp = timestamp;
    return record;
}

static ottla_call send_one(ottla_handle producer, const char *topic, const char *value) {
    ottla_record record = record_of("foobar", value, -1, -1);
    return ottla_send(producer, topic, &record, 1);
}

static void print_place(const ottla_record *record) {
    if (record->offset < 0) printf(" -");
    else printf(" %" PRId64 "@%" PRId64, record->partition, record->offset);
}

static void print_places(const char *label, const ottla_result *result) {
    printf("%s:", label);
    for (int64_t at = 0; at < result->count; at++) print_place(&result->records[at]);
    puts("");
}

static void print_quoted(const char *before, ottla_bytes content) {
    if (content.data) printf("%s\"%.*s\"", before, (int)content.length, content.data);
    else printf("%s-", before);
}

static void print_record(const ottla_record *record) {
    printf("read:");
    print_place(record);
    print_quoted(" ", record->key);
    print_quoted(" ", record->value);
    for (int64_t at = 0; at < record->header_count; at++) {
        printf(" %.*s", (int)record->headers[at].name.length, record->headers[at].name.data);
        print_quoted("=", record->headers[at].value);
    }
    printf(" %" PRId64 "\n", record->timestamp);
}

static void print_offsets(const char *label, ottla_handle instance) {
    const ottla_result *result = OK(ottla_offsets(instance, "orders"));
    printf("%s:", label);
    for (int64_t at = 0; at < result->count; at++) {
        ottla_range range = result->ranges[at];
        printf(" %" PRId64 ":%" PRId64 "-%" PRId64, range.partition, range.start, range.end);
    }
    puts("");
}

static void take(const char *label, ottla_handle source, int64_t count) {
    printf("%s:", label);
    while (count > 0) {
        const ottla_result *result = OK(ottla_poll(source, SOON_MS, 0));
        for (int64_t at = 0; at < result->count; at++) print_place(&result->records[at]);
        count -= result->count;
    }
    puts("");
}

static void take_once(const char *label, ottla_call opening, int64_t count) {
    ottla_handle source = OK(opening)->handle;
    take(label, source, count);
    OK(ottla_close(source));
}

static void topics_and_reads(ottla_handle broker, ottla_handle producer) {
    OK(ottla_create_topic(broker, "orders", 3, LIST("retention.ms=-1")));
    failure("created twice", 1, ottla_create_topic(broker, "orders", 1, NULL));
    const ottla_result *result = OK(ottla_topics(broker));
    for (int64_t at = 0; at < result->count; at++) {
        ottla_topic topic = result->topics[at];
        printf("topics: %.*s=%" PRId64 "\n", (int)topic.name.length, topic.name.data, topic.partitions);
    }
    ottla_header headers[] = {{bytes_of("trace"), bytes_of("1")}, {bytes_of("none"), bytes_of(NULL)}};
    ottla_record records[] = {
        record_of("foobar", "grüße", -1, 1000), record_of(NULL, "", 0, 2000), record_of("", NULL, 0, 3000)};
    records[0].headers = headers;
    records[0].header_count = 2;
    print_places("sent", OK(ottla_send(producer, "orders", records, 3)));
    print_offsets("offsets", broker);
    ottla_handle reader = OK(ottla_reader(broker, "orders", NULL))->handle;
    for (int64_t read = 0; read < 3; read += result->count) {
        result = OK(ottla_poll(reader, SOON_MS, 0));
        for (int64_t at = 0; at < result->count; at++) print_record(&result->records[at]);
    }
    OK(ottla_close(reader));
    take_once("from offset 2", ottla_reader(broker, "orders", LIST("offset=2", "partition=0")), 1);
    take_once("from time 1500", ottla_reader(broker, "orders", LIST("time=1500")), 2);
    failure("invalid option", 0, ottla_producer(broker, LIST("compression=zip")));
}

static void guards(ottla_handle broker, ottla_handle producer) {
    ottla_record record = OTTLA_RECORD_INIT;
    record.value.length = 5;
    FAILS(OTTLA_INVALID, ottla_send(producer, "orders", &record, 1));
    FAILS(OTTLA_INVALID, ottla_send(producer, "orders", NULL, 1));
    FAILS(OTTLA_INVALID, ottla_send(producer, "orders", &record, -1));
    FAILS(OTTLA_INVALID, ottla_open(NULL, NULL));
    FAILS(OTTLA_INVALID, ottla_offsets(broker, "\xff"));
    FAILS(OTTLA_INVALID, ottla_topics(producer));
    FAILS(OTTLA_CLOSED, ottla_topics(0));

    /* A call that is released while it waits is cancelled, and its reader stays usable. */
    ottla_handle reader = OK(ottla_reader(broker, "orders", LIST("start=latest")))->handle;
    ottla_call waiting = ottla_poll(reader, SOON_MS, 0);
    if (ottla_wait(waiting, 10)) abort();
    ottla_release(waiting);
    ottla_release(waiting);
    FAILS(OTTLA_CLOSED, waiting);
    if (OK(ottla_poll(reader, 0, 0))->count != 0) abort();
    ottla_release(reader);
}

static void groups_and_transactions(ottla_handle broker, ottla_handle producer) {
    ottla_handle consumer = OK(ottla_consumer(broker, "billing", LIST("orders"), NULL))->handle;
    take("group", consumer, 3);
    OK(ottla_rewind(consumer));
    take("rewound", consumer, 3);
    OK(ottla_commit(consumer));
    OK(ottla_close(consumer));
    OK(send_one(producer, "orders", "fourth"));
    OK(ottla_create_topic(broker, "invoices", 1, NULL));
    ottla_handle older = OK(ottla_producer(broker, LIST("transactional_id=biller", "transaction_timeout_ms=60000")))->handle;
    consumer = OK(ottla_consumer(broker, "billing", LIST("orders"), NULL))->handle;
    take("next member", consumer, 1);
    OK(send_one(older, "invoices", "aborted"));
    OK(ottla_abort(older));
    OK(send_one(older, "invoices", "committed"));
    OK(ottla_send_offsets(older, consumer));
    OK(ottla_commit(older));
    OK(ottla_close(consumer));
    take_once("committed", ottla_reader(broker, "invoices", NULL), 1);
    take_once("uncommitted", ottla_reader(broker, "invoices", LIST("uncommitted=true")), 2);
    OK(send_one(producer, "orders", "fifth"));
    take_once("after the transaction", ottla_consumer(broker, "billing", LIST("orders"), NULL), 1);
    ottla_release(OK(ottla_producer(broker, LIST("transactional_id=biller")))->handle);
    failure("older producer", 0, send_one(older, "invoices", "fenced"));
    ottla_release(older);
}

static void share_group(ottla_handle broker, ottla_handle producer) {
    OK(ottla_create_topic(broker, "jobs", 1, NULL));
    OK(ottla_configure_group(broker, "workers", LIST("share.auto.offset.reset=earliest")));
    OK(send_one(producer, "jobs", "job"));
    ottla_handle worker = OK(ottla_share_consumer(broker, "workers", LIST("jobs")))->handle;
    for (int round = 0; round < 2; round++) {
        const ottla_result *result = OK(ottla_poll(worker, SOON_MS, 1));
        if (result->count != 1) abort();
        ottla_record job = result->records[0];
        job.topic = bytes_of("jobs");
        printf("delivery:");
        print_place(&job);
        printf(" %" PRId64 "\n", job.delivery_count);
        if (round == 1) OK(ottla_acknowledge(worker, &job, 1, OTTLA_RENEW));
        OK(ottla_acknowledge(worker, &job, 1, round == 0 ? OTTLA_RELEASE : OTTLA_ACCEPT));
    }
    OK(ottla_close(worker));
}

static void faults(ottla_handle broker, ottla_handle producer) {
    OK(ottla_create_topic(broker, "small", 2, NULL));
    OK(ottla_configure_topic(broker, "small", LIST("max.message.bytes=1000")));
    char large[2001] = {0};
    memset(large, 'x', 2000);
    ottla_record records[] = {record_of(NULL, "fits", 0, -1), record_of(NULL, large, 1, -1)};
    ottla_handle plain = OK(ottla_producer(broker, NULL))->handle;
    print_places("stored", failure("partial send", 1, ottla_send(plain, "small", records, 2)));
    ottla_release(plain);
    OK(ottla_inject(broker, LIST("error=29", "api=Produce", "count=always")));
    failure("injected", 1, send_one(producer, "jobs", "refused"));
    OK(ottla_clear_faults(broker));
    OK(ottla_drop_connections(broker));
    OK(ottla_restart(broker));
    print_places("after the faults", OK(send_one(producer, "jobs", "stored")));
}

static void connection(const char *bootstrap_servers) {
    ottla_handle client = OK(ottla_connect(bootstrap_servers, NULL))->handle;
    print_offsets("connected", client);
    OK(ottla_delete_topic(client, "orders"));
    failure("deleted", 0, ottla_offsets(client, "orders"));
    OK(ottla_close(client));
}

static void print_without_port(const char *address) {
    printf(" %.*s", (int)(strrchr(address, ':') + 1 - address), address);
}

int main(int count, char **arguments) {
    (void)arguments;
    const ottla_result *opened = OK(ottla_open("memory:", LIST("serve=kafka,registry,rest")));
    ottla_handle broker = opened->handle;
    char bootstrap_servers[64];
    snprintf(bootstrap_servers, sizeof bootstrap_servers, "%s", opened->bootstrap_servers);
    printf("served:");
    print_without_port(opened->bootstrap_servers);
    print_without_port(opened->registry_url);
    print_without_port(opened->rest_url);
    puts("");
    ottla_handle producer = OK(ottla_producer(broker, LIST("compression=zstd")))->handle;
    topics_and_reads(broker, producer);
    guards(broker, producer);
    if (count == 1) {
        groups_and_transactions(broker, producer);
        share_group(broker, producer);
        faults(broker, producer);
        connection(bootstrap_servers);
    }
    OK(ottla_close(broker));
    OK(ottla_close(broker));
    failure("closed instance", 0, ottla_topics(broker));
    failure("its producer", 0, send_one(producer, "jobs", "late"));
    ottla_release(producer);
    ottla_release(latest);
    return 0;
}

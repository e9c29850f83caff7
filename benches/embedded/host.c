/* The host of the benchmark `embedded`.
 *
 *   host            prints the milliseconds from its start to the first record read in a group, and its resident MiB
 *   host process    prints the MB/s of produce and of read in process
 *   host port       the same through the Kafka port of its instance
 */
#define _POSIX_C_SOURCE 200809L
#include <ottla.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { RECORD_BYTES = 1024, BATCH_RECORDS = 900, BATCHES = 300 };

static double seconds(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

/* A copy of the result. The call is released, so its pointers are not valid. */
static ottla_result run(ottla_call call) {
    ottla_result result = *ottla_wait(call, -1);
    if (result.error) {
        fprintf(stderr, "%s\n", result.message);
        exit(1);
    }
    ottla_release(call);
    return result;
}

static double resident_mebibytes(void) {
    long pages = 0;
    FILE *file = fopen("/proc/self/statm", "r");
    if (!file || fscanf(file, "%*d %ld", &pages) != 1) exit(1);
    fclose(file);
    return (double)(pages * sysconf(_SC_PAGESIZE)) / (1 << 20);
}

static void first_record(void) {
    /* The processor time so far is that of the loader. */
    double began = seconds() - (double)clock() / CLOCKS_PER_SEC;
    ottla_handle instance = run(ottla_open("memory:", (const char *[]){"serve=kafka", NULL})).handle;
    run(ottla_create_topic(instance, "t", 1, NULL));
    ottla_record record = OTTLA_RECORD_INIT;
    record.value = (ottla_bytes){"hello", 5};
    run(ottla_send(run(ottla_producer(instance, NULL)).handle, "t", &record, 1));
    ottla_handle consumer = run(ottla_consumer(instance, "g", (const char *[]){"t", NULL}, NULL)).handle;
    while (run(ottla_poll(consumer, 1000, 0)).count == 0) continue;
    printf("%f %f\n", (seconds() - began) * 1000, resident_mebibytes());
    run(ottla_close(instance));
}

static void speed(int uses_port) {
    static char value[RECORD_BYTES];
    static ottla_record records[BATCH_RECORDS];
    for (int at = 0; at < BATCH_RECORDS; at++) {
        records[at] = (ottla_record)OTTLA_RECORD_INIT;
        records[at].value = (ottla_bytes){value, RECORD_BYTES};
    }
    const ottla_result *opened = ottla_wait(ottla_open("memory:", (const char *[]){"serve=kafka", NULL}), -1);
    ottla_handle instance = uses_port ? run(ottla_connect(opened->bootstrap_servers, NULL)).handle : opened->handle;
    run(ottla_create_topic(instance, "t", 1, NULL));
    ottla_handle producer = run(ottla_producer(instance, NULL)).handle;
    double began = seconds();
    for (int batch = 0; batch < BATCHES; batch++) run(ottla_send(producer, "t", records, BATCH_RECORDS));
    double produced = seconds();
    ottla_handle reader = run(ottla_reader(instance, "t", NULL)).handle;
    for (int64_t left = BATCHES * BATCH_RECORDS; left > 0;) left -= run(ottla_poll(reader, 1000, 0)).count;
    double megabytes = (double)BATCHES * BATCH_RECORDS * RECORD_BYTES / 1e6;
    printf("%f %f\n", megabytes / (produced - began), megabytes / (seconds() - produced));
    run(ottla_close(instance));
    run(ottla_close(opened->handle));
}

int main(int count, char **arguments) {
    if (count > 1) {
        speed(strcmp(arguments[1], "port") == 0);
    } else {
        first_record();
    }
    return 0;
}

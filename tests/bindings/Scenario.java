import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.stream.Collectors.joining;

import io.github.ottla.Consumer;
import io.github.ottla.Fault;
import io.github.ottla.NewRecord;
import io.github.ottla.Options;
import io.github.ottla.Ottla;
import io.github.ottla.OttlaException;
import io.github.ottla.Position;
import io.github.ottla.Producer;
import io.github.ottla.ProducerOptions;
import io.github.ottla.ReadOptions;
import io.github.ottla.ShareConsumer;
import io.github.ottla.StoredRecord;
import io.github.ottla.Verdict;
import java.io.PrintStream;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;

/** Prints scenario.txt. */
public final class Scenario {
    private static final Duration SOON = Duration.ofSeconds(60);
    private static final PrintStream OUT = new PrintStream(System.out, true, UTF_8);

    private interface Action {
        void run() throws InterruptedException;
    }

    private interface Source {
        List<StoredRecord> poll(Duration timeout) throws InterruptedException;
    }

    private Scenario() {}

    public static void main(String[] arguments) throws InterruptedException {
        Ottla broker = Ottla.open("memory:", new Options().serveKafka().serveRegistry().serveRest());
        Producer producer = broker.producer(new ProducerOptions().compression(ProducerOptions.Compression.ZSTD));
        topicsAndReads(broker, producer);
        groupsAndTransactions(broker, producer);
        shareGroup(broker, producer);
        faults(broker, producer);
        try (Ottla client = Ottla.connect(broker.bootstrapServers())) {
            OUT.println("connected: " + offsets(client));
            client.deleteTopic("orders");
            failure("deleted", false, () -> offsets(client));
        }
        broker.close();
        broker.close();
        failure("closed instance", false, broker::topics);
        failure("its producer", false, () -> producer.send("jobs", NewRecord.of(null, "late")));
    }

    private static void topicsAndReads(Ottla broker, Producer producer) throws InterruptedException {
        Stream<String> addresses = Stream.of(broker.bootstrapServers(), broker.registryUrl(), broker.restUrl());
        OUT.println("served: " + addresses.map(address -> address.replaceAll("\\d+$", "")).collect(joining(" ")));
        broker.createTopic("orders", 3, Map.of("retention.ms", "-1"));
        failure("created twice", true, () -> broker.createTopic("orders", 1));
        OUT.println("topics: " + broker.topics().entrySet().stream().map(Object::toString).collect(joining(" ")));
        NewRecord first = NewRecord.of("foobar", "grüße").withHeader("trace", new byte[] {'1'}).withHeader("none", null);
        List<NewRecord> records = List.of(
            first.withTimestamp(1000),
            NewRecord.of(null, "").withPartition(0).withTimestamp(2000),
            NewRecord.of("", null).withPartition(0).withTimestamp(3000));
        OUT.println("sent: " + producer.send("orders", records).stream().map(Scenario::place).collect(joining(" ")));
        OUT.println("offsets: " + offsets(broker));
        for (StoredRecord record : take(broker.reader("orders")::poll, 3)) {
            Stream<String> headers = record.headers().stream().map(header -> " " + header.name() + "=" + quoted(header.value()));
            String content = quoted(record.key()) + " " + quoted(record.value()) + headers.collect(joining());
            OUT.println("read: " + place(record.position()) + " " + content + " " + record.timestamp());
        }
        print("from offset 2", broker.reader("orders", ReadOptions.fromOffset(2).partition(0))::poll, 1);
        print("from time 1500", broker.reader("orders", ReadOptions.fromTime(1500))::poll, 2);
        failure("invalid option", false, () -> broker.producer(new ProducerOptions().transactionTimeout(SOON.negated())));
    }

    private static void groupsAndTransactions(Ottla broker, Producer producer) throws InterruptedException {
        try (Consumer consumer = broker.consumer("billing", List.of("orders"))) {
            print("group", consumer::poll, 3);
            consumer.rewind();
            print("rewound", consumer::poll, 3);
            consumer.commit();
        }
        producer.send("orders", NewRecord.of("foobar", "fourth"));
        broker.createTopic("invoices", 1);
        ProducerOptions transactional = new ProducerOptions().transactionalId("biller").transactionTimeout(SOON);
        Producer older = broker.producer(transactional);
        try (Consumer consumer = broker.consumer("billing", List.of("orders"))) {
            print("next member", consumer::poll, 1);
            older.send("invoices", NewRecord.of(null, "aborted"));
            older.abort();
            older.send("invoices", NewRecord.of(null, "committed"));
            older.sendOffsets(consumer);
            older.commit();
        }
        print("committed", broker.reader("invoices")::poll, 1);
        print("uncommitted", broker.reader("invoices", ReadOptions.earliest().uncommitted())::poll, 2);
        producer.send("orders", NewRecord.of("foobar", "fifth"));
        try (Consumer consumer = broker.consumer("billing", List.of("orders"))) {
            print("after the transaction", consumer::poll, 1);
        }
        broker.producer(transactional).close();
        failure("older producer", false, () -> older.send("invoices", NewRecord.of(null, "fenced")));
    }

    private static void shareGroup(Ottla broker, Producer producer) throws InterruptedException {
        broker.createTopic("jobs", 1);
        broker.configureGroup("workers", Map.of("share.auto.offset.reset", "earliest"));
        producer.send("jobs", NewRecord.of(null, "job"));
        try (ShareConsumer worker = broker.shareConsumer("workers", List.of("jobs"))) {
            for (List<Verdict> verdicts : List.of(List.of(Verdict.RELEASE), List.of(Verdict.RENEW, Verdict.ACCEPT))) {
                List<StoredRecord> records = worker.poll(SOON, 1);
                OUT.println("delivery: " + place(records.get(0).position()) + " " + records.get(0).deliveryCount());
                for (Verdict verdict : verdicts) {
                    worker.acknowledge(records, verdict);
                }
            }
        }
    }

    private static void faults(Ottla broker, Producer producer) throws InterruptedException {
        broker.createTopic("small", 2);
        broker.configureTopic("small", Map.of("max.message.bytes", "1000"));
        NewRecord large = NewRecord.of(null, "x".repeat(2000)).withPartition(1);
        List<NewRecord> records = List.of(NewRecord.of(null, "fits").withPartition(0), large);
        OttlaException error = failure("partial send", true, () -> broker.producer().send("small", records));
        Stream<String> stored = error.stored().stream().map(position -> position.map(Scenario::place).orElse("-"));
        OUT.println("stored: " + stored.collect(joining(" ")));
        broker.inject(Fault.error(29).on("Produce").always());
        failure("injected", true, () -> producer.send("jobs", NewRecord.of(null, "refused")));
        broker.clearFaults();
        broker.dropConnections();
        broker.restart();
        OUT.println("after the faults: " + place(producer.send("jobs", NewRecord.of(null, "stored"))));
    }

    private static OttlaException failure(String label, boolean withCode, Action action) throws InterruptedException {
        try {
            action.run();
        } catch (OttlaException error) {
            OUT.println(label + ": " + error.kind() + (withCode ? " " + error.kafkaCode().orElseThrow() : ""));
            return error;
        }
        throw new AssertionError(label + ": no error");
    }

    private static List<StoredRecord> take(Source source, int count) throws InterruptedException {
        List<StoredRecord> records = new ArrayList<>();
        while (records.size() < count) {
            records.addAll(source.poll(SOON));
        }
        return records;
    }

    private static void print(String label, Source source, int count) throws InterruptedException {
        OUT.println(label + ": " + take(source, count).stream().map(record -> place(record.position())).collect(joining(" ")));
    }

    private static String offsets(Ottla instance) throws InterruptedException {
        return instance.offsets("orders").stream()
            .map(range -> range.partition() + ":" + range.start() + "-" + range.end())
            .collect(joining(" "));
    }

    private static String place(Position position) {
        return position.partition() + "@" + position.offset();
    }

    private static String quoted(byte[] content) {
        return content == null ? "-" : '"' + new String(content, UTF_8) + '"';
    }
}

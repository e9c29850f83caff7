import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Produced;

/**
 * The loads of benches/src/cases/transactions.rs. Arguments: the address of the cluster, and either a number of producers
 * with their topic, or `streams` with a source and a sink. Prints the events per second after a warm-up, and in
 * milliseconds the median of the commits or the 99th percentile of the records.
 */
public final class TransactionLoad {
    private static final int PARTITIONS = 4;
    private static final long WARM_UP = TimeUnit.SECONDS.toNanos(8);
    private static final long MEASURED = TimeUnit.SECONDS.toNanos(8);
    private static final long STREAM_PAUSE = TimeUnit.MILLISECONDS.toNanos(1);

    private static final long CAUGHT_UP = TimeUnit.SECONDS.toNanos(2);
    private static final long CATCH_UP_MAX = TimeUnit.SECONDS.toNanos(150);
    /** The producers continue until so many commits are measured. */
    private static final int COMMITS_MIN = 200;
    private static final AtomicInteger COMMITS = new AtomicInteger();
    private static final AtomicLong LAST_COMMIT = new AtomicLong();

    private TransactionLoad() {}

    public static void main(String[] arguments) throws Exception {
        Map<String, Object> cluster = Map.of("bootstrap.servers", arguments[0]);
        if (arguments[1].equals("streams")) {
            print(stream(cluster, arguments[2], arguments[3]), MEASURED, 99);
        } else {
            long from = System.nanoTime() + WARM_UP;
            List<Long> times = transactAll(cluster, Integer.parseInt(arguments[1]), arguments[2], from);
            print(times, LAST_COMMIT.get() - from, 50);
        }
        System.exit(0);
    }

    private static void print(List<Long> times, long took, int percentile) {
        Collections.sort(times);
        System.out.println(times.size() * 1e9 / took + " " + times.get(times.size() * percentile / 100) / 1e6);
    }

    private static Map<String, Object> with(Map<String, Object> cluster, Map<String, Object> more) {
        Map<String, Object> settings = new HashMap<>(cluster);
        settings.putAll(more);
        return settings;
    }

    private static KafkaProducer<String, String> producer(Map<String, Object> settings) {
        return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    }

    private static KafkaConsumer<String, String> consumer(Map<String, Object> settings) {
        return new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    }

    private static List<Long> transactAll(Map<String, Object> cluster, int producers, String topic, long from)
            throws Exception {
        List<Callable<List<Long>>> tasks = new ArrayList<>();
        for (int number = 0; number < producers; number++) {
            String id = topic + "-" + number;
            tasks.add(() -> transact(cluster, id, topic, from));
        }
        ExecutorService threads = Executors.newFixedThreadPool(producers, task -> {
            Thread thread = new Thread(task);
            thread.setDaemon(true);
            return thread;
        });
        List<Long> times = new ArrayList<>();
        for (Future<List<Long>> own : threads.invokeAll(tasks)) {
            times.addAll(own.get());
        }
        return times;
    }

    /** Returns the duration of each commit: a record in each partition and an offset are stored before it. */
    private static List<Long> transact(Map<String, Object> cluster, String id, String topic, long from) {
        ConsumerGroupMetadata group;
        try (KafkaConsumer<String, String> member = consumer(with(cluster, Map.of("group.id", id)))) {
            group = member.groupMetadata();
        }
        List<Long> times = new ArrayList<>();
        try (KafkaProducer<String, String> producer = producer(with(cluster, Map.of("transactional.id", id)))) {
            producer.initTransactions();
            for (long step = 0; System.nanoTime() < from + MEASURED || COMMITS.get() < COMMITS_MIN; step++) {
                producer.beginTransaction();
                for (int partition = 0; partition < PARTITIONS; partition++) {
                    producer.send(new ProducerRecord<>(topic, partition, null, "x".repeat(100)));
                }
                producer.sendOffsetsToTransaction(
                        Map.of(new TopicPartition(topic, 0), new OffsetAndMetadata(step)), group);
                producer.flush();
                long begin = System.nanoTime();
                producer.commitTransaction();
                long end = System.nanoTime();
                if (end >= from) {
                    times.add(end - begin);
                    COMMITS.incrementAndGet();
                    LAST_COMMIT.set(end);
                }
            }
        }
        return times;
    }

    /** Returns the time of each record from its producer, through Streams, to a reader of committed records. */
    private static List<Long> stream(Map<String, Object> cluster, String source, String sink) {
        StreamsBuilder builder = new StreamsBuilder();
        builder.stream(source, Consumed.with(Serdes.String(), Serdes.String()))
                .to(sink, Produced.with(Serdes.String(), Serdes.String()));
        Map<String, Object> exactlyOnce = Map.of("application.id", sink, "processing.guarantee", "exactly_once_v2");
        new KafkaStreams(builder.build(), new StreamsConfig(with(cluster, exactlyOnce))).start();
        KafkaProducer<String, String> producer = producer(cluster);
        KafkaConsumer<String, String> reader =
                consumer(with(cluster, Map.of("isolation.level", "read_committed", "auto.offset.reset", "earliest")));
        reader.assign(reader.partitionsFor(sink).stream()
                .map(partition -> new TopicPartition(sink, partition.partition())).toList());
        List<Long> times = new ArrayList<>();
        // The warm-up begins when Streams has caught up with the records from before its start.
        long from = System.nanoTime() + CATCH_UP_MAX;
        for (long sent = 0, next = System.nanoTime(); System.nanoTime() < from + MEASURED;) {
            for (; next < System.nanoTime(); next += STREAM_PAUSE, sent++) {
                producer.send(new ProducerRecord<>(source, Long.toString(sent), Long.toString(next)));
            }
            for (ConsumerRecord<String, String> record : reader.poll(Duration.ofMillis(2))) {
                long now = System.nanoTime();
                long latency = now - Long.parseLong(record.value());
                if (latency < CAUGHT_UP) {
                    from = Math.min(from, now + WARM_UP);
                }
                if (now >= from) {
                    times.add(latency);
                }
            }
        }
        return times;
    }
}

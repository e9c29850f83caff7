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
 * The loads of benches/src/cases/transactions.rs. Arguments: the address of the cluster, and a number of producers or
 * `streams`. Prints the events per second after a warm-up, and their 99th percentile in milliseconds.
 */
public final class TransactionLoad {
    private static final int PARTITIONS = 4;
    private static final long WARM_UP = TimeUnit.SECONDS.toNanos(8);
    private static final long MEASURED = TimeUnit.SECONDS.toNanos(8);
    private static final long STREAM_PAUSE = TimeUnit.MILLISECONDS.toNanos(1);

    private TransactionLoad() {}

    public static void main(String[] arguments) throws Exception {
        Map<String, Object> cluster = Map.of("bootstrap.servers", arguments[0]);
        List<Long> times = arguments[1].equals("streams")
                ? stream(cluster)
                : transactAll(cluster, Integer.parseInt(arguments[1]));
        Collections.sort(times);
        System.out.println(times.size() * 1e9 / MEASURED + " " + times.get(times.size() * 99 / 100) / 1e6);
        System.exit(0);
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

    private static List<Long> transactAll(Map<String, Object> cluster, int producers) throws Exception {
        long from = System.nanoTime() + WARM_UP;
        List<Callable<List<Long>>> tasks = new ArrayList<>();
        for (int number = 0; number < producers; number++) {
            String id = "load-" + producers + "-" + number;
            tasks.add(() -> transact(cluster, id, from));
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
    private static List<Long> transact(Map<String, Object> cluster, String id, long from) {
        ConsumerGroupMetadata group;
        try (KafkaConsumer<String, String> member = consumer(with(cluster, Map.of("group.id", id)))) {
            group = member.groupMetadata();
        }
        List<Long> times = new ArrayList<>();
        try (KafkaProducer<String, String> producer = producer(with(cluster, Map.of("transactional.id", id)))) {
            producer.initTransactions();
            for (long step = 0; System.nanoTime() < from + MEASURED; step++) {
                producer.beginTransaction();
                for (int partition = 0; partition < PARTITIONS; partition++) {
                    producer.send(new ProducerRecord<>("ledger", partition, null, "x".repeat(100)));
                }
                producer.sendOffsetsToTransaction(
                        Map.of(new TopicPartition("ledger", 0), new OffsetAndMetadata(step)), group);
                producer.flush();
                long begin = System.nanoTime();
                producer.commitTransaction();
                if (begin >= from && begin < from + MEASURED) {
                    times.add(System.nanoTime() - begin);
                }
            }
        }
        return times;
    }

    /** Returns the time of each record from its producer, through Streams, to a reader of committed records. */
    private static List<Long> stream(Map<String, Object> cluster) {
        StreamsBuilder builder = new StreamsBuilder();
        builder.stream("source", Consumed.with(Serdes.String(), Serdes.String()))
                .to("sink", Produced.with(Serdes.String(), Serdes.String()));
        Map<String, Object> exactlyOnce = Map.of("application.id", "load", "processing.guarantee", "exactly_once_v2");
        new KafkaStreams(builder.build(), new StreamsConfig(with(cluster, exactlyOnce))).start();
        KafkaProducer<String, String> producer = producer(cluster);
        KafkaConsumer<String, String> reader =
                consumer(with(cluster, Map.of("isolation.level", "read_committed", "auto.offset.reset", "earliest")));
        reader.assign(reader.partitionsFor("sink").stream()
                .map(partition -> new TopicPartition("sink", partition.partition())).toList());
        List<Long> times = new ArrayList<>();
        // The warm-up begins with the first record that has passed.
        long from = Long.MAX_VALUE - MEASURED;
        for (long sent = 0, next = System.nanoTime(); System.nanoTime() < from + MEASURED;) {
            for (; next < System.nanoTime(); next += STREAM_PAUSE, sent++) {
                producer.send(new ProducerRecord<>("source", Long.toString(sent), Long.toString(next)));
            }
            for (ConsumerRecord<String, String> record : reader.poll(Duration.ofMillis(2))) {
                long now = System.nanoTime();
                from = Math.min(from, now + WARM_UP);
                if (now >= from) {
                    times.add(now - Long.parseLong(record.value()));
                }
            }
        }
        return times;
    }
}

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.LongStream;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * The loads of benches/src/java_load.rs, one after the other in one JVM.
 *
 * <p>Each line of the input has the address of a cluster, a topic, the records per second, the seconds to measure, and
 * settings as `name=value`. The program prints `begin` after a warm-up. At the end it prints the number of records that were
 * acknowledged meanwhile, and the median and the 99th percentile of their latency in milliseconds.
 */
public final class OfferedLoad {
    private static final int RECORD_BYTES = 1000;
    private static final int VALUES = 4096;
    private static final long WARM_UP = TimeUnit.SECONDS.toNanos(3);

    private OfferedLoad() {}

    public static void main(String[] arguments) throws Exception {
        byte[][] values = new byte[VALUES][RECORD_BYTES];
        Arrays.stream(values).forEach(new Random(1)::nextBytes);
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.trim().split(" ");
            Map<String, Object> settings = new HashMap<>(Map.of("bootstrap.servers", words[0]));
            Arrays.stream(words).skip(4).map(word -> word.split("=", 2)).forEach(pair -> settings.put(pair[0], pair[1]));
            KafkaProducer<byte[], byte[]> producer =
                new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
            long measured = TimeUnit.SECONDS.toNanos(Long.parseLong(words[3]));
            long[] times = offer(producer, words[1], values, Double.parseDouble(words[2]), measured);
            System.out.println(times.length + " " + times[times.length / 2] / 1e6 + " " + times[times.length / 100 * 99] / 1e6);
        }
    }

    /** Returns the sorted latencies, each from the call of send. Records that are still queued at the end are dropped. */
    private static long[] offer(
            KafkaProducer<byte[], byte[]> producer, String topic, byte[][] values, double rate, long measured) {
        producer.partitionsFor(topic);
        LongStream.Builder times = LongStream.builder();
        long start = System.nanoTime();
        long from = start + WARM_UP;
        boolean hasBegun = false;
        for (long number = 0; System.nanoTime() < from + measured; number++) {
            LockSupport.parkNanos(start + (long) (number * 1e9 / rate) - System.nanoTime());
            long sent = System.nanoTime();
            if (sent >= from && !hasBegun) {
                System.out.println("begin");
                hasBegun = true;
            }
            producer.send(new ProducerRecord<>(topic, values[(int) (number % VALUES)]), (stored, error) -> {
                long now = System.nanoTime();
                if (error == null && now >= from && now < from + measured) {
                    times.add(now - sent);
                }
            });
        }
        producer.close(Duration.ZERO);
        return times.build().sorted().toArray();
    }
}

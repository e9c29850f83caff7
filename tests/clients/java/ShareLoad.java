import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/**
 * The load of benches/src/cases/share.rs. Arguments: the address of the cluster, the process ids of its nodes, the
 * number of records, and groups. A group's name begins with its acknowledgement mode. Prints a line for each group: the
 * confirmed records per second, and per CPU second of the nodes.
 */
public final class ShareLoad {
    private static final int CONSUMERS = 20;

    private final CountDownLatch joined = new CountDownLatch(CONSUMERS);
    private final AtomicLong confirmed = new AtomicLong();
    private volatile boolean isOver;

    private ShareLoad() {}

    public static void main(String[] arguments) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1);
        });
        for (String group : List.of(arguments).subList(3, arguments.length)) {
            new ShareLoad().measure(arguments[0], arguments[1].split(","), Long.parseLong(arguments[2]), group);
        }
    }

    private static double cpuSeconds(String[] nodes) {
        long nanos = 0;
        for (String id : nodes) {
            nanos += ProcessHandle.of(Long.parseLong(id)).orElseThrow().info().totalCpuDuration().orElseThrow().toNanos();
        }
        return nanos / 1e9;
    }

    /** Ends before the last tenth of the records, when some partitions are empty. */
    private void measure(String bootstrap, String[] nodes, long records, String group) throws InterruptedException {
        List<Thread> threads = new ArrayList<>();
        for (int number = 0; number < CONSUMERS; number++) {
            threads.add(new Thread(() -> consume(bootstrap, group)));
        }
        threads.forEach(Thread::start);
        joined.await();
        double cpu = cpuSeconds(nodes);
        long begin = System.nanoTime();
        long before = confirmed.get();
        while (confirmed.get() < records * 9 / 10) {
            Thread.sleep(5);
        }
        long count = confirmed.get() - before;
        System.out.println(count * 1e9 / (System.nanoTime() - begin) + " " + count / (cpuSeconds(nodes) - cpu));
        isOver = true;
        for (Thread thread : threads) {
            thread.join();
        }
    }

    /** Waits for the others after its first records. */
    private void consume(String bootstrap, String group) {
        String mode = group.split("-")[0];
        Map<String, Object> settings =
            Map.of("bootstrap.servers", bootstrap, "group.id", group, "share.acknowledgement.mode", mode);
        try (var consumer = new KafkaShareConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.setAcknowledgementCommitCallback((offsets, error) -> {
                if (error == null) {
                    offsets.values().forEach(ofPartition -> confirmed.addAndGet(ofPartition.size()));
                }
            });
            consumer.subscribe(List.of("jobs"));
            while (!isOver) {
                ConsumerRecords<byte[], byte[]> polled = consumer.poll(Duration.ofMillis(500));
                if (mode.equals("explicit")) {
                    polled.forEach(consumer::acknowledge);
                }
                if (!polled.isEmpty() && joined.getCount() > 0) {
                    consumer.commitSync();
                    joined.countDown();
                    joined.await();
                }
            }
        } catch (InterruptedException error) {
            throw new IllegalStateException(error);
        }
    }
}

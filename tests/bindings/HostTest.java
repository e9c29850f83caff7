import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.ottla.Consumer;
import io.github.ottla.Fault;
import io.github.ottla.NewRecord;
import io.github.ottla.Ottla;
import io.github.ottla.OttlaException;
import io.github.ottla.Producer;
import io.github.ottla.ReadOptions;
import io.github.ottla.junit.OttlaExtension;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/** The jar in its host: JUnit, Kafka's client and interrupts. */
@ExtendWith(OttlaExtension.class)
class HostTest {
    private static final Duration SOON = Duration.ofSeconds(60);
    private static final List<Ottla> BROKERS = new ArrayList<>();

    @BeforeEach
    void eachTestHasAnEmptyBroker(Ottla broker) throws InterruptedException {
        assertEquals(Map.of(), broker.topics());
        broker.createTopic("events", 1);
        BROKERS.add(broker);
    }

    @AfterAll
    static void allBrokersAreClosed() {
        for (Ottla broker : BROKERS) {
            assertEquals(OttlaException.Kind.CLOSED, assertThrows(OttlaException.class, broker::topics).kind());
        }
    }

    @Test
    void aBrokerServesKafkaClients(Ottla broker) throws Exception {
        broker.producer().send("events", NewRecord.of(null, "from ottla"));
        Map<String, Object> configs =
            Map.of("bootstrap.servers", broker.bootstrapServers(), "group.id", "readers", "auto.offset.reset", "earliest");
        try (var producer = new KafkaProducer<>(configs, new StringSerializer(), new StringSerializer())) {
            producer.send(new ProducerRecord<>("events", "from kafka")).get();
        }
        List<String> values = new ArrayList<>();
        try (var consumer = new KafkaConsumer<>(configs, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("events"));
            while (values.size() < 2) {
                consumer.poll(SOON).forEach(record -> values.add(record.value()));
            }
        }
        assertEquals(List.of("from ottla", "from kafka"), values);
        assertEquals("from kafka", broker.reader("events", ReadOptions.fromOffset(1)).poll(SOON).get(0).valueText());
    }

    @Test
    void anInterruptCancelsACallAndFreesItsHandle(Ottla broker) throws Exception {
        Producer producer = broker.producer();
        broker.inject(Fault.error(6).on("Produce").always());
        FutureTask<?> send = new FutureTask<>(() -> producer.send("events", NewRecord.of(null, "refused")));
        startBlocked(send).interrupt();
        assertInstanceOf(InterruptedException.class, assertThrows(ExecutionException.class, send::get).getCause());
        broker.clearFaults();
        long offset = producer.send("events", NewRecord.of(null, "stored")).offset();
        assertEquals("stored", broker.reader("events", ReadOptions.fromOffset(offset)).poll(SOON).get(0).valueText());
    }

    @Test
    void aCloseEndsAPollAndKeepsTheInterrupt(Ottla broker) throws Exception {
        Consumer consumer = broker.consumer("readers", List.of("events"));
        FutureTask<?> poll = new FutureTask<>(() -> consumer.poll(ChronoUnit.FOREVER.getDuration()));
        startBlocked(poll);
        Thread.currentThread().interrupt();
        consumer.close();
        assertTrue(Thread.interrupted());
        Throwable cause = assertThrows(ExecutionException.class, poll::get).getCause();
        assertEquals(OttlaException.Kind.CLOSED, assertInstanceOf(OttlaException.class, cause).kind());
    }

    @Test
    void badArgumentsAreErrors(Ottla broker) {
        assertTrue(assertThrows(OttlaException.class, () -> broker.createTopic("a\0b", 1)).getMessage().contains("NUL"));
        assertThrows(NullPointerException.class, () -> broker.offsets(null));
        assertThrows(IllegalStateException.class, broker::registryUrl);
        assertTrue(Ottla.version().matches("\\d+\\.\\d+\\.\\d+.*"));
    }

    private static Thread startBlocked(FutureTask<?> task) {
        Thread thread = new Thread(task);
        thread.start();
        assertThrows(TimeoutException.class, () -> task.get(200, TimeUnit.MILLISECONDS));
        return thread;
    }
}

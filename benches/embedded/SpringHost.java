import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.springframework.kafka.test.EmbeddedKafkaKraftBroker;

/** Prints the milliseconds to the first record read in a group from Spring's embedded Kafka, and the MiB that it adds. */
public final class SpringHost {
    private SpringHost() { }

    public static void main(String[] arguments) throws Exception {
        double before = residentMebibytes();
        long began = System.nanoTime();
        EmbeddedKafkaKraftBroker broker = new EmbeddedKafkaKraftBroker(1, 1, "t");
        broker.brokerProperties(Map.of("group.initial.rebalance.delay.ms", "0", "offsets.topic.num.partitions", "1"));
        broker.afterPropertiesSet();
        Map<String, Object> configs = Map.of(
                "bootstrap.servers", broker.getBrokersAsString(), "group.id", "g", "auto.offset.reset", "earliest");
        try (var producer = new KafkaProducer<>(configs, new StringSerializer(), new StringSerializer());
                var consumer = new KafkaConsumer<>(configs, new StringDeserializer(), new StringDeserializer())) {
            producer.send(new ProducerRecord<>("t", "hello")).get();
            consumer.subscribe(List.of("t"));
            while (consumer.poll(Duration.ofSeconds(1)).isEmpty()) {
                continue;
            }
            System.out.println((System.nanoTime() - began) / 1e6 + " " + (residentMebibytes() - before));
        }
        broker.destroy();
        System.exit(0);
    }

    private static double residentMebibytes() throws IOException {
        for (String line : Files.readAllLines(Path.of("/proc/self/status"))) {
            if (line.startsWith("VmRSS:")) {
                return Long.parseLong(line.replaceAll("\\D", "")) / 1024.0;
            }
        }
        throw new IOException("/proc/self/status has no VmRSS");
    }
}

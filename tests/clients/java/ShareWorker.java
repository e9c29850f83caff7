import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** The driver's mode `share`: see `Client::share` in tests/src/driver.rs. */
final class ShareWorker {
    private ShareWorker() {}

    static void run(Map<String, String> options) {
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", options.get("bootstrap"), "group.id", options.get("group"),
            "client.rack", options.get("rack"), "share.acknowledgement.mode", "explicit");
        try (var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(options.get("topic")));
            while (true) {
                for (ConsumerRecord<String, String> record : consumer.poll(Duration.ofSeconds(1))) {
                    short count = record.deliveryCount().orElseThrow();
                    System.out.println("delivered " + record.partition() + " " + record.offset() + " " + count);
                    consumer.acknowledge(record, switch (record.value()) {
                        case "reject" -> AcknowledgeType.REJECT;
                        case "release" -> AcknowledgeType.RELEASE;
                        case "retry" -> count == 1 ? AcknowledgeType.RELEASE : AcknowledgeType.ACCEPT;
                        default -> AcknowledgeType.ACCEPT;
                    });
                }
            }
        }
    }
}

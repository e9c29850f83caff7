import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * A consumer that keeps its position outside the cluster, with the leader epoch. It reads partition 0 from that position
 * to the end, and prints the offset and the leader epoch of each record. Arguments: the address of the cluster, the topic,
 * the offset, and the epoch or -1. See tests/suites/links/moving.rs.
 */
public final class Resume {
    private Resume() {}

    public static void main(String[] arguments) {
        Map<String, Object> settings = Map.of(
                "bootstrap.servers", arguments[0],
                "isolation.level", "read_committed",
                "auto.offset.reset", "none");
        TopicPartition partition = new TopicPartition(arguments[1], 0);
        long offset = Long.parseLong(arguments[2]);
        Optional<Integer> epoch = Optional.of(Integer.parseInt(arguments[3])).filter(number -> number >= 0);
        try (KafkaConsumer<String, String> consumer =
                new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(List.of(partition));
            consumer.seek(partition, new OffsetAndMetadata(offset, epoch, ""));
            long end = consumer.endOffsets(List.of(partition)).get(partition);
            while (consumer.position(partition) < end) {
                for (ConsumerRecord<String, String> record : consumer.poll(Duration.ofMillis(100))) {
                    System.out.println("record " + record.offset() + " " + record.leaderEpoch().orElse(-1));
                }
            }
        }
    }
}

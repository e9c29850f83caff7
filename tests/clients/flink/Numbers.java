import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.connector.source.util.ratelimit.RateLimiterStrategy;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.datagen.source.DataGeneratorSource;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * Writes the numbers from 0 on to the topic `numbers`, exactly once. Arguments: the address of the cluster, how many
 * numbers, the folder of checkpoints, and the checkpoint to restore, if any. See tests/suites/transactions/flink.rs.
 */
public final class Numbers {
    private static final int PER_SECOND = 200;

    private Numbers() {}

    public static void main(String[] arguments) throws Exception {
        Configuration settings = new Configuration();
        settings.setString("execution.checkpointing.interval", "500 ms");
        settings.setString("execution.checkpointing.dir", "file://" + arguments[2]);
        settings.setString("execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION");
        settings.setString("rest.bind-address", "127.0.0.1");
        settings.setString("jobmanager.bind-host", "127.0.0.1");
        settings.setString("taskmanager.bind-host", "127.0.0.1");
        if (arguments.length > 3) {
            settings.setString("execution.state-recovery.path", "file://" + arguments[3]);
        }
        StreamExecutionEnvironment flink = StreamExecutionEnvironment.getExecutionEnvironment(settings);
        flink.setParallelism(2);
        DataGeneratorSource<String> source = new DataGeneratorSource<>(
                Object::toString, Long.parseLong(arguments[1]), RateLimiterStrategy.perSecond(PER_SECOND), Types.STRING);
        KafkaSink<String> sink = KafkaSink.<String>builder()
                .setBootstrapServers(arguments[0])
                .setRecordSerializer(KafkaRecordSerializationSchema.builder()
                        .setTopic("numbers")
                        .setValueSerializationSchema(new SimpleStringSchema())
                        .build())
                .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
                .setTransactionalIdPrefix("numbers")
                // Flink's default of an hour exceeds Kafka's default limit, too.
                .setProperty("transaction.timeout.ms", "600000")
                .build();
        flink.fromSource(source, WatermarkStrategy.noWatermarks(), "numbers").sinkTo(sink);
        flink.execute();
    }
}

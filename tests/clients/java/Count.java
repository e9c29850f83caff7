import java.util.Properties;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.CloseOptions;
import org.apache.kafka.streams.CloseOptions.GroupMembershipOperation;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.processor.StateRestoreListener;

/**
 * Counts the records of the topic `words` by their values with Kafka Streams, until SIGTERM. The topic `counts`
 * gets a record `word=count` for each change. Prints how many records a store was restored from. Arguments: the
 * address of the cluster, the folder of the store, and further settings as `name=value`. See tests/suites/ecosystem/streams.rs.
 */
public final class Count {
    public static void main(String[] arguments) {
        Properties settings = new Properties();
        settings.put("application.id", "count");
        settings.put("bootstrap.servers", arguments[0]);
        settings.put("state.dir", arguments[1]);
        // A test has no time for the default intervals, 30 seconds each.
        settings.put("commit.interval.ms", "200");
        settings.put("repartition.purge.interval.ms", "200");
        for (int at = 2; at < arguments.length; at++) {
            String[] setting = arguments[at].split("=");
            settings.put(setting[0], setting[1]);
        }

        StreamsBuilder builder = new StreamsBuilder();
        builder.stream("words", Consumed.with(Serdes.ByteArray(), Serdes.String()))
                .groupBy((none, word) -> word, Grouped.with("by-word", Serdes.String(), Serdes.String()))
                .count(Materialized.as("store"))
                .toStream()
                .mapValues((word, count) -> word + "=" + count)
                .to("counts", Produced.with(Serdes.String(), Serdes.String()));

        KafkaStreams streams = new KafkaStreams(builder.build(), settings);
        streams.setGlobalStateRestoreListener(new StateRestoreListener() {
            @Override
            public void onRestoreStart(TopicPartition from, String store, long begin, long end) {}

            @Override
            public void onBatchRestored(TopicPartition from, String store, long end, long records) {}

            @Override
            public void onRestoreEnd(TopicPartition from, String store, long records) {
                System.out.println("restored " + records + " from " + from);
            }
        });
        streams.setUncaughtExceptionHandler(failure -> {
            failure.printStackTrace();
            return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
        });
        // A dynamic member leaves, or the next start would wait for the session of this one to end.
        CloseOptions leave = CloseOptions.groupMembershipOperation(
                settings.containsKey("group.instance.id")
                        ? GroupMembershipOperation.REMAIN_IN_GROUP
                        : GroupMembershipOperation.LEAVE_GROUP);
        Runtime.getRuntime().addShutdownHook(new Thread(() -> streams.close(leave)));
        streams.start();
    }
}

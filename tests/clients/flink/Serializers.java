import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.HexFormat;
import java.util.Map;
import org.apache.flink.avro.shaded.org.apache.avro.Schema;
import org.apache.flink.avro.shaded.org.apache.avro.generic.GenericData;
import org.apache.flink.avro.shaded.org.apache.avro.generic.GenericRecord;
import org.apache.flink.formats.avro.registry.confluent.ConfluentRegistryAvroDeserializationSchema;
import org.apache.flink.formats.avro.registry.confluent.ConfluentRegistryAvroSerializationSchema;

/**
 * Flink's Avro serializer, which has Confluent's Java client inside. Arguments and lines are those of
 * tests/clients/python/serializers.py.
 */
public final class Serializers {
    private static final Schema ORDER = new Schema.Parser().parse("""
            {"type": "record", "name": "shop.Order", "fields": [
              {"name": "id", "type": "int"},
              {"name": "customer", "type":
                {"type": "record", "name": "Customer", "fields": [{"name": "name", "type": "string"}]}},
              {"name": "tags", "type": {"type": "map", "values": "string"}}]}
            """);

    private Serializers() {}

    public static void main(String[] arguments) throws Exception {
        PrintStream out = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        if (arguments[1].equals("write")) {
            GenericRecord customer = new GenericData.Record(ORDER.getField("customer").schema());
            customer.put("name", "Zo\u00eb");
            GenericRecord order = new GenericData.Record(ORDER);
            order.put("id", 7);
            order.put("customer", customer);
            order.put("tags", Map.of("a", "b"));
            var serializer = ConfluentRegistryAvroSerializationSchema.forGeneric("java-avro-value", ORDER, arguments[0]);
            out.println("java-avro " + HexFormat.of().formatHex(serializer.serialize(order)));
            return;
        }
        var deserializer = ConfluentRegistryAvroDeserializationSchema.forGeneric(ORDER, arguments[0]);
        BufferedReader lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line : lines.lines().toList()) {
            String[] parts = line.split(" ");
            out.println(parts[0] + " " + deserializer.deserialize(HexFormat.of().parseHex(parts[1])));
        }
    }
}

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import org.apache.avro.AvroRuntimeException;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;
import org.apache.avro.SchemaCompatibility.SchemaCompatibilityType;
import org.apache.avro.generic.GenericData;
import org.apache.avro.generic.GenericDatumReader;
import org.apache.avro.generic.GenericDatumWriter;
import org.apache.avro.io.DecoderFactory;
import org.apache.avro.io.Encoder;
import org.apache.avro.io.EncoderFactory;

/**
 * Reports what Java's Avro makes of pairs of schemas. Arguments: the input file and the output file. See
 * tests/suites/registry/avro_oracle.rs.
 *
 * <p>A line of the input has, between tabs: the reader's reference and schema, the writer's reference and schema, and a
 * payload in hex. A line of the output has: both printed schemas, whether the reader's defaults are valid, whether the
 * pair is compatible, the payload as JSON, and the outcome of reading it with the reader's schema.
 */
@SuppressWarnings("deprecation")
public final class AvroOracle {
    private AvroOracle() {}

    private record Parsed(Schema schema, String text) {}

    public static void main(String[] arguments) throws IOException {
        // A reader with aliases renames the writer's fields, and would then check the writer's defaults under the old names.
        Schema.setValidateDefaults(false);
        List<String> answers = new ArrayList<>();
        for (String line : Files.readAllLines(Path.of(arguments[0]))) {
            try {
                answers.add(answer(line.split("\t", -1)));
            } catch (IOException | RuntimeException error) {
                throw new IOException(line, error);
            }
        }
        Files.write(Path.of(arguments[1]), answers);
    }

    private static String answer(String[] columns) throws IOException {
        Parsed reader = parse(columns[0], columns[1], false);
        Parsed writer = parse(columns[2], columns[3], false);
        byte[] payload = HexFormat.of().parseHex(columns[4]);
        boolean isCompatible = SchemaCompatibility.checkReaderWriterCompatibility(reader.schema, writer.schema).getType()
                == SchemaCompatibilityType.COMPATIBLE;
        return String.join(
                "\t",
                reader.text,
                writer.text,
                Boolean.toString(hasValidDefaults(columns[0], columns[1])),
                Boolean.toString(isCompatible),
                toJson(writer.schema, read(writer.schema, writer.schema, payload)),
                isCompatible ? outcome(writer.schema, reader.schema, payload) : "");
    }

    private static Parsed parse(String reference, String text, boolean validatesDefaults) {
        Schema.Parser parser = new Schema.Parser().setValidateDefaults(validatesDefaults);
        List<Schema> references = reference.isEmpty() ? List.of() : List.of(parser.parse(reference));
        Schema schema = parser.parse(text);
        return new Parsed(schema, schema.toString(references, false));
    }

    private static boolean hasValidDefaults(String reference, String text) {
        try {
            parse(reference, text, true);
            return true;
        } catch (AvroRuntimeException error) {
            return false;
        }
    }

    private static Object read(Schema writer, Schema reader, byte[] payload) throws IOException {
        // The fast reader keeps every pair of schemas in memory.
        GenericData data = new GenericData().setFastReaderEnabled(false);
        var decoder = DecoderFactory.get().binaryDecoder(payload, null);
        return new GenericDatumReader<>(writer, reader, data).read(null, decoder);
    }

    private static String outcome(Schema writer, Schema reader, byte[] payload) {
        try {
            return GenericData.get().validate(reader, read(writer, reader, payload)) ? "read" : "invalid";
        } catch (IOException | RuntimeException error) {
            return error.toString().replaceAll("\\s", " ");
        }
    }

    private static String toJson(Schema schema, Object value) throws IOException {
        ByteArrayOutputStream json = new ByteArrayOutputStream();
        Encoder encoder = EncoderFactory.get().jsonEncoder(schema, json);
        new GenericDatumWriter<>(schema).write(value, encoder);
        encoder.flush();
        return json.toString(StandardCharsets.UTF_8);
    }
}

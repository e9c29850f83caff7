import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.FileInputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import org.apache.kafka.common.utils.internals.Exit;

/**
 * Kafka's shell tools in one process, because each start of a JVM takes seconds. A line of input names
 * the class of a tool and its arguments, separated by tabs. The last two can be `<` and a file: the tool's
 * input. Its output follows, a zero byte, and a line with its exit status. See tests/src/kafka_tools.rs.
 */
public final class Tools {
    /** Thrown in the place of an exit. */
    private static final class Exited extends Error {
        final int status;
        /** Of the output up to here. */
        final int length;

        Exited(int status, int length) {
            super("exit " + status, null, false, false);
            this.status = status;
            this.length = length;
        }
    }

    private static final ByteArrayOutputStream OUTPUT = new ByteArrayOutputStream();

    /** The first exit of the present tool. Some tools catch it, print it and exit once more. */
    private static Exited exited;

    public static void main(String[] none) throws Exception {
        Exit.setExitProcedure((status, message) -> {
            if (exited == null) {
                exited = new Exited(status, OUTPUT.size());
            }
            throw exited;
        });
        PrintStream out = System.out;
        BufferedReader input =
                new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            OUTPUT.reset();
            exited = null;
            PrintStream captured = new PrintStream(OUTPUT, true, StandardCharsets.UTF_8);
            System.setOut(captured);
            System.setErr(captured);
            boolean failed = !run(line.split("\t"), captured);
            captured.flush();
            out.write(OUTPUT.toByteArray(), 0, exited == null ? OUTPUT.size() : exited.length);
            out.write(0);
            out.println(exited != null ? exited.status : failed ? 1 : 0);
            out.flush();
        }
    }

    /** Whether the tool came to its end without an exception. */
    private static boolean run(String[] words, PrintStream output) throws Exception {
        int end = words.length;
        if (words[end - 2].equals("<")) {
            end -= 2;
            System.setIn(new FileInputStream(words[end + 1]));
        }
        String[] arguments = Arrays.copyOfRange(words, 1, end);
        try {
            Class.forName(words[0]).getMethod("main", String[].class).invoke(null, (Object) arguments);
            return true;
        } catch (InvocationTargetException failure) {
            failure.getCause().printStackTrace(output);
            return false;
        }
    }
}

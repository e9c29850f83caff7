package io.github.ottla;

import com.sun.jna.Function;
import com.sun.jna.Library;
import com.sun.jna.NativeLibrary;
import com.sun.jna.Pointer;
import java.util.Map;
import java.util.Objects;

/** Runs the calls of ottla.h. */
final class Calls {
    /** A thread notices an interrupt between two waits. */
    private static final long WAIT_SLICE_MS = 100;
    /** JNA extracts it from the jar. Its name differs from libottla.so, because JNA prefers a library of the system. */
    private static final NativeLibrary LIBRARY = NativeLibrary.getInstance(
        "ottla_bundled",
        Map.of(Library.OPTION_STRING_ENCODING, "UTF-8", Library.OPTION_CLASSLOADER, Calls.class.getClassLoader()));
    private static final Function WAIT = LIBRARY.getFunction("ottla_wait");
    private static final Function RELEASE = LIBRARY.getFunction("ottla_release");

    /** Copies a value from a result. */
    interface ResultReader<T> {
        T read(CallResult result);
    }

    private Calls() {}

    static String version() {
        return LIBRARY.getFunction("ottla_version").invokeString(new Object[0], false);
    }

    /** Runs ottla_NAME. Its numbers must be of type long. */
    static <T> T run(String name, ResultReader<T> reader, Object... arguments) throws InterruptedException {
        checkInterrupt();
        long call = start(name, arguments);
        try {
            Pointer result;
            while ((result = WAIT.invokePointer(new Object[] {call, WAIT_SLICE_MS})) == null) {
                checkInterrupt();
            }
            return reader.read(new CallResult(result).checked());
        } finally {
            release(call);
        }
    }

    /** A close is bounded, so it also runs to its end in an interrupted thread. */
    static void close(long handle) {
        long call = start("close", handle);
        try {
            new CallResult(WAIT.invokePointer(new Object[] {call, -1L})).checked();
        } finally {
            release(call);
        }
    }

    static void release(long callOrHandle) {
        RELEASE.invokeVoid(new Object[] {callOrHandle});
    }

    private static long start(String name, Object... arguments) {
        for (Object argument : arguments) {
            Objects.requireNonNull(argument, "an argument is null");
            if (argument instanceof String text) {
                checkTexts(text);
            } else if (argument instanceof String[] texts) {
                checkTexts(texts);
            }
        }
        return LIBRARY.getFunction("ottla_" + name).invokeLong(arguments);
    }

    private static void checkTexts(String... texts) {
        for (String text : texts) {
            if (Objects.requireNonNull(text, "a topic is null").indexOf('\0') >= 0) {
                throw OttlaException.invalid("a name, an option or a config contains a NUL character");
            }
        }
    }

    private static void checkInterrupt() throws InterruptedException {
        if (Thread.interrupted()) {
            throw new InterruptedException("a call of Ottla was interrupted");
        }
    }
}

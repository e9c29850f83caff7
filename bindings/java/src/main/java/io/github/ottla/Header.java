package io.github.ottla;

import java.util.Objects;

/** A header of a record. Its value may be null. */
public record Header(String name, byte[] value) {
    public Header {
        Objects.requireNonNull(name, "name");
    }
}

package io.github.ottla;

/** The place of a stored record. */
public record Position(String topic, int partition, long offset) {}

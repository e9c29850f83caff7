package io.github.ottla;

/** The first offset of a partition that can be read, and the offset of its next record. */
public record PartitionRange(int partition, long start, long end) {}

/**
 * Kafka's topics in this process, in a bucket, or in a running cluster. Begin with {@link io.github.ottla.Ottla}.
 *
 * <p>Any thread may use any handle. An interrupt cancels a call; a write may have taken effect by then. A failure is an
 * {@link io.github.ottla.OttlaException}. Timestamps are milliseconds since 1970.
 */
package io.github.ottla;

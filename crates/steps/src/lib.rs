//! Durable steps for stream engines.

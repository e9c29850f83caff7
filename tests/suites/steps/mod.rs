//! Durable steps.

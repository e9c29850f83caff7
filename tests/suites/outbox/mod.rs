//! The relay of an outbox table, on a real PostgreSQL.

//! The relay of a PostgreSQL outbox table.

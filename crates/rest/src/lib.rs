//! The HTTP API for records, consumers and administration.

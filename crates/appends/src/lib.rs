//! Ordered appends: a named source stores its position with its records.

//! The documents of a transactional id.

//! The inline route: batches wait in a [`queue`], and are committed with their bytes in a [`flush`]. A busy broker
//! stages the bytes in journals instead ([`staging_policy`]), and then uploads them itself ([`staged_uploads`]).
//!
//! # Order
//!
//! The two routes have separate sequences, so neither waits for the other as a whole. Three rules order the batches of
//! one [`OrderKey`](super::order::OrderKey):
//!
//! 1. Its waiting batches are in the queue or in buffers, never in both. Before one enters a buffer, those in the queue
//!    move there.
//! 2. They stay in the queue while an undecided object has that key.
//! 3. A buffer is not sealed while an unfinished flush has one of its keys. So the batches of a declined flush can still
//!    go in front of their successors.

pub(super) mod flush;
pub(super) mod queue;
pub(super) mod staged_uploads;
pub(super) mod staging_policy;

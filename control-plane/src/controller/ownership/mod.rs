//! One history owns a bucket (I-OWNER).
//!
//! Raft orders the entries of one group of controllers. It cannot notice a second group that began from a copy of
//! their disks, or from a restore. Both would assign the same offsets, and delete each other's objects. They share
//! only the bucket, so the bucket decides. It holds four kinds of evidence.
//!
//! | Evidence | Says | Written by | Code |
//! | --- | --- | --- | --- |
//! | the *marker* | which cluster has the bucket | the first start, once | `ottla_object_io::claim_bucket` |
//! | *heights* | that the log has once reached an index | each start, and the sweep | `ottla_object_io::write_height` |
//! | *claims* | which history may acknowledge and delete now | the leader, while it is busy | `ottla_archive::claims`, `keeper` |
//! | *lines* | the entries of each history | the leader's archiver | `ottla_archive` |
//!
//! Each is created once and never overwritten, so of two writers of the same key one fails.
//!
//! # The marker separates clusters
//!
//! A node refuses a bucket with the marker of another cluster id. Copies of a cluster have the same id, so the marker
//! cannot tell them apart.
//!
//! # Heights expose older disks
//!
//! A height is an object whose name is an applied index. A log that ends below the highest one is an older copy. Its
//! state would take acknowledged objects for orphans, so its start is refused (`start::stale_copy`).
//!
//! # Claims decide between running histories
//!
//! Claims have consecutive numbers, and the highest counts. Each names a log entry with its checksum, and has a lease.
//! A leader continues the chain only if its log has that entry (`own_history`), and after the lease of another holder
//! has ended (`keeper`). It acknowledges and deletes only within its own lease (`proof`). So at most one history acts at
//! a time, and a history that has missed an entry of the owner never acts again.
//!
//! # Lines record a change of owner
//!
//! A line is the archived log of one history. A restore, or an operator who accepts a loss, writes a *fence* into the
//! chain of claims, which stops the old history. The new one continues in the next line. The number of a line is the
//! number of losses that its state has accepted, so every controller knows its own. `loss_cost` counts the records
//! that such a step gives up.
//!
//! # The bucket may be the copy
//!
//! | Check | Finds |
//! | --- | --- |
//! | `own_history` | a newest claim that is behind the last one in this node's files |
//! | `later_objects` | missing objects that were committed after the newest claim |
//! | `store_proof` | a node whose store lacks a claim that the leader has just written |
//! | `earlier_brokers` | a broker from before this term that uploads to another store |
//!
//! # Delays
//!
//! `claim_delays` measures the store, and hands leadership over when a leader gets no claim. `archive_lag` bounds the
//! acknowledged records that no line has yet. `lease_loan` bridges a planned change of the leader.

pub(super) mod archive_lag;
pub(super) mod claim_delays;
pub(super) mod earlier_brokers;
pub(super) mod keeper;
pub(super) mod later_objects;
pub(super) mod lease;
pub(super) mod lease_loan;
pub(super) mod loss_cost;
pub(super) mod own_history;
pub(super) mod proof;
pub(super) mod store_proof;

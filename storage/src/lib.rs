//! The data path of a broker: from record batches to objects in the bucket, and back.
//!
//! * [`write`](mod@write): one buffer collects the batches of many partitions. It is sealed, uploaded
//!   as one object and committed; then producers get their responses.
//! * [`view`]: the broker's view of topics and partitions, fed by the control plane's watch.
//! * [`cache`]: recently written objects, and blocks read from the store.
//! * [`zone`]: the brokers of a zone as one cache.
//! * [`witness`]: whether this broker can write to the store, and whether others share its fault.
//! * [`read`]: from a fetch to byte ranges of objects, and back to record batches.
//! * [`merge`]: moves the records of many small objects into few large ones.
//! * [`index_object`]: reads the lists of extents that the control plane has moved into the bucket.
//! * [`sweep`]: deletes objects that no extent refers to any more.
//! * [`budget`]: bounds on the memory that clients may hold, here and in the broker.
//! * [`fair_semaphore`]: permits for work that takes a core, fair between client addresses.
//! * [`client_work`]: work whose cost a client chooses, off the serving threads.
//! * [`limits`]: every bound of this crate, with its reason.
//!
//! This crate keeps nothing on disk (I-NODISK) and knows no Kafka request. It reaches the control plane
//! only through `ottla-control-api`.

pub mod budget;
pub mod cache;
pub mod client_work;
pub mod fair_semaphore;
pub mod index_object;
pub mod limits;
pub mod merge;
pub mod read;
pub mod sweep;
mod time_index;
pub mod view;
pub mod witness;
pub mod write;
pub mod zone;

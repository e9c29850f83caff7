//! The bytes of Kafka's protocol: frames, request headers, the table of APIs and versions, and
//! record batches.
//!
//! # Untrusted input (I-BYTES)
//!
//! All bytes come from clients that may be hostile. No function panics on any input, and none
//! reserves memory by a length or count in it. Of a record only lengths, offset, time and key are
//! decoded.
//!
//! # Encoding and decoding
//!
//! The crate `kafka-protocol` decodes requests, after [`shape`] has checked every count in them
//! against the bytes. It also encodes responses, except those to Fetch, whose own encoder does not
//! copy records. Its decoder of records is never used: a batch of a few dozen bytes can make it use
//! seconds and gigabytes.
//!
//! In reading order: [`frame`], [`request`], [`shape`], [`apis`], [`codec`], [`messages`], [`response`], [`fetch_response`], [`share_fetch_response`],
//! [`batch`], [`batch_error`], [`decompress`], [`compress`], [`records`], [`verify`], [`fetched`], [`fetched_batches`], [`cut_filter`], [`record_cursor`], [`otlp`], [`owned`], [`limits`].

pub mod apis;
pub mod batch;
pub mod batch_error;
pub mod codec;
pub mod compress;
pub mod cut_filter;
pub mod decompress;
pub mod fetch_response;
pub mod fetched;
pub mod fetched_batches;
pub mod frame;
pub mod key_hash;
pub mod limits;
mod lz4_frame;
pub mod messages;
pub mod otlp;
pub mod owned;
#[cfg(test)]
mod packing;
pub mod record_cursor;
pub mod records;
pub mod request;
pub mod response;
pub mod shape;
pub mod share_fetch_response;
pub mod verify;

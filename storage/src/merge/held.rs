//! The bytes of inputs that are in memory.
//!
//! An output refers to long batches in their windows instead of copying them. A window then stays until the store has every
//! output with a part of it, so it is counted until its last slice is dropped.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;

/// The count. Clones share it.
#[derive(Clone, Debug, Default)]
pub(super) struct HeldInputs(Arc<AtomicU64>);

/// Bytes that count until this is dropped.
pub(super) struct HeldBuffer {
    of: HeldInputs,
    counted: u64,
    bytes: Bytes,
}

impl HeldInputs {
    pub fn bytes(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    /// Counts a buffer of this length from before it is filled.
    pub fn reserve(&self, length: u64) -> HeldBuffer {
        self.0.fetch_add(length, Ordering::Relaxed);
        HeldBuffer { of: self.clone(), counted: length, bytes: Bytes::new() }
    }

    /// The same bytes, counted.
    pub fn hold(&self, bytes: Bytes) -> Bytes {
        self.reserve(bytes.len() as u64).fill(bytes)
    }
}

impl HeldBuffer {
    pub fn fill(mut self, bytes: Bytes) -> Bytes {
        self.bytes = bytes;
        Bytes::from_owner(self)
    }
}

impl AsRef<[u8]> for HeldBuffer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for HeldBuffer {
    fn drop(&mut self) {
        self.of.0.fetch_sub(self.counted, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_buffer_counts_until_its_last_slice_is_dropped() {
        let held = HeldInputs::default();
        let slice = held.hold(vec![7; 100].into()).slice(10..12);
        assert_eq!((held.bytes(), &slice[..]), (100, &[7, 7][..]));
        drop(slice);
        assert_eq!(held.bytes(), 0);
    }
}

//! Reads of whole objects that carry checksums of their own.

use bytes::Bytes;

use crate::limits::{DECODE_ATTEMPTS_MAX, DECODE_READS_MAX};
use crate::{Store, StoreError, StoreErrorKind};

/// The reads of one object that could not be decoded. Damage in the store returns the same bytes every time, and
/// damage in transit does not.
#[derive(Debug, Default)]
pub struct DamagedReads {
    checksums: Vec<Option<u32>>,
}

impl DamagedReads {
    /// What [`Self::confirm`] compares.
    pub fn checksum(bytes: &[u8]) -> u32 {
        // Not CRC-32C, which is constant over bytes that end with their own.
        crc_fast::checksum(crc_fast::CrcAlgorithm::Crc32IsoHdlc, bytes) as u32
    }

    /// Counts a read, and returns whether the object itself is damaged: [`DECODE_READS_MAX`] reads were equal. A read
    /// that the store reported as corrupt has no checksum.
    ///
    /// # Errors
    /// [`StoreError::Unavailable`] after [`DECODE_ATTEMPTS_MAX`] reads.
    pub fn confirm(&mut self, key: &str, checksum: Option<u32>) -> Result<bool, StoreError> {
        self.checksums.push(checksum);
        let equal = self.checksums.iter().filter(|other| **other == checksum).count();
        if equal >= DECODE_READS_MAX as usize {
            return Ok(true);
        }
        if self.checksums.len() >= DECODE_ATTEMPTS_MAX as usize {
            let reason = format!(
                "{DECODE_ATTEMPTS_MAX} reads were damaged in different places; check the network path to the store"
            );
            return Err(StoreError::Unavailable { key: key.to_owned(), reason });
        }
        Ok(false)
    }
}

/// Reads an object and decodes it. An object that cannot be decoded is read again until [`DamagedReads`] confirms
/// the damage.
///
/// # Errors
/// The store's, or that of the last `decode`: then the object itself is damaged.
pub async fn get_decoded<T, E: From<StoreError>>(
    store: &dyn Store,
    key: &str,
    decode: impl Fn(Bytes) -> Result<T, E>,
) -> Result<T, E> {
    let mut damaged = DamagedReads::default();
    loop {
        let (error, checksum) = match store.get(key).await {
            Ok(bytes) => match decode(bytes.clone()) {
                Ok(decoded) => return Ok(decoded),
                Err(error) => (error, Some(DamagedReads::checksum(&bytes))),
            },
            Err(error) if error.kind() == StoreErrorKind::Corrupt => (error.into(), None),
            Err(error) => return Err(error.into()),
        };
        if damaged.confirm(key, checksum)? {
            return Err(error);
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_env::Random;

    use super::*;
    use crate::faults::{FaultStore, ReadFault};
    use crate::memory;

    #[tokio::test]
    async fn an_intact_object_survives_many_damaged_reads() {
        let store = FaultStore::new(memory(), Random::seeded(1));
        let stored = Bytes::from(vec![7; 1_000]);
        store.put("key", stored.clone().into()).await.unwrap();
        (0..2 * DECODE_READS_MAX).for_each(|_| store.script_read(ReadFault::Corrupt));
        let damaged = || StoreError::Corrupt { key: "key".to_owned(), reason: String::new() };
        let decode = |bytes: Bytes| (bytes == stored).then_some(()).ok_or_else(damaged);
        assert_eq!(get_decoded(&*store, "key", decode).await, Ok(()));
        assert_eq!(get_decoded::<(), _>(&*store, "key", |_| Err(damaged())).await, Err(damaged()));
    }

    fn confirm(reads: &mut DamagedReads, content: u32) -> Result<bool, StoreError> {
        reads.confirm("key", Some(DamagedReads::checksum(&content.to_be_bytes())))
    }

    #[test]
    fn only_equal_reads_confirm_damage() {
        let mut reads = DamagedReads::default();
        for other in 1..DECODE_READS_MAX {
            assert_eq!(confirm(&mut reads, 0), Ok(false));
            assert_eq!(confirm(&mut reads, other), Ok(false));
        }
        assert_eq!(confirm(&mut reads, 0), Ok(true));
    }

    #[test]
    fn reads_that_always_differ_end_with_a_retriable_error() {
        let mut reads = DamagedReads::default();
        for content in 1..DECODE_ATTEMPTS_MAX {
            assert_eq!(confirm(&mut reads, content), Ok(false));
        }
        assert_eq!(confirm(&mut reads, 0).unwrap_err().kind(), StoreErrorKind::Retry);
    }
}

//! CRC-32C checksums of long inputs, and their joins without reading bytes twice.

pub use ottla_model::crc32c_join;

/// The CRC-32C of some bytes. For kilobytes it is several times as fast as that of the `crc32c` crate.
pub fn crc32c_of(bytes: &[u8]) -> u32 {
    crc_fast::crc32_iscsi(bytes)
}

/// The CRC-32C of adjacent pieces.
pub fn crc32c_of_pieces<'a>(pieces: impl IntoIterator<Item = &'a [u8]>) -> u32 {
    let mut digest = crc_fast::Digest::new(crc_fast::CrcAlgorithm::Crc32Iscsi);
    pieces.into_iter().for_each(|piece| digest.update(piece));
    digest.finalize() as u32
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn joined_equals_computed_in_one_go(
            a in proptest::collection::vec(any::<u8>(), 0..300),
            b in proptest::collection::vec(any::<u8>(), 0..3000),
        ) {
            let joined = crc32c_join(crc32c::crc32c(&a), crc32c::crc32c(&b), b.len() as u64);
            let whole: Vec<u8> = a.iter().chain(&b).copied().collect();
            prop_assert_eq!(joined, crc32c::crc32c(&whole));
            prop_assert_eq!(joined, crc32c_of(&whole));
            prop_assert_eq!(joined, crc32c_of_pieces([&a[..], &b[..]]));
        }

        #[test]
        fn agrees_with_the_checksum_crate(a: u32, b: u32, length in 0usize..=(1 << 40)) {
            prop_assert_eq!(
                crc32c_join(a, b, length as u64),
                crc32c::crc32c_combine(a, b, length)
            );
        }
    }
}

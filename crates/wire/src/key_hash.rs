//! The hashes by which Kafka's clients choose the partition of a key: the hash, modulo the number of partitions.

/// That of the Java client, and of librdkafka's `murmur2` partitioner.
pub fn java_hash(key: &[u8]) -> u32 {
    hash(key) & 0x7fff_ffff
}

/// That of librdkafka's default partitioner: CRC-32.
pub fn librdkafka_hash(key: &[u8]) -> u32 {
    let mut crc = flate2::Crc::new();
    crc.update(key);
    crc.sum()
}

/// MurmurHash2 with the seed of
/// `org.apache.kafka.common.utils.Utils.murmur2`.
fn hash(key: &[u8]) -> u32 {
    const MULTIPLIER: u32 = 0x5bd1_e995;
    let mut hash = 0x9747_b28c ^ key.len() as u32;
    let (words, rest) = key.as_chunks::<4>();
    for word in words {
        let word = u32::from_le_bytes(*word).wrapping_mul(MULTIPLIER);
        let word = (word ^ (word >> 24)).wrapping_mul(MULTIPLIER);
        hash = hash.wrapping_mul(MULTIPLIER) ^ word;
    }
    if !rest.is_empty() {
        for (at, byte) in rest.iter().enumerate() {
            hash ^= u32::from(*byte) << (8 * at);
        }
        hash = hash.wrapping_mul(MULTIPLIER);
    }
    hash = (hash ^ (hash >> 13)).wrapping_mul(MULTIPLIER);
    hash ^ (hash >> 15)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The values are those of Kafka's own test, `UtilsTest.testMurmur2`.
    #[test]
    fn keys_have_the_hash_of_other_clients() {
        for (key, expected) in [
            ("21", -973_932_308),
            ("foobar", -790_332_482),
            ("a-little-bit-long-string", -985_981_536),
            ("a-little-bit-longer-string", -1_486_304_829),
            ("lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8", -58_897_971),
            ("abc", 479_470_107),
        ] {
            assert_eq!(hash(key.as_bytes()) as i32, expected, "{key}");
        }
    }

    #[test]
    fn the_hash_of_librdkafka_has_the_check_value_of_crc_32() {
        assert_eq!(librdkafka_hash(b"123456789"), 0xcbf4_3926);
    }
}

//! CRC-32C checksums of long inputs, and their joins without reading bytes twice.
//!
//! A CRC is a remainder of polynomials over GF(2). Appending `n` bytes to a message multiplies its
//! polynomial by x^(8n). Therefore the checksum of two pieces follows from their checksums and the
//! second length: `crc(a ++ b) = crc(a) · x^(8·len(b)) mod P  ^  crc(b)`.
//!
//! The powers x^(2^k) are constants, and the product has one factor per one-bit of the length. A
//! join takes some hundred nanoseconds, whatever the size of the batch. The function of the
//! `crc32c` crate squares 32 × 32 matrices in each call, which costs more than reading a batch of
//! 64 KiB.

/// CRC-32C's polynomial (Castagnoli), bit-reversed: the highest bit is the coefficient of x^0.
const POLYNOMIAL: u32 = 0x82f6_3b78;

/// x^0 in the bit-reversed representation.
const ONE: u32 = 1 << 31;

/// `POWERS[k]` is x^(8·2^k) mod P, the factor of appending 2^k bytes.
const POWERS: [u32; 64] = {
    let mut powers = [0; 64];
    let mut power = ONE >> 8; // x^8: one byte
    let mut k = 0;
    while k < 64 {
        powers[k] = power;
        power = multiply(power, power);
        k += 1;
    }
    powers
};

/// The product of two polynomials mod P.
const fn multiply(a: u32, mut b: u32) -> u32 {
    let mut product = 0;
    let mut rest = a;
    while rest != 0 {
        if rest & ONE != 0 {
            product ^= b;
        }
        rest <<= 1;
        b = if b & 1 == 1 { (b >> 1) ^ POLYNOMIAL } else { b >> 1 };
    }
    product
}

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

/// The CRC-32C of two adjacent pieces, from their own checksums and the length of the second in
/// bytes.
pub fn crc32c_join(first: u32, second: u32, second_length: u64) -> u32 {
    let mut shifted = first;
    let mut rest = second_length;
    while rest != 0 {
        shifted = multiply(POWERS[rest.trailing_zeros() as usize], shifted);
        rest &= rest - 1;
    }
    shifted ^ second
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

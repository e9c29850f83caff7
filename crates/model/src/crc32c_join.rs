//! The join of CRC-32C checksums, without reading their bytes again.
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

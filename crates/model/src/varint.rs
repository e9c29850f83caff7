//! Variable-length integers: seven bits in each byte, the lowest first.
//!
//! Kafka's protocol, protobuf and Ottla's own formats all use them. A signed number is zigzag encoded first.

/// The most bytes of a 32-bit number.
pub const BYTES_MAX_32: usize = 5;

/// The most bytes of a 64-bit number.
pub const BYTES_MAX_64: usize = 10;

/// Appends an unsigned number in its shortest form.
#[inline]
pub fn put(out: &mut impl Extend<u8>, mut value: u64) {
    while value >= 0x80 {
        out.extend([value as u8 | 0x80]);
        value >>= 7;
    }
    out.extend([value as u8]);
}

/// Appends a signed number in its shortest form.
#[inline]
pub fn put_signed(out: &mut impl Extend<u8>, value: i64) {
    put(out, ((value << 1) ^ (value >> 63)) as u64);
}

/// Reads an unsigned number from a source of bytes. `None` when it has more than `bytes_max`, at most
/// [`BYTES_MAX_64`]. Like Kafka, this accepts a longer form than necessary, and drops bits beyond 64.
///
/// # Errors
/// Those of `next_byte`.
#[inline]
pub fn read<E>(
    bytes_max: usize,
    mut next_byte: impl FnMut() -> Result<u8, E>,
) -> Result<Option<u64>, E> {
    let mut value = 0_u64;
    for at in 0..bytes_max {
        let byte = next_byte()?;
        value |= u64::from(byte & 0x7f) << (7 * at);
        if byte < 0x80 {
            return Ok(Some(value));
        }
    }
    Ok(None)
}

/// Removes an unsigned number from the front of a slice. `None` when it is cut off or too long.
#[inline]
pub fn take(rest: &mut &[u8]) -> Option<u64> {
    read(BYTES_MAX_64, || rest.split_off_first().copied().ok_or(())).ok()?
}

/// Removes a signed number from the front of a slice. `None` when it is cut off or too long.
#[inline]
pub fn take_signed(rest: &mut &[u8]) -> Option<i64> {
    take(rest).map(signed)
}

/// The signed number that an unsigned one encodes.
#[inline]
pub fn signed(zigzag: u64) -> i64 {
    (zigzag >> 1) as i64 ^ -((zigzag & 1) as i64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_the_bytes_of_protobuf() {
        let mut out = Vec::new();
        put(&mut out, 150);
        put_signed(&mut out, -2);
        assert_eq!(out, [0x96, 0x01, 0x03]);
    }

    #[test]
    fn extremes_are_read_as_written_and_never_from_a_part() {
        for value in [0, -1, 63, 64, -65, i64::MAX, i64::MIN] {
            let mut out = Vec::new();
            put_signed(&mut out, value);
            assert_eq!(take_signed(&mut &out[..]), Some(value));
            assert_eq!(take_signed(&mut &out[..out.len() - 1]), None);
        }
        assert_eq!(take(&mut &[0x80; 11][..]), None);
    }
}

//! Zigzag varints, which Avro's numbers and the message indexes of Protobuf records use.

/// The length of the longest varint of 64 bits.
const VARINT_BYTES_MAX: usize = 10;

/// Removes a varint from the start of `bytes`. It is `None` if it is cut off or exceeds 64 bits.
#[inline]
pub fn read_zigzag(bytes: &mut &[u8]) -> Option<i64> {
    let mut unsigned = 0_u64;
    for position in 0..VARINT_BYTES_MAX {
        let (byte, rest) = bytes.split_first()?;
        *bytes = rest;
        unsigned |= u64::from(byte & 0x7f) << (7 * position);
        if *byte < 0x80 {
            let fits = position < VARINT_BYTES_MAX - 1 || *byte <= 1;
            return fits.then_some((unsigned >> 1).cast_signed() ^ -(unsigned & 1).cast_signed());
        }
    }
    None
}

/// Appends `value` to `out`.
pub fn write_zigzag(out: &mut Vec<u8>, value: i64) {
    let mut unsigned = ((value << 1) ^ (value >> 63)).cast_unsigned();
    while unsigned >= 0x80 {
        out.push(unsigned as u8 | 0x80);
        unsigned >>= 7;
    }
    out.push(unsigned as u8);
}

//! Drawing and comparing secrets.

/// Random bytes that are fit for a secret.
///
/// # Panics
/// When the operating system has no randomness to give.
pub fn secret_bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    aws_lc_rs::rand::fill(&mut bytes).expect("the operating system gives random bytes");
    bytes
}

/// Whether two secrets are equal. The time depends only on their lengths.
pub fn are_equal(one: &[u8], other: &[u8]) -> bool {
    aws_lc_rs::constant_time::verify_slices_are_equal(one, other).is_ok()
}

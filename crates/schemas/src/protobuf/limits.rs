//! The limits of Protobuf schemas and records, each with its reason.

/// The tokens of one file, about 50,000 fields. The parser keeps several hundred bytes for each.
pub(super) const TOKENS_MAX: usize = 250_000;

/// The declarations of one descriptor. Two bytes of input become a struct of several hundred.
pub(super) const DECLARATIONS_MAX: usize = 100_000;

/// The nesting of messages, as in `protoc`.
pub(super) const MESSAGE_DEPTH_MAX: usize = 31;

/// The nesting of an option's name and value. Options of real schemas have a few levels.
pub(super) const OPTION_DEPTH_MAX: usize = 32;

/// The size of a number or of a name with its scopes. Every member of a scope copies its name.
pub(super) const NAME_BYTES_MAX: usize = 1024;

/// The size of one string literal. Documentation in options reaches a few kilobytes.
pub(super) const STRING_BYTES_MAX: usize = 256 << 10;

/// The times that a file is printed and read before its text stays the same. Valid files need two.
pub(super) const PRINT_ROUNDS_MAX: usize = 4;

/// The values of one decoded message, without its packed ones. Each takes 32 bytes of memory.
pub(super) const MESSAGE_VALUES_MAX: usize = 4 << 20;

/// The steps of parsing one token.
pub(super) const STEPS_PER_TOKEN: u64 = 5;

/// The bytes of a name or text that one step copies or compares.
pub(super) const BYTES_PER_STEP: usize = 16;

/// The steps of handling `bytes` of a name or text.
pub(super) fn steps_for(bytes: usize) -> u64 {
    1 + (bytes / BYTES_PER_STEP) as u64
}

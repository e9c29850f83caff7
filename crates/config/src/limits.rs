//! The bounds of this crate, each with its reason.

/// Bytes of a settings file or a secret's file. All settings with their documentation have a tenth of it, and a path
/// that leads to a log or a device must not fill the memory.
pub const TEXT_FILE_BYTES_MAX: u64 = 1 << 20;

/// The smallest similarity of a suggested name (Jaro-Winkler, 0 to 1).
pub const SIMILARITY_MIN: f64 = 0.75;

/// Open brackets in YAML. The parser refuses a deeper value too, but only after it has read all of it.
pub const YAML_DEPTH_MAX: usize = 128;

/// Keys and values of a YAML file. A hundred thousand topics with ten configs each have three million.
pub const YAML_VALUES_MAX: usize = 3_000_000;

/// The values to which aliases may expand any YAML file.
pub const YAML_VALUES_FREE: usize = 200_000;

/// The further values for each byte of the file. A line that merges ten configs has one.
pub const YAML_VALUES_PER_BYTE: usize = 4;

/// The bytes of a text that count as one more value: about the memory of a parsed value.
pub const YAML_VALUE_BYTES: usize = 64;

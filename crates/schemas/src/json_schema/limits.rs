//! The limits and the prices of JSON Schema, each with its reason.

/// The subschemas that a validation is inside at once. A recursive schema needs two or three for
/// each level of a value. This depth fits a thread's stack of 2 MiB.
pub const VALIDATION_DEPTH_MAX: usize = 600;

/// The further steps for each byte of a value and each node of its schema. A list of alternatives
/// visits each of its nodes for a value of a few bytes.
pub const VALIDATION_STEPS_PER_NODE: u64 = 2;

/// The steps from which the verdict of a trial is worth remembering.
pub const REMEMBERED_TRIAL_STEPS_MIN: u64 = 128;

/// The verdicts that one validation remembers, of about 50 bytes each.
pub const REMEMBERED_TRIALS_MAX: usize = 100_000;

/// The pairs of subschemas that a comparison is inside at once. It fits the same stack, also without optimisation.
pub const COMPARISON_DEPTH_MAX: usize = 300;

/// The references through which a comparison follows a `$ref`. A longer chain is taken for a circle.
pub const REFERENCE_CHAIN_MAX: usize = 400;

/// The nested subschemas of one value in which the evaluation of its members is compared.
pub const COVERAGE_DEPTH_MAX: usize = 100;

/// The nodes of a list that are looked at in one step.
pub const SCANNED_NODES_PER_STEP: u64 = 8;

/// The references and combinations that lead to the type of one column. The rest allows any value.
pub const OUTLINE_DEPTH_MAX: usize = 64;

/// The steps for collecting one subschema or property of a column's type, which allocates.
pub const OUTLINE_STEPS: u64 = 8;

/// The significant digits of `multipleOf`. Remainders then fit 128 bits.
pub const DIVISOR_DIGITS_MAX: usize = 37;

/// The bytes of a pattern. The well-known ones for URLs have a few thousand, and lists have more.
pub const PATTERN_BYTES_MAX: usize = 256 << 10;

/// The instructions of a pattern, of 12 bytes each. A repeated group counts once for each round.
pub const PATTERN_INSTRUCTIONS_MAX: usize = 1 << 20;

/// The nesting of a pattern's parts. The parser allows 64 groups, and each has up to four parts.
pub const PATTERN_DEPTH_MAX: usize = 320;

/// The nested calls of groups, such as `\g<1>`, that are written out. A deeper call fails to match.
pub const SUBROUTINE_DEPTH_MAX: usize = 19;

/// The steps for parsing one byte of a pattern, which allocates a node.
pub const PATTERN_STEPS_PER_BYTE: u64 = 4;

/// The steps for one instruction. They bound the memory of all patterns of a schema.
pub const INSTRUCTION_STEPS: u64 = 2;

/// The steps for building the set of a character class.
pub const CLASS_STEPS: u64 = 32;

/// The further steps for each table of Unicode in a class. `\p{L}` has about 700 ranges.
pub const CLASS_TABLE_STEPS: u64 = 1_000;

/// The steps for folding the case of a wide class, which visits up to a million characters.
pub const CLASS_FOLDING_STEPS: u64 = 30_000;

/// The ticks of a search in one step. A tick is an instruction, or one character of a run.
pub const TICKS_PER_STEP: u64 = 16;

/// The ticks that any search may backtrack before it is simulated instead.
pub const BACKTRACKING_TICKS_BASE: u64 = 1024;

/// The further ticks for each byte of the text. Ordinary patterns need fewer.
pub const BACKTRACKING_TICKS_PER_BYTE: u64 = 16;

/// The open paths that a search remembers, of at most 32 bytes each.
pub const SEARCH_ENTRIES_MAX: usize = 1 << 20;

/// The bytes of text that are compared, counted or copied in one step.
pub const TEXT_BYTES_PER_STEP: usize = 64;

/// The bytes of a schema that are parsed in one step.
pub const PARSED_BYTES_PER_STEP: usize = 8;

/// The steps for reading or copying `text`.
pub fn text_steps(text: &str) -> u64 {
    1 + (text.len() / TEXT_BYTES_PER_STEP) as u64
}

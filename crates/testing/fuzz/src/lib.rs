//! Damaged bytes for everything that reads bytes from outside (I-BYTES).
//!
//! A [`target`] is a function that reads bytes, with examples that it reads without error. A
//! [`run`] damages these from a seed and measures each input. The rules: no panic, at most
//! [`run::ALLOCATED_BYTES_MAX`] requested from the allocator, at most [`run::TIME_MAX`] of processor
//! time. The report of an input that breaks a rule has its bytes in hex and the command that adds it
//! to the corpus. The files in `corpus/<target>/` are inputs of every run, undamaged and damaged.
//!
//! Fuzzing works with the stable compiler, without coverage. Two things replace coverage:
//!
//! - Examples come from the table of request shapes and from the golden files of the formats, so that
//!   they reach the end of every reader.
//! - Checksums are recomputed after most damage; otherwise they would reject it before the reader
//!   behind them sees it.
//!
//! Two costs are not measured: memory that C code allocates (of the decoders only zstd, whose window
//! has a bound), and the handling of decoded requests (`tests/suites/edge`, over a socket).
//!
//! `cargo test -p ottla-fuzz` runs every target for a moment, `make fuzz` for a chosen time. A program
//! that uses this crate has jemalloc as its allocator, which counts the allocated bytes.

pub mod damage;
pub mod run;
mod stored;
pub mod target;

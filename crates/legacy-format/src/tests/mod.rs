//! The migration on files that Ottla 0.1.0 wrote, and its rules on commands made for them.

mod conversion;
mod fixture;
mod interruption;
mod recovery;
mod refusals;
mod rules;

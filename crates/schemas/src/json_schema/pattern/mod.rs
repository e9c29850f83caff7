//! The regular expressions of `pattern` and `patternProperties`.
//!
//! The specification has ECMAScript's syntax, and Confluent's serializers have Java's. Both are
//! translated for the parser of `fancy-regex`, and its tree is compiled to a [`PatternProgram`].
//!
//! The search is Ottla's own, because no library counts its work or can be interrupted. It
//! backtracks, which is fastest for ordinary patterns. If that takes more than linear time, it
//! simulates all paths at once instead. Only a back reference or an atomic group rules that out.

mod backtracking;
mod character_set;
mod compiler;
mod ecmascript;
mod java;
mod program;
mod simulation;
#[cfg(test)]
mod tests;

use super::limits::{
    BACKTRACKING_TICKS_BASE, BACKTRACKING_TICKS_PER_BYTE, PATTERN_BYTES_MAX, TICKS_PER_STEP,
};
use crate::{BudgetExceeded, SchemaError, WorkBudget};
use character_set::CharacterSets;
use program::{PatternProgram, SearchTicks};

/// The syntax and the meaning by which a pattern is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PatternDialect {
    EcmaScript,
    Java,
}

/// A compiled pattern. It matches anywhere in a text, unless it has anchors.
#[derive(Debug)]
pub struct JsonPattern {
    pub source: String,
    /// ECMAScript's meaning, or Java's if the pattern has no other.
    program: Result<PatternProgram, SchemaError>,
    /// Java's meaning, if it differs.
    java_program: Option<PatternProgram>,
}

/// Compiles the patterns of one schema, which share their character sets and a budget.
pub struct JsonPatternFactory {
    sets: CharacterSets,
    budget: WorkBudget,
}

impl JsonPatternFactory {
    pub fn new(budget: WorkBudget) -> Self {
        Self { sets: CharacterSets::default(), budget }
    }

    /// Invalid syntax or an exceeded limit is a [`flaw`](JsonPattern::flaw) of the result.
    pub fn compile(&mut self, source: &str) -> JsonPattern {
        let pattern = |program, java_program| JsonPattern {
            source: source.to_owned(),
            program,
            java_program,
        };
        if source.len() > PATTERN_BYTES_MAX {
            return pattern(Err(too_long()), None);
        }
        let java = java::translate(source, &mut self.budget);
        let translated = ecmascript::translate(source);
        let is_same_text = java.text.is_ok() && java.text == translated;
        let mut compile = |text: &str| compiler::compile(text, &mut self.sets, &mut self.budget);
        let java_program = java.text.and_then(|text| compile(&text));
        if is_same_text || (java.has_exclusive_syntax && java_program.is_ok()) {
            return pattern(java_program, None);
        }
        match (translated.and_then(|text| compile(&text)), java_program) {
            (Ok(program), java_program) => {
                let java_program = java_program.ok().filter(|other| *other != program);
                pattern(Ok(program), java_program)
            }
            (Err(_), Ok(java_program)) => pattern(Ok(java_program), None),
            (Err(error), Err(_)) if error.is_limit() => pattern(Err(error), None),
            (Err(_), Err(error)) => pattern(Err(error), None),
        }
    }

    /// The memory of the character sets.
    pub fn memory_bytes(&self) -> usize {
        self.sets.memory_bytes()
    }
}

impl JsonPattern {
    /// The reason why the pattern does not compile. Such a pattern matches nothing.
    pub fn flaw(&self) -> Option<&SchemaError> {
        self.program.as_ref().err()
    }

    /// Whether the dialects may disagree about a text.
    pub fn depends_on_dialect(&self) -> bool {
        self.java_program.is_some()
    }

    /// The memory without the shared character sets.
    pub fn memory_bytes(&self) -> usize {
        let programs = self.program.iter().chain(&self.java_program);
        size_of::<Self>()
            + self.source.len()
            + programs.map(PatternProgram::memory_bytes).sum::<usize>()
    }

    pub fn is_match(
        &self,
        text: &str,
        dialect: PatternDialect,
        budget: &mut WorkBudget,
    ) -> Result<bool, BudgetExceeded> {
        budget.spend(1)?;
        let java_program = self.java_program.as_ref().filter(|_| dialect == PatternDialect::Java);
        let Some(program) = java_program.or(self.program.as_ref().ok()) else { return Ok(false) };
        let linear_ticks =
            BACKTRACKING_TICKS_BASE + BACKTRACKING_TICKS_PER_BYTE * text.len() as u64;
        let ticks_max = if program.needs_backtracking { u64::MAX } else { linear_ticks };
        match charged(budget, ticks_max, |ticks| backtracking::is_match(program, text, ticks)) {
            Err(BudgetExceeded) if !program.needs_backtracking => {
                charged(budget, u64::MAX, |ticks| simulation::is_match(program, text, ticks))
            }
            verdict => verdict,
        }
    }
}

/// Runs a search within `ticks_max` and the budget, and charges the ticks that it has used.
fn charged(
    budget: &mut WorkBudget,
    ticks_max: u64,
    search: impl FnOnce(&mut SearchTicks) -> Result<bool, BudgetExceeded>,
) -> Result<bool, BudgetExceeded> {
    let granted = ticks_max.min(budget.steps_left().saturating_mul(TICKS_PER_STEP));
    let mut ticks = SearchTicks::new(granted);
    let verdict = search(&mut ticks);
    budget.spend((granted - ticks.steps_left()) / TICKS_PER_STEP)?;
    verdict
}

fn too_long() -> SchemaError {
    SchemaError::limit(format!("the pattern has more than {PATTERN_BYTES_MAX} bytes"))
}

fn invalid(reason: impl std::fmt::Display) -> SchemaError {
    SchemaError::invalid(format!("invalid pattern: {}", crate::json::excerpt(&reason.to_string())))
}

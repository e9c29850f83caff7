//! The regular expressions of `pattern` and `patternProperties`.
//!
//! Most patterns run in linear time on `regex`. Only a look-around or a back reference needs the
//! backtracking of `fancy-regex`. Neither can be interrupted, so a search pays for its worst case first.

mod cost;
mod syntax;

use super::limits::{
    AUTOMATON_BYTES_PER_STEP, AUTOMATON_CACHE_BYTES, AUTOMATON_SIZES_BYTES, BACKTRACK_LIMITS,
    PATTERN_BYTES_MAX, TEXT_BYTES_PER_STEP, TRANSITIONS_PER_STEP,
};
use crate::{BudgetExceeded, SchemaError, WorkBudget};
use cost::PatternCost;

/// A compiled pattern. It matches anywhere in a text, unless it has anchors.
#[derive(Debug)]
pub struct JsonPattern {
    pub source: String,
    pub memory_bytes: usize,
    engine: PatternEngine,
    cost: PatternCost,
}

#[derive(Debug)]
enum PatternEngine {
    Linear(regex::Regex),
    /// One expression for each of the [`BACKTRACK_LIMITS`].
    Backtracking(Vec<fancy_regex::Regex>),
    /// The reason why the pattern does not compile.
    Invalid(String),
}

impl JsonPattern {
    /// Compiles `source`. Invalid syntax is a [`flaw`](Self::flaw), not an error.
    pub fn new(source: &str, budget: &mut WorkBudget) -> Result<Self, SchemaError> {
        if source.len() > PATTERN_BYTES_MAX {
            return Err(SchemaError::limit(format!(
                "the pattern has more than {PATTERN_BYTES_MAX} bytes"
            )));
        }
        let translated = syntax::translate(source);
        let cost = match fancy_regex::Expr::parse_tree(&translated) {
            Ok(tree) => PatternCost::of(&tree.expr),
            Err(error) => return Ok(Self::invalid(source, &error.to_string())),
        };
        // With backtracking, each class may become an automaton of its own.
        let automata =
            if cost.backtracks { BACKTRACK_LIMITS.len() * cost.classes.max(1) } else { 1 };
        for size_bytes in AUTOMATON_SIZES_BYTES {
            let memory_bytes = size_bytes.saturating_mul(automata);
            budget.spend((memory_bytes / AUTOMATON_BYTES_PER_STEP + source.len()) as u64)?;
            let engine = match cost.backtracks {
                true => backtracking_engine(&translated, size_bytes),
                false => linear_engine(&translated, size_bytes),
            };
            match engine {
                Some(PatternEngine::Invalid(reason)) => return Ok(Self::invalid(source, &reason)),
                Some(engine) => {
                    return Ok(Self { source: source.to_owned(), memory_bytes, engine, cost });
                }
                None => {}
            }
        }
        Err(SchemaError::limit("the pattern is too large; use maxLength instead of a large {n,m}"))
    }

    fn invalid(source: &str, reason: &str) -> Self {
        // The errors of `regex` quote the pattern, and have the reason in their last line.
        let reason = reason.lines().last().unwrap_or_default().trim_start_matches("error: ");
        Self {
            source: source.to_owned(),
            memory_bytes: source.len(),
            engine: PatternEngine::Invalid(crate::json::excerpt(reason)),
            cost: PatternCost::default(),
        }
    }

    /// The reason why the pattern does not compile. Such a pattern matches nothing.
    pub fn flaw(&self) -> Option<&str> {
        if let PatternEngine::Invalid(reason) = &self.engine { Some(reason) } else { None }
    }

    pub fn is_match(&self, text: &str, budget: &mut WorkBudget) -> Result<bool, BudgetExceeded> {
        let bytes = text.len() as u64;
        let scan_steps = 1 + bytes.saturating_mul(self.cost.width) / TRANSITIONS_PER_STEP;
        budget.spend(scan_steps)?;
        match &self.engine {
            PatternEngine::Invalid(_) => Ok(false),
            PatternEngine::Linear(expression) => Ok(expression.is_match(text)),
            PatternEngine::Backtracking(expressions) => {
                // A repeated scan finds its states in the cache, and reads many bytes in a step.
                let rescan_steps =
                    1 + self.cost.rescanned_bytes(bytes) / TEXT_BYTES_PER_STEP as u64;
                for (expression, backtracks) in expressions.iter().zip(BACKTRACK_LIMITS) {
                    budget.spend((backtracks as u64 + bytes).saturating_mul(rescan_steps))?;
                    if let Ok(is_match) = expression.is_match(text) {
                        return Ok(is_match);
                    }
                }
                Err(BudgetExceeded)
            }
        }
    }
}

/// `None`: the automaton needs more than `size_bytes`.
fn linear_engine(pattern: &str, size_bytes: usize) -> Option<PatternEngine> {
    let mut builder = regex::RegexBuilder::new(pattern);
    match builder.size_limit(size_bytes).dfa_size_limit(AUTOMATON_CACHE_BYTES).build() {
        Ok(expression) => Some(PatternEngine::Linear(expression)),
        Err(regex::Error::CompiledTooBig(_)) => None,
        Err(error) => Some(PatternEngine::Invalid(error.to_string())),
    }
}

/// `None`: an automaton needs more than `size_bytes`.
fn backtracking_engine(pattern: &str, size_bytes: usize) -> Option<PatternEngine> {
    let mut builder = fancy_regex::RegexBuilder::new(pattern);
    builder.delegate_size_limit(size_bytes).delegate_dfa_size_limit(AUTOMATON_CACHE_BYTES);
    builder.max_prog_size(PATTERN_BYTES_MAX);
    let built = BACKTRACK_LIMITS.iter().map(|limit| builder.backtrack_limit(*limit).build());
    match built.collect() {
        Ok(expressions) => Some(PatternEngine::Backtracking(expressions)),
        Err(fancy_regex::Error::CompileError(error)) => match *error {
            fancy_regex::CompileError::InnerError(inner) if inner.size_limit().is_some() => None,
            other => Some(PatternEngine::Invalid(other.to_string())),
        },
        Err(error) => Some(PatternEngine::Invalid(error.to_string())),
    }
}

//! The `console` blocks of the manual: commands behind `$ `, each with its standard output.

use anyhow::{Result, ensure};

/// One command of a block.
pub struct TranscriptStep {
    /// The command, on one line.
    pub typed: String,
    /// Its output, in which `…` stands for any text.
    shown: String,
}

impl TranscriptStep {
    /// Fails unless the page shows this output.
    pub fn check(&self, printed: &str) -> Result<()> {
        ensure!(matches(printed.trim(), self.shown.trim()), "$ {}\n{printed}", self.typed);
        Ok(())
    }
}

/// The commands of all blocks of a page. Fails if there are none.
pub fn steps(page: &str) -> Result<Vec<TranscriptStep>> {
    let blocks = page.split("```").filter_map(|block| block.strip_prefix("console"));
    let mut steps = Vec::new();
    for text in blocks.flat_map(|block| block.split("\n$ ").skip(1)) {
        let joined = text.replace("\\\n", "");
        let (typed, shown) = joined.split_once('\n').unwrap_or((&joined, ""));
        steps.push(TranscriptStep { typed: typed.to_owned(), shown: shown.to_owned() });
    }
    ensure!(!steps.is_empty(), "the page has no console block");
    Ok(steps)
}

fn matches(printed: &str, shown: &str) -> bool {
    match shown.split_once('…') {
        None => printed == shown,
        Some((start, rest)) => printed.strip_prefix(start).is_some_and(|printed| {
            (0..=printed.len()).filter_map(|at| printed.get(at..)).any(|tail| matches(tail, rest))
        }),
    }
}

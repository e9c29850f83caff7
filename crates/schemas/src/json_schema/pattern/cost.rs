//! The worst case of a search, from the shape of its pattern.

use fancy_regex::{Assertion, Expr};

/// The properties of a pattern that bound the work of a search.
#[derive(Debug, Default)]
pub struct PatternCost {
    /// The positions in the pattern that can be active at one byte of the text.
    pub width: u64,
    /// The character classes in the pattern's text.
    pub classes: usize,
    /// Whether the pattern needs backtracking.
    pub backtracks: bool,
    /// Whether a part that needs backtracking can begin at many offsets.
    restarts: bool,
    /// Whether a part can read the rest of the text without a backtrack.
    scans: bool,
    /// Whether the offset in the text varies at the part that is being measured.
    is_offset_variable: bool,
}

impl PatternCost {
    pub fn of(pattern: &Expr) -> Self {
        let mut cost = Self { is_offset_variable: true, ..Self::default() };
        cost.width = cost.measure(pattern);
        cost
    }

    /// The bytes that one backtrack may read again, in a text of `bytes`.
    pub fn rescanned_bytes(&self, bytes: u64) -> u64 {
        match (self.restarts, self.scans) {
            (false, _) => 0,
            (true, false) => bytes.min(self.width),
            (true, true) => bytes,
        }
    }

    /// Returns the width of `part`. The parser has bounded the depth.
    fn measure(&mut self, part: &Expr) -> u64 {
        match part {
            Expr::Assertion(Assertion::StartText) => {
                self.is_offset_variable = false;
                0
            }
            Expr::Empty | Expr::Assertion(_) | Expr::Literal { .. } => 1,
            Expr::Any { .. } | Expr::Delegate { .. } => {
                self.classes += 1;
                1
            }
            Expr::Group(inner) => self.measure(inner),
            Expr::Concat(parts) => self.measure_all(parts.iter()),
            Expr::Alt(branches) => self.measure_branches(branches),
            Expr::Repeat { child, lo, hi, .. } => {
                let is_character = matches!(
                    **child,
                    Expr::Any { .. } | Expr::Delegate { .. } | Expr::Literal { .. }
                );
                let is_assertion = |part: &Expr| matches!(part, Expr::LookAround(..));
                self.scans |= *hi == usize::MAX && !child.has_descendant_or_self(is_assertion);
                // From a fixed offset, only one copy of a character is active at a time.
                if is_character && !self.is_offset_variable {
                    self.is_offset_variable = lo != hi;
                    return self.measure(child);
                }
                self.is_offset_variable = true;
                let copies = if *hi == usize::MAX { *lo } else { *hi };
                let width = self.measure(child).saturating_mul(copies.max(1) as u64);
                self.is_offset_variable = true;
                width
            }
            other => {
                let was_variable = self.is_offset_variable;
                self.backtracks = true;
                self.restarts |= was_variable;
                self.scans |= !matches!(other, Expr::LookAround(..));
                let width = self.measure_all(other.children_iter());
                self.is_offset_variable = was_variable || !matches!(other, Expr::LookAround(..));
                width.max(1)
            }
        }
    }

    fn measure_all<'a>(&mut self, parts: impl Iterator<Item = &'a Expr>) -> u64 {
        parts.fold(0, |width, part| width.saturating_add(self.measure(part)))
    }

    fn measure_branches(&mut self, branches: &[Expr]) -> u64 {
        let was_variable = self.is_offset_variable;
        let mut width: u64 = 0;
        for branch in branches {
            self.is_offset_variable = was_variable;
            width = width.saturating_add(self.measure(branch));
        }
        self.is_offset_variable = true;
        width
    }
}

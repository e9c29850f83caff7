//! The instructions that a pattern is compiled to, and the cursor that both searches move.

use std::sync::Arc;

use regex_automata::util::look::{Look, LookMatcher};

use super::character_set::CharacterSet;
use crate::WorkBudget;

/// The budget of one search. Its unit is a tick: one instruction, or one character of a run.
pub type SearchTicks = WorkBudget;

/// The ticks of an assertion. A word boundary looks up two characters in Unicode's tables.
pub const ASSERTION_TICKS: u64 = 4;

/// The position of an instruction in its program.
pub type InstructionId = u32;

/// A register of a backtracking search, which holds an offset in the text.
pub type SlotId = u32;

/// A compiled pattern. The search begins at its first instruction.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct PatternProgram {
    pub instructions: Vec<Instruction>,
    pub sets: Vec<Arc<CharacterSet>>,
    pub runs: Vec<CharacterRun>,
    pub slot_count: usize,
    /// Whether a match depends on captures, or on the order in which paths are tried.
    pub needs_backtracking: bool,
}

/// One operation of a search. Unless it names another, the next instruction follows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Instruction {
    Literal(char),
    /// One character of the set with this index.
    Set(u32),
    /// The run with this index.
    Run(u32),
    Assert(Look),
    /// Continues at `first`, and at `second` if that fails.
    Split {
        first: InstructionId,
        second: InstructionId,
    },
    Jump(InstructionId),
    /// The body follows, up to its own `Match`. The search continues at `next` without moving.
    LookAround {
        direction: Direction,
        is_negated: bool,
        next: InstructionId,
    },
    /// The body follows, up to its own `Match`. Only its first match counts.
    Atomic {
        next: InstructionId,
    },
    /// Stores the offset.
    Mark(SlotId),
    /// Leaves a loop whose round has not moved from the offset in `slot`.
    ExitIfEmpty {
        slot: SlotId,
        exit: InstructionId,
    },
    /// Stores the offset in this slot and the current one, in order, in the two following slots.
    Capture(SlotId),
    /// The text that `Capture(slot)` has stored.
    BackReference {
        slot: SlotId,
        ignores_case: bool,
    },
    /// Fails unless `Capture` has stored a text for this slot.
    IsCaptured(SlotId),
    Fail,
    Match,
}

/// A greedy repetition of one character. Its size does not depend on the counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CharacterRun {
    pub set: u32,
    pub min: usize,
    /// `usize::MAX` if there is no bound.
    pub max: usize,
}

/// The direction in which a part reads the text. The body of a look-behind is compiled in reverse.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    Forward,
    Backward,
}

impl Direction {
    /// The character beside `offset`, which moves past it.
    #[inline]
    pub fn read(self, text: &str, offset: &mut usize) -> Option<char> {
        let character = match self {
            Self::Forward => text.get(*offset..)?.chars().next()?,
            Self::Backward => text.get(..*offset)?.chars().next_back()?,
        };
        match self {
            Self::Forward => *offset += character.len_utf8(),
            Self::Backward => *offset -= character.len_utf8(),
        }
        Some(character)
    }

    pub fn reversed(self) -> Self {
        if self == Self::Forward { Self::Backward } else { Self::Forward }
    }
}

impl PatternProgram {
    /// Whether a match can begin only at the start of the text.
    pub fn is_anchored(&self) -> bool {
        self.instructions.first() == Some(&Instruction::Assert(Look::Start))
    }

    #[inline]
    pub fn set_contains(&self, set: u32, character: char) -> bool {
        self.sets[set as usize].contains(character)
    }

    pub fn memory_bytes(&self) -> usize {
        size_of_val(self.instructions.as_slice())
            + size_of_val(self.sets.as_slice())
            + size_of_val(self.runs.as_slice())
    }
}

/// Whether an assertion holds at `offset`.
pub fn holds(assertion: Look, text: &str, offset: usize) -> bool {
    LookMatcher::new().matches(assertion, text.as_bytes(), offset)
}

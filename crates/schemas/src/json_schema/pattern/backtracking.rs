//! The search that follows one path at a time, as Java's does. It can take exponential time.

use super::program::{
    ASSERTION_TICKS, Direction, Instruction, InstructionId, PatternProgram, SearchTicks, SlotId,
    holds,
};
use crate::BudgetExceeded;
use crate::json_schema::limits::SEARCH_ENTRIES_MAX;

/// The value of a slot that holds no offset.
const UNSET: usize = usize::MAX;

/// An instruction, and the offset in the text at which it runs.
#[derive(Clone, Copy)]
struct SearchPoint {
    instruction: InstructionId,
    offset: usize,
}

impl SearchPoint {
    fn at(self, instruction: InstructionId) -> Self {
        Self { instruction, ..self }
    }
}

/// A step that the search takes when its path fails.
#[derive(Clone, Copy)]
enum Backtrack {
    Resume(SearchPoint),
    /// Resumes after a run with one character less, down to the offset `shortest`.
    Shorten {
        end: SearchPoint,
        shortest: usize,
    },
    Restore {
        slot: SlotId,
        offset: usize,
    },
}

struct BacktrackingSearch<'a> {
    program: &'a PatternProgram,
    text: &'a str,
    slots: Vec<usize>,
    stack: Vec<Backtrack>,
    ticks: &'a mut SearchTicks,
}

/// The place where a path continues. It is `None` if the path fails.
type Advanced = Result<Option<SearchPoint>, BudgetExceeded>;

pub fn is_match(
    program: &PatternProgram,
    text: &str,
    ticks: &mut SearchTicks,
) -> Result<bool, BudgetExceeded> {
    ticks.spend(program.slot_count as u64)?;
    let slots = vec![UNSET; program.slot_count];
    let mut search = BacktrackingSearch { program, text, slots, stack: Vec::new(), ticks };
    let mut offset = 0;
    while search.first_match(SearchPoint { instruction: 0, offset }, Direction::Forward)?.is_none()
    {
        if program.is_anchored() || Direction::Forward.read(text, &mut offset).is_none() {
            return Ok(false);
        }
    }
    Ok(true)
}

impl BacktrackingSearch<'_> {
    /// The end of the first match from `point`. The compiler has bounded the depth of recursion.
    fn first_match(&mut self, mut point: SearchPoint, direction: Direction) -> Advanced {
        let floor = self.stack.len();
        loop {
            self.ticks.spend(1)?;
            let instruction = self.program.instructions[point.instruction as usize];
            if matches!(instruction, Instruction::Match) {
                return Ok(Some(point));
            }
            let next = point.at(point.instruction + 1);
            let advanced = self.execute(instruction, next, direction)?;
            match advanced.or_else(|| self.backtrack(floor, direction)) {
                Some(next) => point = next,
                None => return Ok(None),
            }
        }
    }

    /// Matches the body of a look-around or an atomic group, and drops its other paths.
    fn only_match(&mut self, body: SearchPoint, direction: Direction) -> Advanced {
        let floor = self.stack.len();
        let end = self.first_match(body, direction)?;
        self.ticks.spend(1 + (self.stack.len() - floor) as u64)?;
        let is_path = |step: &mut Backtrack| !matches!(step, Backtrack::Restore { .. });
        self.stack.extract_if(floor.., is_path).for_each(drop);
        Ok(end)
    }

    #[inline]
    fn execute(
        &mut self,
        instruction: Instruction,
        mut next: SearchPoint,
        direction: Direction,
    ) -> Advanced {
        let succeeds = match instruction {
            Instruction::Literal(expected) => {
                direction.read(self.text, &mut next.offset) == Some(expected)
            }
            Instruction::Set(set) => direction
                .read(self.text, &mut next.offset)
                .is_some_and(|character| self.program.set_contains(set, character)),
            Instruction::Run(run) => return self.run(run, next, direction),
            Instruction::Assert(assertion) => {
                self.ticks.spend(ASSERTION_TICKS)?;
                holds(assertion, self.text, next.offset)
            }
            Instruction::Split { first, second } => {
                self.push(Backtrack::Resume(next.at(second)))?;
                return Ok(Some(next.at(first)));
            }
            Instruction::Jump(target) => return Ok(Some(next.at(target))),
            Instruction::LookAround { direction, is_negated, next: after } => {
                let is_found = self.only_match(next, direction)?.is_some();
                return Ok((is_found != is_negated).then_some(next.at(after)));
            }
            Instruction::Atomic { next: after } => {
                return Ok(self.only_match(next, direction)?.map(|end| end.at(after)));
            }
            Instruction::Mark(slot) => self.store(slot, next.offset).map(|()| true)?,
            Instruction::ExitIfEmpty { slot, exit } => {
                let is_empty = self.slots[slot as usize] == next.offset;
                return Ok(Some(if is_empty { next.at(exit) } else { next }));
            }
            Instruction::Capture(slot) => {
                let entry = self.slots[slot as usize];
                self.store(slot + 1, entry.min(next.offset))?;
                self.store(slot + 2, entry.max(next.offset))?;
                true
            }
            Instruction::BackReference { slot, ignores_case } => {
                return self.back_reference(slot, ignores_case, next, direction);
            }
            Instruction::IsCaptured(slot) => self.slots[slot as usize + 1] != UNSET,
            Instruction::Fail | Instruction::Match => false,
        };
        Ok(succeeds.then_some(next))
    }

    fn run(&mut self, run: u32, mut end: SearchPoint, direction: Direction) -> Advanced {
        let run = self.program.runs[run as usize];
        let mut shortest = end.offset;
        let mut count = 0;
        let mut ahead = end.offset;
        while count < run.max
            && let Some(character) = direction.read(self.text, &mut ahead)
            && self.program.set_contains(run.set, character)
        {
            self.ticks.spend(1)?;
            end.offset = ahead;
            count += 1;
            if count == run.min {
                shortest = ahead;
            }
        }
        if count > run.min {
            self.push(Backtrack::Shorten { end, shortest })?;
        }
        Ok((count >= run.min).then_some(end))
    }

    fn back_reference(
        &mut self,
        slot: SlotId,
        ignores_case: bool,
        mut end: SearchPoint,
        direction: Direction,
    ) -> Advanced {
        let range = self.slots[slot as usize + 1]..self.slots[slot as usize + 2];
        let Some(captured) = self.text.get(range) else { return Ok(None) };
        let mut offset = if direction == Direction::Forward { 0 } else { captured.len() };
        while let Some(expected) = direction.read(captured, &mut offset) {
            self.ticks.spend(if ignores_case { 8 } else { 1 })?;
            let is_equal = |found: char| {
                found == expected
                    || (ignores_case
                        && (found.to_lowercase().eq(expected.to_lowercase())
                            || found.to_uppercase().eq(expected.to_uppercase())))
            };
            if !direction.read(self.text, &mut end.offset).is_some_and(is_equal) {
                return Ok(None);
            }
        }
        Ok(Some(end))
    }

    fn store(&mut self, slot: SlotId, offset: usize) -> Result<(), BudgetExceeded> {
        let offset = std::mem::replace(&mut self.slots[slot as usize], offset);
        self.push(Backtrack::Restore { slot, offset })
    }

    /// Its tick pays for the later removal of the step.
    fn push(&mut self, step: Backtrack) -> Result<(), BudgetExceeded> {
        if self.stack.len() >= SEARCH_ENTRIES_MAX {
            return Err(BudgetExceeded);
        }
        self.stack.push(step);
        self.ticks.spend(1)
    }

    /// The latest path above `floor` that has not been tried.
    fn backtrack(&mut self, floor: usize, direction: Direction) -> Option<SearchPoint> {
        while self.stack.len() > floor {
            match self.stack.pop()? {
                Backtrack::Resume(point) => return Some(point),
                Backtrack::Restore { slot, offset } => self.slots[slot as usize] = offset,
                Backtrack::Shorten { mut end, shortest } => {
                    direction.reversed().read(self.text, &mut end.offset);
                    if end.offset != shortest {
                        self.stack.push(Backtrack::Shorten { end, shortest });
                    }
                    return Some(end);
                }
            }
        }
        None
    }
}

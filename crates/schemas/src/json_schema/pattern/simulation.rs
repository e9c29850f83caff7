//! The search that follows all paths at once (Thompson's simulation).
//!
//! Each instruction runs at most once for each character, and a look-around starts a simulation of
//! its own. A run keeps a queue of the times at which paths entered it, so its counts cost nothing.

use std::collections::VecDeque;

use super::program::{
    ASSERTION_TICKS, Direction, Instruction, InstructionId, PatternProgram, SearchTicks, holds,
};
use crate::BudgetExceeded;
use crate::json_schema::limits::SEARCH_ENTRIES_MAX;

/// The ticks for starting a simulation, which allocates its lists.
const START_TICKS: u64 = 16;

/// The paths of the pattern or of one look-around, at one offset.
struct ActivePaths {
    offset: usize,
    /// The characters that have been read.
    time: usize,
    /// The instructions that run before the next character is read.
    pending: Vec<InstructionId>,
    /// The instructions that need the next character. A run is here while its queue has an entry.
    waiting: Vec<InstructionId>,
}

struct Simulation<'a> {
    program: &'a PatternProgram,
    text: &'a str,
    /// For each instruction, the last round in which it ran.
    last_rounds: Vec<u64>,
    round: u64,
    /// For each run, the times at which its paths entered it, the oldest first.
    entries: Vec<VecDeque<usize>>,
    /// The sum of the queues' capacities.
    entry_capacity: usize,
    ticks: &'a mut SearchTicks,
}

pub fn is_match(
    program: &PatternProgram,
    text: &str,
    ticks: &mut SearchTicks,
) -> Result<bool, BudgetExceeded> {
    assert!(!program.needs_backtracking, "a simulation has no captures and no order of paths");
    ticks.spend((program.instructions.len() / 4 + program.runs.len()) as u64)?;
    let mut simulation = Simulation {
        program,
        text,
        last_rounds: vec![0; program.instructions.len()],
        round: 0,
        entries: vec![VecDeque::new(); program.runs.len()],
        entry_capacity: 0,
        ticks,
    };
    simulation.finds_match(0, 0, Direction::Forward)
}

impl Simulation<'_> {
    /// Whether a path from `start` matches. The compiler has bounded the depth of recursion.
    fn finds_match(
        &mut self,
        start: InstructionId,
        offset: usize,
        direction: Direction,
    ) -> Result<bool, BudgetExceeded> {
        self.ticks.spend(START_TICKS)?;
        let starts_anywhere = start == 0 && !self.program.is_anchored();
        let mut paths = ActivePaths { offset, time: 0, pending: vec![start], waiting: Vec::new() };
        let is_found = loop {
            if self.run_pending(&mut paths)? {
                break true;
            }
            if paths.waiting.is_empty() && !starts_anywhere {
                break false;
            }
            let Some(character) = direction.read(self.text, &mut paths.offset) else { break false };
            self.consume(&mut paths, character)?;
            if starts_anywhere {
                paths.pending.push(start);
            }
        };
        for id in paths.waiting {
            if let Instruction::Run(run) = self.program.instructions[id as usize] {
                self.entries[run as usize].clear();
            }
        }
        Ok(is_found)
    }

    /// Runs the instructions that read no character. Returns whether a path has matched.
    fn run_pending(&mut self, paths: &mut ActivePaths) -> Result<bool, BudgetExceeded> {
        self.round += 1;
        let round = self.round;
        while let Some(id) = paths.pending.pop() {
            self.ticks.spend(1)?;
            if std::mem::replace(&mut self.last_rounds[id as usize], round) == round {
                continue;
            }
            match self.program.instructions[id as usize] {
                Instruction::Match => return Ok(true),
                Instruction::Literal(_) | Instruction::Set(_) => paths.waiting.push(id),
                Instruction::Run(run) => self.enter_run(paths, id, run as usize)?,
                Instruction::Split { first, second } => paths.pending.extend([first, second]),
                Instruction::Jump(target) => paths.pending.push(target),
                Instruction::Mark(_) | Instruction::ExitIfEmpty { .. } => {
                    paths.pending.push(id + 1)
                }
                Instruction::Assert(assertion) => {
                    self.ticks.spend(ASSERTION_TICKS)?;
                    paths
                        .pending
                        .extend(holds(assertion, self.text, paths.offset).then_some(id + 1));
                }
                Instruction::LookAround { direction, is_negated, next } => {
                    let is_found = self.finds_match(id + 1, paths.offset, direction)?;
                    paths.pending.extend((is_found != is_negated).then_some(next));
                }
                Instruction::Fail => {}
                Instruction::Atomic { .. }
                | Instruction::Capture(_)
                | Instruction::BackReference { .. }
                | Instruction::IsCaptured(_) => unreachable!("the program needs no backtracking"),
            }
        }
        Ok(false)
    }

    fn enter_run(
        &mut self,
        paths: &mut ActivePaths,
        id: InstructionId,
        index: usize,
    ) -> Result<(), BudgetExceeded> {
        let run = self.program.runs[index];
        let entries = &mut self.entries[index];
        if entries.is_empty() {
            paths.waiting.push(id);
        }
        if run.min == 0 {
            // The youngest path can leave whenever an older one can.
            entries.clear();
            paths.pending.push(id + 1);
        }
        // Without a reachable maximum, the oldest path can leave whenever a younger one can.
        if entries.is_empty() || run.max < self.text.len() {
            self.entry_capacity -= entries.capacity();
            entries.push_back(paths.time);
            self.entry_capacity += entries.capacity();
        }
        let capacity_max = SEARCH_ENTRIES_MAX + 4 * self.entries.len();
        if self.entry_capacity > capacity_max { Err(BudgetExceeded) } else { Ok(()) }
    }

    /// Moves the waiting paths past a character.
    fn consume(&mut self, paths: &mut ActivePaths, character: char) -> Result<(), BudgetExceeded> {
        self.ticks.spend(1 + paths.waiting.len() as u64)?;
        paths.time += 1;
        let ActivePaths { time, pending, waiting, .. } = paths;
        waiting.retain(|&id| {
            let mut still_waits = false;
            let continues = match self.program.instructions[id as usize] {
                Instruction::Literal(expected) => character == expected,
                Instruction::Set(set) => self.program.set_contains(set, character),
                Instruction::Run(index) => {
                    let run = self.program.runs[index as usize];
                    let entries = &mut self.entries[index as usize];
                    if !self.program.set_contains(run.set, character) {
                        entries.clear();
                    }
                    entries.pop_front_if(|entered| *time - *entered > run.max);
                    still_waits = !entries.is_empty();
                    entries.front().is_some_and(|entered| *time - entered >= run.min)
                }
                _ => false,
            };
            pending.extend(continues.then_some(id + 1));
            still_waits
        });
        Ok(())
    }
}

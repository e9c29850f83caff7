//! The compilation of a pattern's tree to instructions.
//!
//! A counted repetition of a group is written out, so that a simulation needs no counters.

use std::collections::BTreeMap;

use fancy_regex::{Absent, Assertion, BacktrackingControlVerb, Expr, LookAround};
use regex_automata::util::look::Look;

use super::character_set::CharacterSets;
use super::invalid;
use super::program::{CharacterRun, Direction, Instruction, InstructionId, PatternProgram, SlotId};
use crate::json_schema::limits::{
    INSTRUCTION_STEPS, PATTERN_DEPTH_MAX, PATTERN_INSTRUCTIONS_MAX, PATTERN_STEPS_PER_BYTE,
    SUBROUTINE_DEPTH_MAX,
};
use crate::{SchemaError, WorkBudget};

/// The slots of a captured group: its entry, its start and its end.
const SLOTS_PER_GROUP: SlotId = 3;

const ANY_CHARACTER: &str = "(?s:.)";
const LINE_BREAKS: &str = r"[\n-\r\x85\u2028\u2029]";

type Emitted = Result<(), SchemaError>;

/// The counts and the preference of a repetition.
#[derive(Clone, Copy)]
struct Repetition {
    min: usize,
    max: usize,
    is_greedy: bool,
}

struct PatternCompiler<'a> {
    program: PatternProgram,
    /// The groups by their number. The first is the whole pattern.
    groups: Vec<&'a Expr>,
    /// The first slot of each group that a back reference or a condition names.
    capture_slots: BTreeMap<*const Expr, SlotId>,
    /// The slot of the next loop. Only nested loops need different ones.
    loop_slot: SlotId,
    sets_by_part: BTreeMap<*const Expr, u32>,
    direction: Direction,
    depth: usize,
    subroutine_depth: usize,
    sets: &'a mut CharacterSets,
    budget: &'a mut WorkBudget,
}

/// Compiles a pattern in the syntax of `fancy-regex`.
pub fn compile(
    pattern: &str,
    sets: &mut CharacterSets,
    budget: &mut WorkBudget,
) -> Result<PatternProgram, SchemaError> {
    budget.spend(PATTERN_STEPS_PER_BYTE * pattern.len() as u64)?;
    let tree = Expr::parse_tree(pattern).map_err(invalid)?;
    let mut groups = vec![&tree.expr];
    collect_groups(&tree.expr, &mut groups);
    let mut capture_slots = BTreeMap::new();
    for (number, group) in groups.iter().enumerate().skip(1) {
        if tree.backrefs.contains(number) || tree.condition_groups.contains(number) {
            let slot = SLOTS_PER_GROUP * capture_slots.len() as SlotId;
            capture_slots.insert(std::ptr::from_ref(*group), slot);
        }
    }
    let loop_slot = SLOTS_PER_GROUP * capture_slots.len() as SlotId;
    let program = PatternProgram {
        slot_count: loop_slot as usize,
        needs_backtracking: !capture_slots.is_empty()
            || tree.expr.has_descendant_or_self(depends_on_order),
        ..PatternProgram::default()
    };
    let mut compiler = PatternCompiler {
        program,
        groups,
        capture_slots,
        loop_slot,
        sets_by_part: BTreeMap::new(),
        direction: Direction::Forward,
        depth: 0,
        subroutine_depth: 0,
        sets,
        budget,
    };
    compiler.part(&tree.expr)?;
    compiler.push(Instruction::Match)?;
    compiler.program.instructions.shrink_to_fit();
    Ok(compiler.program)
}

/// Lists the groups in the order of their numbers. The parser has bounded the depth.
fn collect_groups<'a>(part: &'a Expr, groups: &mut Vec<&'a Expr>) {
    if matches!(part, Expr::Group(_)) {
        groups.push(part);
    }
    part.children_iter().for_each(|child| collect_groups(child, groups));
}

/// Whether only the first match of a part counts.
fn depends_on_order(part: &Expr) -> bool {
    match part {
        Expr::AtomicGroup(body) => !matches!(**body, Expr::LookAround(..)),
        _ => matches!(part, Expr::Conditional { .. }),
    }
}

fn look_of(assertion: Assertion) -> Option<Look> {
    Some(match assertion {
        Assertion::StartText => Look::Start,
        Assertion::EndText => Look::End,
        Assertion::StartLine { crlf: false } => Look::StartLF,
        Assertion::StartLine { crlf: true } => Look::StartCRLF,
        Assertion::EndLine { crlf: false } => Look::EndLF,
        Assertion::EndLine { crlf: true } => Look::EndCRLF,
        Assertion::WordBoundary => Look::WordUnicode,
        Assertion::NotWordBoundary => Look::WordUnicodeNegate,
        Assertion::LeftWordBoundary => Look::WordStartUnicode,
        Assertion::RightWordBoundary => Look::WordEndUnicode,
        Assertion::LeftWordHalfBoundary => Look::WordStartHalfUnicode,
        Assertion::RightWordHalfBoundary => Look::WordEndHalfUnicode,
        _ => return None,
    })
}

fn unsupported() -> SchemaError {
    invalid("it has a construct that neither ECMAScript nor Java has")
}

fn too_large() -> SchemaError {
    SchemaError::limit(
        "the pattern is too large; use maxLength instead of a large {n,m} of a group",
    )
}

impl PatternCompiler<'_> {
    fn next_id(&self) -> InstructionId {
        self.program.instructions.len() as InstructionId
    }

    fn push(&mut self, instruction: Instruction) -> Emitted {
        if self.program.instructions.len() >= PATTERN_INSTRUCTIONS_MAX {
            return Err(too_large());
        }
        self.budget.spend(INSTRUCTION_STEPS)?;
        self.program.instructions.push(instruction);
        Ok(())
    }

    /// Adds a placeholder for an instruction whose target is not known yet.
    fn reserve(&mut self) -> Result<InstructionId, SchemaError> {
        self.push(Instruction::Fail)?;
        Ok(self.next_id() - 1)
    }

    fn fill(&mut self, reserved: InstructionId, instruction: Instruction) {
        self.program.instructions[reserved as usize] = instruction;
    }

    fn part(&mut self, part: &Expr) -> Emitted {
        self.budget.spend(1)?;
        if self.depth >= PATTERN_DEPTH_MAX {
            return Err(too_large());
        }
        self.depth += 1;
        self.part_within_depth(part)?;
        self.depth -= 1;
        Ok(())
    }

    fn part_within_depth(&mut self, part: &Expr) -> Emitted {
        match part {
            Expr::Empty | Expr::KeepOut | Expr::DefineGroup { .. } => Ok(()),
            Expr::Literal { val, casei: false } if val.chars().count() == 1 => {
                val.chars().try_for_each(|character| self.push(Instruction::Literal(character)))
            }
            Expr::Literal { .. } | Expr::Any { .. } | Expr::Delegate { .. } => {
                let set = self.set_of(part)?.ok_or_else(unsupported)?;
                self.push(Instruction::Set(set))
            }
            Expr::Assertion(assertion) => {
                self.push(Instruction::Assert(look_of(*assertion).ok_or_else(unsupported)?))
            }
            Expr::ContinueFromPreviousMatchEnd => self.push(Instruction::Assert(Look::Start)),
            Expr::GeneralNewline { .. } => self.line_break(),
            Expr::Concat(parts) => match self.direction {
                Direction::Forward => parts.iter().try_for_each(|part| self.part(part)),
                Direction::Backward => parts.iter().rev().try_for_each(|part| self.part(part)),
            },
            Expr::Alt(branches) => {
                self.alternatives(branches.len(), |this, index| this.part(&branches[index]))
            }
            Expr::Group(body) => self.group(part, body),
            Expr::Repeat { child, lo, hi, greedy } => {
                self.repetition(child, Repetition { min: *lo, max: *hi, is_greedy: *greedy })
            }
            Expr::LookAround(body, kind) => self.look_around(body, *kind),
            Expr::AtomicGroup(body) if depends_on_order(part) => self.atomic(body),
            Expr::AtomicGroup(body) => self.part(body),
            Expr::Backref { group, casei } => self.of_capture(*group, |slot| {
                Instruction::BackReference { slot, ignores_case: *casei }
            }),
            _ => self.extension(part),
        }
    }

    /// Compiles a construct of Oniguruma. Stored schemas may have those that `fancy-regex` runs.
    fn extension(&mut self, part: &Expr) -> Emitted {
        match part {
            Expr::BacktrackingControlVerb(BacktrackingControlVerb::Fail) => {
                self.push(Instruction::Fail)
            }
            Expr::BackrefExistsCondition { group, relative_recursion_level: None } => {
                self.of_capture(*group, Instruction::IsCaptured)
            }
            Expr::Conditional { condition, true_branch, false_branch } => {
                self.alternatives(2, |this, index| match index {
                    0 => this.atomic(condition).and_then(|()| this.part(true_branch)),
                    _ => this
                        .look_around(condition, LookAround::LookAheadNeg)
                        .and_then(|()| this.part(false_branch)),
                })
            }
            Expr::SubroutineCall(_) if self.subroutine_depth >= SUBROUTINE_DEPTH_MAX => {
                self.push(Instruction::Fail)
            }
            Expr::SubroutineCall(number) => {
                let group = *self.groups.get(*number).ok_or_else(unsupported)?;
                self.subroutine_depth += 1;
                self.part(group)?;
                self.subroutine_depth -= 1;
                Ok(())
            }
            Expr::Absent(Absent::Repeater(absent)) => {
                let any = self.add_set(ANY_CHARACTER.to_owned(), false)?;
                self.endless_loop(true, |this| {
                    this.look_around(absent, LookAround::LookAheadNeg)?;
                    this.push(Instruction::Set(any))
                })
            }
            _ => Err(unsupported()),
        }
    }

    /// The set of a part that matches exactly one character.
    fn set_of(&mut self, part: &Expr) -> Result<Option<u32>, SchemaError> {
        if let Some(set) = self.sets_by_part.get(&std::ptr::from_ref(part)) {
            return Ok(Some(*set));
        }
        let set = match part {
            Expr::Any { newline: true, .. } => self.add_set(ANY_CHARACTER.to_owned(), false)?,
            Expr::Any { crlf: true, .. } => self.add_set(r"[^\r\n]".to_owned(), false)?,
            Expr::Any { .. } => self.add_set(r"[^\n]".to_owned(), false)?,
            Expr::Delegate { inner, casei } => self.add_set(inner.clone(), *casei)?,
            Expr::Literal { val, casei } if val.chars().count() == 1 => {
                self.add_set(regex_syntax::escape(val), *casei)?
            }
            Expr::Group(body) if !self.capture_slots.contains_key(&std::ptr::from_ref(part)) => {
                self.budget.spend(1)?;
                return self.set_of(body);
            }
            _ => return Ok(None),
        };
        self.sets_by_part.insert(part, set);
        Ok(Some(set))
    }

    fn add_set(&mut self, class: String, ignores_case: bool) -> Result<u32, SchemaError> {
        self.program.sets.push(self.sets.get(class, ignores_case, self.budget)?);
        Ok(self.program.sets.len() as u32 - 1)
    }

    fn alternatives(
        &mut self,
        count: usize,
        mut branch: impl FnMut(&mut Self, usize) -> Emitted,
    ) -> Emitted {
        let Some(last) = count.checked_sub(1) else { return self.push(Instruction::Fail) };
        let mut jumps = Vec::new();
        for index in 0..last {
            let split = self.reserve()?;
            branch(self, index)?;
            jumps.push(self.reserve()?);
            self.fill(split, Instruction::Split { first: split + 1, second: self.next_id() });
        }
        branch(self, last)?;
        let end = self.next_id();
        jumps.into_iter().for_each(|jump| self.fill(jump, Instruction::Jump(end)));
        Ok(())
    }

    fn line_break(&mut self) -> Emitted {
        let single = self.add_set(LINE_BREAKS.to_owned(), false)?;
        let pair = if self.direction == Direction::Forward { "\r\n" } else { "\n\r" };
        self.alternatives(2, |this, index| match index {
            0 => pair.chars().try_for_each(|character| this.push(Instruction::Literal(character))),
            _ => this.push(Instruction::Set(single)),
        })
    }

    fn group(&mut self, group: &Expr, body: &Expr) -> Emitted {
        let Some(&slot) = self.capture_slots.get(&std::ptr::from_ref(group)) else {
            return self.part(body);
        };
        self.push(Instruction::Mark(slot))?;
        self.part(body)?;
        self.push(Instruction::Capture(slot))
    }

    /// Adds an instruction about a captured group. As in Java, a missing group matches nothing.
    fn of_capture(&mut self, number: usize, make: impl FnOnce(SlotId) -> Instruction) -> Emitted {
        let group = self.groups.get(number).map(|group| std::ptr::from_ref(*group));
        let slot = group.and_then(|group| self.capture_slots.get(&group).copied());
        self.push(slot.map_or(Instruction::Fail, make))
    }

    fn look_around(&mut self, body: &Expr, kind: LookAround) -> Emitted {
        let is_negated = matches!(kind, LookAround::LookAheadNeg | LookAround::LookBehindNeg);
        let direction = match kind {
            LookAround::LookAhead | LookAround::LookAheadNeg => Direction::Forward,
            LookAround::LookBehind | LookAround::LookBehindNeg => Direction::Backward,
        };
        let start = self.reserve()?;
        let outer = std::mem::replace(&mut self.direction, direction);
        self.part(body)?;
        self.direction = outer;
        self.push(Instruction::Match)?;
        self.fill(start, Instruction::LookAround { direction, is_negated, next: self.next_id() });
        Ok(())
    }

    fn atomic(&mut self, body: &Expr) -> Emitted {
        // Java matches a look-behind forward, so the first match in reverse would be another one.
        if self.direction == Direction::Backward {
            return self.part(body);
        }
        let start = self.reserve()?;
        self.part(body)?;
        self.push(Instruction::Match)?;
        self.fill(start, Instruction::Atomic { next: self.next_id() });
        Ok(())
    }

    fn repetition(&mut self, body: &Expr, repetition: Repetition) -> Emitted {
        let Repetition { min, max, is_greedy } = repetition;
        if min > max {
            return Err(invalid("a repetition has a minimum above its maximum"));
        }
        // Without captures and atomic groups, the preference changes no verdict.
        if (is_greedy || !self.program.needs_backtracking)
            && let Some(set) = self.set_of(body)?
        {
            self.budget.spend(2 * INSTRUCTION_STEPS)?;
            self.program.runs.push(CharacterRun { set, min, max });
            return self.push(Instruction::Run(self.program.runs.len() as u32 - 1));
        }
        if min > PATTERN_INSTRUCTIONS_MAX {
            return Err(too_large());
        }
        (0..min).try_for_each(|_| self.part(body))?;
        if max == usize::MAX {
            return self.endless_loop(is_greedy, |this| this.part(body));
        }
        let mut splits = Vec::new();
        for _ in min..max {
            splits.push(self.reserve()?);
            self.part(body)?;
        }
        splits.into_iter().for_each(|split| self.fill_optional(split, is_greedy));
        Ok(())
    }

    fn endless_loop(
        &mut self,
        is_greedy: bool,
        body: impl FnOnce(&mut Self) -> Emitted,
    ) -> Emitted {
        let slot = self.loop_slot;
        self.program.slot_count = self.program.slot_count.max(slot as usize + 1);
        let split = self.reserve()?;
        self.push(Instruction::Mark(slot))?;
        self.loop_slot += 1;
        body(self)?;
        self.loop_slot -= 1;
        self.push(Instruction::ExitIfEmpty { slot, exit: self.next_id() + 2 })?;
        self.push(Instruction::Jump(split))?;
        self.fill_optional(split, is_greedy);
        Ok(())
    }

    /// Makes the instructions after `split` optional.
    fn fill_optional(&mut self, split: InstructionId, is_greedy: bool) {
        let body = split + 1;
        let exit = self.next_id();
        let first = if is_greedy { body } else { exit };
        let second = if is_greedy { exit } else { body };
        self.fill(split, Instruction::Split { first, second });
    }
}

//! A client's regular expression for whole names, at a bounded cost.
//!
//! | Step | Bound |
//! | --- | --- |
//! | parsing | the length of the expression |
//! | folding the case of classes | `FOLDED_CLASSES_MAX`; each takes up to 10 ms with Unicode, and none with ASCII |
//! | compiling | the size of the automaton |
//! | matching | the states that all names together reach; beyond them, a name takes time in proportion to its length |
//!
//! The worst case still takes a good part of a second, so callers run all of it as `client_work`.

use std::convert::Infallible;

use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::nfa::thompson::{self, WhichCaptures};
use regex_automata::{Anchored, Input, MatchErrorKind};
use regex_syntax::ast::{self, Ast, ClassSetBinaryOp, ClassSetItem, Flag, Flags, Visitor};
use regex_syntax::hir::translate::TranslatorBuilder;
use regex_syntax::hir::{Hir, Look};

/// Bytes of an expression: a choice among some hundred names. Its parser needs up to 3 KiB for each byte.
pub(crate) const EXPRESSION_BYTES_MAX: usize = 8 * 1_024;

/// Bytes of a compiled expression. `\w` takes some 20 KiB with Unicode.
const COMPILED_BYTES_MAX: usize = 1 << 20;

/// Unicode classes whose case is ignored, each counted once for every bracket around it.
const FOLDED_CLASSES_MAX: usize = 24;

/// Bytes of the states that matching has reached. It fails when they have been full twice.
const STATES_BYTES_MAX: usize = 4 << 20;

/// The characters of the names that an expression is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Alphabet {
    /// Those of topics.
    Ascii,
    /// Any text.
    Unicode,
}

/// An expression is malformed, or beyond one of the bounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InvalidPattern;

/// See the module.
pub struct NamePattern {
    automaton: DFA,
    states: Cache,
}

impl NamePattern {
    /// Compiles an expression.
    pub fn new(expression: &str, alphabet: Alphabet) -> Result<Self, InvalidPattern> {
        let (tree, cost) = parse(expression)?;
        let translate = |is_unicode: bool| {
            let mut translator =
                TranslatorBuilder::new().unicode(is_unicode).utf8(is_unicode).build();
            cost.is_affordable(is_unicode).then(|| translator.translate(expression, &tree).ok())?
        };
        let as_ascii = (alphabet == Alphabet::Ascii).then(|| translate(false)).flatten();
        let inner = as_ascii.or_else(|| translate(true)).ok_or(InvalidPattern)?;
        let whole = Hir::concat(vec![Hir::look(Look::Start), inner, Hir::look(Look::End)]);
        let config = thompson::Config::new()
            .utf8(false)
            .which_captures(WhichCaptures::None)
            .nfa_size_limit(Some(COMPILED_BYTES_MAX));
        let compiled = thompson::Compiler::new().configure(config).build_from_hir(&whole);
        let config = DFA::config()
            .unicode_word_boundary(true)
            .cache_capacity(STATES_BYTES_MAX)
            .skip_cache_capacity_check(true)
            .minimum_cache_clear_count(Some(1));
        let automaton =
            DFA::builder().configure(config).build_from_nfa(compiled.map_err(|_| InvalidPattern)?);
        let automaton = automaton.map_err(|_| InvalidPattern)?;
        Ok(Self { states: automaton.create_cache(), automaton })
    }

    /// Whether the whole name matches. With `\b` in the expression, no name beyond ASCII does.
    pub fn matches(&mut self, name: &str) -> Result<bool, InvalidPattern> {
        let input = Input::new(name).anchored(Anchored::Yes);
        match self.automaton.try_search_fwd(&mut self.states, &input) {
            Ok(found) => Ok(found.is_some()),
            Err(error) if matches!(error.kind(), MatchErrorKind::Quit { .. }) => Ok(false),
            Err(_) => Err(InvalidPattern),
        }
    }
}

/// Whether an expression that begins without Unicode is well formed, and cheap to compile.
pub fn is_affordable_as_ascii(expression: &str) -> bool {
    parse(expression).is_ok_and(|(_, cost)| cost.is_affordable(false))
}

fn parse(expression: &str) -> Result<(Ast, FoldingCost), InvalidPattern> {
    if expression.len() > EXPRESSION_BYTES_MAX {
        return Err(InvalidPattern);
    }
    let tree = ast::parse::Parser::new().parse(expression).map_err(|_| InvalidPattern)?;
    let Ok(cost) = ast::visit(&tree, FoldingCost::default());
    Ok((tree, cost))
}

/// An upper bound of the work of ignoring case. A flag counts for the whole expression.
#[derive(Default)]
struct FoldingCost {
    ignores_case: bool,
    enables_unicode: bool,
    /// The brackets and set operations around the present item.
    depth: usize,
    folded_classes: usize,
}

impl FoldingCost {
    fn is_affordable(&self, is_unicode: bool) -> bool {
        let folds = self.ignores_case && (is_unicode || self.enables_unicode);
        !folds || self.folded_classes <= FOLDED_CLASSES_MAX
    }

    fn note_flags(&mut self, flags: &Flags) {
        self.ignores_case |= flags.flag_state(Flag::CaseInsensitive) == Some(true);
        self.enables_unicode |= flags.flag_state(Flag::Unicode) == Some(true);
    }
}

impl Visitor for FoldingCost {
    type Output = Self;
    type Err = Infallible;

    fn finish(self) -> Result<Self, Infallible> {
        Ok(self)
    }

    fn visit_pre(&mut self, tree: &Ast) -> Result<(), Infallible> {
        match tree {
            Ast::Flags(set) => self.note_flags(&set.flags),
            Ast::Group(group) => group.flags().into_iter().for_each(|flags| self.note_flags(flags)),
            Ast::ClassUnicode(_) => self.folded_classes += 1,
            Ast::ClassBracketed(_) => self.depth = 1,
            _ => {}
        }
        Ok(())
    }

    fn visit_class_set_item_pre(&mut self, item: &ClassSetItem) -> Result<(), Infallible> {
        let is_wide = match item {
            ClassSetItem::Perl(_) | ClassSetItem::Unicode(_) => true,
            ClassSetItem::Range(range) => !range.end.c.is_ascii(),
            ClassSetItem::Ascii(class) => class.negated,
            ClassSetItem::Bracketed(class) => class.negated,
            _ => false,
        };
        self.folded_classes += if is_wide { self.depth } else { 0 };
        self.depth += usize::from(matches!(item, ClassSetItem::Bracketed(_)));
        Ok(())
    }

    fn visit_class_set_item_post(&mut self, item: &ClassSetItem) -> Result<(), Infallible> {
        self.depth -= usize::from(matches!(item, ClassSetItem::Bracketed(_)));
        Ok(())
    }

    fn visit_class_set_binary_op_pre(&mut self, _: &ClassSetBinaryOp) -> Result<(), Infallible> {
        self.depth += 1;
        Ok(())
    }

    fn visit_class_set_binary_op_post(&mut self, _: &ClassSetBinaryOp) -> Result<(), Infallible> {
        self.depth -= 1;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::Alphabet::{Ascii, Unicode};
    use super::*;

    fn matches(expression: &str, alphabet: Alphabet, name: &str) -> Result<bool, InvalidPattern> {
        NamePattern::new(expression, alphabet)?.matches(name)
    }

    #[test]
    fn an_expression_matches_whole_names_in_both_alphabets() {
        for alphabet in [Ascii, Unicode] {
            for (expression, name, expected) in [
                ("a|ab", "ab", Ok(true)),
                ("orders", "orders.eu", Ok(false)),
                ("ders", "orders", Ok(false)),
                (r"(?i)[\w.-]+\.EU\b", "orders.eu", Ok(true)),
                (r"\p{L}+", "orders", Ok(true)),
                ("a)(b", "ab", Err(InvalidPattern)),
            ] {
                assert_eq!(matches(expression, alphabet, name), expected, "{expression}");
            }
        }
        assert_eq!(matches("(?i)ä.", Unicode, "Äß"), Ok(true));
    }

    #[test]
    fn expressions_that_take_long_to_compile_are_refused_unread() {
        let nested = format!("(?i){}\\S{}", "[a".repeat(100), "]".repeat(100));
        let repeated = |part: &str| format!("(?i){}", part.repeat(500));
        for expression in [
            repeated(r"[\s\S]"),
            repeated(r"\p{Any}"),
            repeated(r"[\x00-\u{fffff}]"),
            repeated("[[^a]b]"),
            nested,
            "(a{1000}){1000}".to_owned(),
        ] {
            assert!(NamePattern::new(&expression, Unicode).is_err(), "{expression}");
            assert!(NamePattern::new(&format!("(?u){expression}"), Ascii).is_err(), "{expression}");
        }
        assert_eq!(matches(&repeated(r"[\s\S]"), Ascii, "short"), Ok(false));
    }

    #[test]
    fn matching_ends_when_the_names_reach_too_many_states() {
        let mut pattern = NamePattern::new("[0-9a-f]*[0-7][0-9a-f]{30}", Ascii).unwrap();
        let name = |number: u128| {
            format!("{:x}", number.wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835))
        };
        assert!((1..100_000).any(|number| pattern.matches(&name(number)).is_err()));
    }
}

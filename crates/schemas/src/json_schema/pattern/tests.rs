use super::program::SearchTicks;
use super::{JsonPattern, JsonPatternFactory, PatternDialect, backtracking, simulation};
use crate::WorkBudget;

fn pattern(source: &str) -> JsonPattern {
    let pattern = JsonPatternFactory::new(WorkBudget::for_schema()).compile(source);
    assert_eq!(pattern.flaw(), None, "{source}");
    pattern
}

/// The verdict in a dialect. Both searches must agree on it.
fn is_match(pattern: &JsonPattern, text: &str, dialect: PatternDialect) -> bool {
    let java_program = pattern.java_program.as_ref().filter(|_| dialect == PatternDialect::Java);
    let program = java_program.unwrap_or(pattern.program.as_ref().unwrap());
    let ticks = &mut SearchTicks::new(1_000_000);
    let verdict = backtracking::is_match(program, text, ticks);
    if !program.needs_backtracking {
        assert_eq!(simulation::is_match(program, text, ticks), verdict, "{}", pattern.source);
    }
    verdict.unwrap()
}

/// Each row has a pattern, a text that it matches, and one that it does not.
fn check(dialect: PatternDialect, rows: &[[&str; 3]]) {
    for [source, matching, other] in rows {
        let pattern = pattern(source);
        assert!(is_match(&pattern, matching, dialect), "{source} on {matching:?}");
        assert!(!is_match(&pattern, other, dialect), "{source} on {other:?}");
    }
}

#[test]
fn javas_groups_and_quantifiers_are_understood() {
    check(
        PatternDialect::Java,
        &[
            [r"^\Qa.b*\E+$", "a.b**", "axb*"],
            [r"^[\Q]^-\E]+\Q(", "]^-(", "a("],
            [r"^a*+b", "aab", "aa"],
            [r"^(?:a{1,2}+a|b)$", "aaa", "aa"],
            [r"^(?>a|ab)c", "ac", "abc"],
            [r"^(?>a+?)b", "ab", "aab"],
            [r"(?<=^a{1,3}|é)b(?<!xb)", "aaab", "aaaab"],
            [r"^(?=.*\d){2}(?!_)\w+$", "a1", "_1"],
            [r"^(?<q>['x]).*\k<q>\1$", "xaxx", "xa''"],
            [r"^(a)\11$", "aa1", "aa"],
            [r"^(?i)(é)\1(?-i)b$", "éÉb", "éÉB"],
            [r"^(a|b*)*c\1$", "abc", "abd"],
            [r"^\d+{2}$", "1", "a"],
            ["(?x) ^ a [b c]+ # comment\n \\ d $", "abc d", "a c d"],
            [r"(?m)^b$", "a\r\nb\r\nc", "ab"],
            [r"(?sd)a.b(?u:c)", "a\nbc", "a\nb"],
            [r"(?U)^\w\d\p{Alpha}$", "é٣é", "é٣-"],
        ],
    );
}

#[test]
fn javas_escapes_and_classes_are_understood() {
    check(
        PatternDialect::Java,
        &[
            [r"^\h\H\v\V$", "\u{a0}a\u{2028}b", "aa\nb"],
            [r"^a\Rb\R$", "a\r\nb\u{85}", "a b\n"],
            [r"\Aa\Z", "a\r\n", "a\n\n"],
            [r"^\X{2}$", "e\u{301}🇩🇪", "abc"],
            [r"^\0101\cA\e\x41\x{1F600}\uD83D\uDE00$", "A\x01\x1bA😀😀", "A"],
            [r"^[\u0020-\uD7FF\uD800-\uDFFF]+\uD800?$", "aé", "😀"],
            [r"^\S\b", "a\u{e9}", "ab"],
            [r"^\S$", "\u{a0}", " "],
            [r"^[a-z&&[^aeiou]]*$", "xyz", "a"],
            [r"^[a-f&&d-z]$", "e", "a"],
            [r"^[^a-c[x-z]]$", "m", "y"],
            [r"^[]a-][\w-.][a&&]$", "]-a", "b-a"],
            [r"^[&~][\&\&a][~~a][+--]$", "&&~,", "&b~,"],
            [r"^\p{Alpha}\P{Alpha}\p{Punct}+$", "aé$+<^`|~[", "aa$"],
            [r"^\p{javaLowerCase}\p{javaWhitespace}\p{javaJavaIdentifierPart}$", "é $", "É $"],
            [r"^\p{IsLatin}\p{script=Greek}\p{IsAlphabetic}\p{IsLu}\pL\p{Sc}$", "éαжÉa€", "ααжÉa€"],
            [r"^\p{InGreek}\p{block=Latin-1 Supplement}\P{InBasic_Latin}$", "αéé", "αéa"],
        ],
    );
}

#[test]
fn the_patterns_of_earlier_releases_keep_their_meaning() {
    check(
        PatternDialect::EcmaScript,
        &[
            [r"^\p{Alpha}\s$", "é\u{a0}", "1 "],
            [r"^[a&&b~~]+$", "a&b~", "c"],
            [r"^(a|b){2}{2}\x41+{2}$", "abbaAA", "abAA"],
            [r"^(?P<x>a)(?P=x)\Kb$", "aab", "ab"],
            [r"^(a)?(?(1)b|c)$", "ab", "ac"],
            [r"^(\(\g<1>*\))$", "(()())", "(()"],
            [r"^[^](?<=a)\Z", "a\n\n", "ab"],
            [r"^<(?~ab)>$", "<ba>", "<ab>"],
        ],
    );
}

#[test]
fn ordinary_searches_cost_a_few_steps_for_each_byte() {
    let words = "word ".repeat(800);
    let url = format!("https://{}", "a".repeat(4_000));
    for (source, text, expected) in [
        ("^https?://.{1,4096}$", &url, true),
        (".{1,4000}", &words, true),
        (".{1,3000}$", &words, true),
        ("a.{0,9000}b", &url, false),
        (r"^[\p{L}\s]{1,1000000}$", &words, true),
        (r"^(\w{1,64}\s?){1,1000}$", &words, true),
        (r"^(?=.*d)(?!.*x)(?:(?!ab).){8,5000}$", &words, true),
        (r"^(?:(\w)(?!\1)| )++$", &words, true),
        (r"\w+@\w+", &url, false),
        (r"^(?!\s*$)(\w+\s?)*!$", &words, false),
    ] {
        let budget = &mut WorkBudget::new(4 * text.len() as u64);
        let verdict = pattern(source).is_match(text, PatternDialect::EcmaScript, budget);
        assert_eq!(verdict, Ok(expected), "{source}");
    }
}

#[test]
fn hostile_patterns_are_flawed_within_the_budget() {
    for source in [
        "(".repeat(100_000),
        "[".repeat(100_000),
        r"\X".repeat(100_000),
        "((()){60000}){60000}".to_owned(),
        r"(a\g<1>\g<1>\g<1>)".to_owned(),
        format!("(?i)[{}]", r"\p{any}".repeat(1_000)),
        r"\N{DIGIT ONE}".to_owned(),
        r"\p{InNowhere}".to_owned(),
        "a{2,1}".to_owned(),
    ] {
        let pattern = JsonPatternFactory::new(WorkBudget::new(200_000)).compile(&source);
        assert!(pattern.flaw().is_some(), "{}", crate::json::excerpt(&source));
    }
}

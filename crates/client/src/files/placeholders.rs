//! Placeholders in the values of a properties file: Kafka's `${provider:path:key}` and Spring's `${NAME:default}`.
//!
//! Sources: KIP-297, KIP-887.

use crate::files::properties::unescaped;

const INVALID_ESCAPE: &str = "invalid \\u escape; write a backslash as \\\\";

/// The meaning of a value, with each placeholder replaced once. An escaped `$` begins none.
///
/// `resolve` gets the text between the braces. With `None`, that text is no placeholder and stays.
///
/// # Errors
/// Those of `resolve`, and an invalid escape in a value that `has_escapes`.
pub fn expanded(
    raw: &str,
    has_escapes: bool,
    resolve: impl Fn(&str) -> Result<Option<String>, String>,
) -> Result<String, String> {
    let plain = |text: &str| match has_escapes {
        true => unescaped(text).ok_or(INVALID_ESCAPE),
        false => Ok(text.to_owned()),
    };
    let mut value = String::new();
    let mut rest = raw;
    while let Some((before, after)) = rest.split_once("${")
        && let Some((inner, after)) = after.split_once('}')
    {
        let is_escaped =
            has_escapes && before.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1;
        let replacement = if is_escaped { None } else { resolve(&plain(inner)?)? };
        value += &match replacement {
            Some(replacement) => plain(before)? + &replacement,
            None => plain(&rest[..rest.len() - after.len()])?,
        };
        rest = after;
    }
    Ok(value + &plain(rest)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replacement_is_neither_unescaped_nor_replaced_again() {
        let resolve = |inner: &str| Ok((inner == "env:A").then(|| r"\t${env:A}".to_owned()));
        for (raw, value) in [
            (r"a\t${env:A}b${env\:A}", "a\t\\t${env:A}b\\t${env:A}"),
            (r"\${env:A} \u0024{env:A} ${b} ${", "${env:A} ${env:A} ${b} ${"),
        ] {
            assert_eq!(expanded(raw, true, resolve).unwrap(), value);
        }
    }
}

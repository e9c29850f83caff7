//! The value of `sasl.jaas.config`: `LoginModule required name="value" …;`
//!
//! No error repeats a part of the value, because a misplaced quote can make a password any part.
//!
//! Source: Kafka's `JaasConfig`.

use std::iter::Peekable;
use std::str::Chars;

const FORM: &str = "expected `LoginModule required username=\"…\" password=\"…\";`";

/// The options of the login module.
///
/// # Errors
/// The reason, for a sentence that has named the key.
pub fn login_options(text: &str) -> Result<Vec<(String, String)>, String> {
    let mut letters = text.chars().peekable();
    let (module, flag) = (word(&mut letters)?, word(&mut letters)?.to_ascii_lowercase());
    if !["required", "requisite", "sufficient", "optional"].contains(&flag.as_str()) {
        return Err(FORM.to_owned());
    }
    let modules = ["PlainLoginModule", "ScramLoginModule", "OAuthBearerLoginModule"];
    if !modules.iter().any(|known| module.ends_with(known)) {
        return Err(format!("the login module is not supported; use {}", modules.join(", ")));
    }
    let mut options = Vec::new();
    while peek(&mut letters).is_some_and(|next| next != ';') {
        let name = word(&mut letters)?;
        if peek(&mut letters) != Some('=') {
            return Err(FORM.to_owned());
        }
        letters.next();
        options.push((name, word(&mut letters)?));
    }
    // The semicolon also shows that no continuation line is lost.
    match (letters.next(), peek(&mut letters)) {
        (Some(';'), None) => Ok(options),
        (Some(_), _) => Err("text follows the semicolon; name one login module".to_owned()),
        (None, _) => Err("the semicolon is missing; a continued line must end with \\".to_owned()),
    }
}

/// The value of `sasl.jaas.config` that a JAAS file stands for: its section `KafkaClient`, or its only entry.
/// `None`: the text is no JAAS file.
pub fn entry_of_file(text: &str) -> Option<Result<String, String>> {
    let text = without_comments(text);
    let mut letters = text.chars().peekable();
    let is_name = |letter: &char| letter.is_alphanumeric() || "._-".contains(*letter);
    let name = |letters: &mut Peekable<Chars<'_>>| -> String {
        peek(letters);
        std::iter::from_fn(|| letters.next_if(is_name)).collect()
    };
    let mut section = name(&mut letters);
    if section.ends_with("LoginModule") {
        return Some(Ok(text.clone()));
    }
    if section.is_empty() || peek(&mut letters) != Some('{') || !text.contains("LoginModule") {
        return None;
    }
    while peek(&mut letters) == Some('{') {
        letters.next();
        let mut entry = String::new();
        while let Some(letter) = letters.next().filter(|letter| *letter != '}') {
            entry.push(letter);
            copy_quoted(letter, &mut letters, &mut entry);
        }
        if section == "KafkaClient" {
            return Some(Ok(entry));
        }
        peek(&mut letters);
        letters.next_if_eq(&';');
        section = name(&mut letters);
    }
    Some(Err("it has no section KafkaClient; add one with the client's login".to_owned()))
}

/// The text without `//`, `#` and `/* */` comments.
fn without_comments(text: &str) -> String {
    let mut letters = text.chars().peekable();
    let mut plain = String::new();
    while let Some(letter) = letters.next() {
        match (letter, letters.peek().copied()) {
            ('/', Some('/')) | ('#', _) => while letters.next_if(|next| *next != '\n').is_some() {},
            ('/', Some('*')) => {
                letters.next();
                while letters
                    .next()
                    .is_some_and(|next| next != '*' || letters.next_if_eq(&'/').is_none())
                {
                }
                plain.push(' ');
            }
            _ => {
                plain.push(letter);
                copy_quoted(letter, &mut letters, &mut plain);
            }
        }
    }
    plain
}

/// Copies the rest of a quoted text, if `opening` begins one.
fn copy_quoted(opening: char, letters: &mut Peekable<Chars<'_>>, copy: &mut String) {
    if !matches!(opening, '"' | '\'') {
        return;
    }
    while let Some(letter) = letters.next() {
        copy.push(letter);
        match letter {
            '\\' => copy.extend(letters.next()),
            _ if letter == opening => return,
            _ => {}
        }
    }
}

/// The next character that is no white space.
fn peek(letters: &mut Peekable<Chars<'_>>) -> Option<char> {
    while letters.next_if(|letter| letter.is_whitespace()).is_some() {}
    letters.peek().copied()
}

fn word(letters: &mut Peekable<Chars<'_>>) -> Result<String, String> {
    let mut word = String::new();
    match peek(letters) {
        Some(quote @ ('"' | '\'')) => {
            letters.next();
            loop {
                match letters.next().ok_or("a quote is not closed")? {
                    letter if letter == quote => return Ok(word),
                    '\\' => word.extend(letters.next().map(|letter| match letter {
                        'n' => '\n',
                        'r' => '\r',
                        't' => '\t',
                        other => other,
                    })),
                    letter => word.push(letter),
                }
            }
        }
        Some('“' | '”' | '‘' | '’' | '„') => {
            Err("replace the typographic quotes by \"".to_owned())
        }
        _ => {
            let is_part = |letter: &char| !letter.is_whitespace() && !"=;\"'".contains(*letter);
            word.extend(std::iter::from_fn(|| letters.next_if(is_part)));
            if word.is_empty() { Err(FORM.to_owned()) } else { Ok(word) }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_words_or_in_either_quotes() {
        let text = r#"a.ScramLoginModule REQUIRED username = al-1 password="x\"; y='\\" b='"' ;"#;
        let options = login_options(text).unwrap();
        let options: Vec<_> = options.iter().map(|(name, value)| (&**name, &**value)).collect();
        assert_eq!(options, [("username", "al-1"), ("password", r#"x"; y='\"#), ("b", "\"")]);
    }

    #[test]
    fn errors_name_the_mistake_and_never_the_text() {
        for (text, reason) in [
            ("PlainLoginModule required password=\"hush;", "not closed"),
            ("PlainLoginModule required password=\"hush\"", "semicolon is missing"),
            ("PlainLoginModule required password=“hush”;", "typographic"),
            ("PlainLoginModule required hush;", "expected"),
            ("PlainLoginModule hush a=b;", "expected"),
            ("PlainLoginModule required; hush", "one login module"),
            ("hush.Krb5LoginModule required;", "not supported"),
            ("", "expected"),
        ] {
            let error = login_options(text).unwrap_err();
            assert!(error.contains(reason) && !error.contains("hush"), "{text}: {error}");
        }
    }
}

//! Reads a file from its text or from its base64 descriptor.
//!
//! A scan comes before each parser. It bounds everything that the parser would copy repeatedly or
//! hold in memory many times over.

use base64::Engine;
use base64::alphabet::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use prost::Message;

use super::descriptor::FileDeclaration;
use super::limits::{
    DECLARATIONS_MAX, MESSAGE_DEPTH_MAX, NAME_BYTES_MAX, STEPS_PER_TOKEN, STRING_BYTES_MAX,
    TOKENS_MAX, steps_for,
};
use super::wire;
use crate::json::excerpt;
use crate::limits::SCHEMA_BYTES_MAX;
use crate::{SchemaError, WorkBudget};

/// Writes base64 with padding, and reads it with or without.
pub(super) const BASE64: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

const EDITIONS: &str =
    "Protobuf editions are not supported; use syntax = \"proto3\" or syntax = \"proto2\"";

/// The words in the parser's errors about the grammar. Its other errors are about rules of `protoc`,
/// such as that proto3 has no defaults.
const SYNTAX_ERRORS: [&str; 7] = [
    "invalid token",
    "invalid string",
    "invalid identifier",
    "unterminated string",
    "unknown syntax",
    "but found '",
    "but reached end of file",
];

/// True if `text` can only be base64. Every statement of a `.proto` file has `;` or `{`.
pub(super) fn is_descriptor(text: &str) -> bool {
    let is_base64 = |byte: u8| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte);
    text.trim().bytes().all(is_base64)
}

/// Reads either form. Type names and options are still unresolved.
pub(super) fn read(text: &str, budget: &mut WorkBudget) -> Result<FileDeclaration, SchemaError> {
    if text.len() > SCHEMA_BYTES_MAX {
        let problem = format!("the schema's text has more than {SCHEMA_BYTES_MAX} bytes");
        return Err(SchemaError::limit(problem));
    }
    if text.trim().is_empty() {
        return Err(SchemaError::invalid("the schema is empty"));
    }
    budget.spend(steps_for(text.len()))?;
    if is_descriptor(text) { read_descriptor(text.trim(), budget) } else { read_text(text, budget) }
}

fn read_descriptor(text: &str, budget: &mut WorkBudget) -> Result<FileDeclaration, SchemaError> {
    let neither = || {
        SchemaError::invalid("the schema is neither a .proto file nor a base64 FileDescriptorProto")
    };
    let bytes = BASE64.decode(text).map_err(|_| neither())?;
    let declarations = count_declarations(&bytes, DescriptorPart::File, 0)?;
    if declarations > DECLARATIONS_MAX {
        let problem = format!("the descriptor has more than {DECLARATIONS_MAX} declarations");
        return Err(SchemaError::limit(problem));
    }
    budget.spend(declarations as u64 * STEPS_PER_TOKEN)?;
    let file = FileDeclaration::decode(bytes.as_slice()).map_err(|_| neither())?;
    match file.syntax.as_str() {
        _ if file == FileDeclaration::default() => Err(neither()),
        "" | "proto2" | "proto3" => Ok(file),
        "editions" => Err(SchemaError::invalid(EDITIONS)),
        other => Err(SchemaError::invalid(format!("the syntax '{}' is unknown", excerpt(other)))),
    }
}

/// A message of a descriptor that holds lists of declarations.
#[derive(Clone, Copy)]
enum DescriptorPart {
    File,
    Message,
    EnumOrService,
}

fn count_declarations(
    bytes: &[u8],
    part: DescriptorPart,
    depth: usize,
) -> Result<usize, SchemaError> {
    // The innermost message can still hold the entry of a map.
    if depth > MESSAGE_DEPTH_MAX + 1 {
        return Err(too_deep());
    }
    let mut count = 0;
    for entry in wire::entries(bytes) {
        count += 1 + match (part, entry.number) {
            (DescriptorPart::File, 4) | (DescriptorPart::Message, 3) => {
                count_declarations(entry.bytes, DescriptorPart::Message, depth + 1)?
            }
            (DescriptorPart::File, 5 | 6) | (DescriptorPart::Message, 4) => {
                count_declarations(entry.bytes, DescriptorPart::EnumOrService, depth)?
            }
            _ => 0,
        };
    }
    Ok(count)
}

fn too_deep() -> SchemaError {
    SchemaError::limit(format!("messages are nested more than {MESSAGE_DEPTH_MAX} levels deep"))
}

fn read_text(text: &str, budget: &mut WorkBudget) -> Result<FileDeclaration, SchemaError> {
    let text = scan(text.trim_start_matches('\u{feff}'), budget)?;
    let mut parsed = protox_parse::parse("", &text).map_err(|error| {
        let problem: String = error.to_string().chars().take(NAME_BYTES_MAX).collect();
        let refusal = if problem.contains("recursion limit") {
            too_deep()
        } else if SYNTAX_ERRORS.iter().any(|words| problem.contains(words)) {
            SchemaError::invalid(problem)
        } else {
            SchemaError::invalid(problem).tolerated_elsewhere()
        };
        match error.span() {
            Some(span) => refusal.within(position(&text, span.start)),
            None => refusal,
        }
    })?;
    parsed.source_code_info = None;
    FileDeclaration::decode(parsed.encode_to_vec().as_slice())
        .map_err(|error| SchemaError::invalid(error.to_string()))
}

fn position(text: &str, offset: usize) -> String {
    let before = text.get(..offset).unwrap_or(text);
    let line = before.matches('\n').count() + 1;
    let column = before.chars().rev().take_while(|character| *character != '\n').count() + 1;
    format!("line {line}, column {column}")
}

/// Checks the limits of tokens, and returns `text` with blanks in place of its comments.
fn scan(text: &str, budget: &mut WorkBudget) -> Result<String, SchemaError> {
    let mut scanned = String::with_capacity(text.len());
    let mut tally = TokenTally::default();
    let mut last_tokens = [""; 2];
    let mut rest = text;
    while !rest.is_empty() {
        let at = |error: SchemaError| error.within(position(text, text.len() - rest.len()));
        let length = token_length(rest).map_err(at)?;
        let (token, after) = rest.split_at_checked(length).unwrap_or((rest, ""));
        if token.starts_with("//") || token.starts_with("/*") {
            scanned.extend(token.chars().map(|character| match character {
                '\n' => '\n',
                _ => ' ',
            }));
        } else {
            if !token.trim_ascii().is_empty() {
                // The parser reads the options of extensions only after a range with an end.
                if let ("[", ["extensions" | ",", number]) = (token, last_tokens)
                    && tally.is_in_extension_ranges()
                    && number.starts_with(|first: char| first.is_ascii_digit())
                {
                    scanned.extend([" to ", number]);
                }
                tally.add(token, budget).map_err(at)?;
                last_tokens = [last_tokens[1], token];
            }
            push_token(&mut scanned, token);
        }
        rest = after;
    }
    Ok(scanned)
}

/// The parser recurses for each character beyond ASCII in a string, but not for an escape.
fn push_token(scanned: &mut String, token: &str) {
    for character in token.chars() {
        if character.is_ascii() {
            scanned.push(character);
        } else {
            scanned.push_str(&format!("\\U{:08x}", u32::from(character)));
        }
    }
}

fn is_word_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || character == '_'
}

/// The size of the comment, string, word or single character with which `rest` begins.
fn token_length(rest: &str) -> Result<usize, SchemaError> {
    if let Some(comment) = rest.strip_prefix("/*") {
        let end = comment.find("*/").ok_or_else(|| SchemaError::invalid("a comment has no end"))?;
        return Ok(end + "/**/".len());
    }
    if rest.starts_with("//") {
        return Ok(rest.find('\n').unwrap_or(rest.len()));
    }
    let mut characters = rest.char_indices();
    match characters.next().map_or(' ', |(_, first)| first) {
        quote @ ('"' | '\'') => {
            while let Some((offset, character)) = characters.next() {
                match character {
                    '\\' if characters.next().is_some_and(|(_, escaped)| escaped.is_ascii()) => {}
                    '\\' => return Err(SchemaError::invalid("a string has an invalid escape")),
                    '\n' => break,
                    _ if character == quote => return Ok(offset + 1),
                    _ => {}
                }
            }
            Err(SchemaError::invalid("a string has no end on its line"))
        }
        // The parser has such comments in the values of options. They would hide a quote from us.
        '#' => Err(SchemaError::invalid("a comment must begin with // or /*")),
        first if is_word_character(first) => {
            Ok(rest.find(|character| !is_word_character(character)).unwrap_or(rest.len()))
        }
        first if first.is_ascii() => Ok(1),
        first => Err(SchemaError::invalid(format!("the character {first:?} is not allowed here"))),
    }
}

/// The sizes that the scan has seen so far.
#[derive(Default)]
struct TokenTally {
    tokens: usize,
    /// The size of the current name, with its dots.
    name_bytes: usize,
    after_dot: bool,
    /// The ranges of the current `extensions` statement. The parser copies the options to each.
    extension_ranges: u64,
    /// Within the options of that statement, the braces that are open.
    extension_options: Option<usize>,
}

impl TokenTally {
    fn add(&mut self, token: &str, budget: &mut WorkBudget) -> Result<(), SchemaError> {
        if self.tokens == 0 && token == "edition" {
            return Err(SchemaError::invalid(EDITIONS));
        }
        let copies = self.copies_of(token);
        self.tokens += copies as usize;
        if self.tokens > TOKENS_MAX {
            let problem = format!("the file has more than {TOKENS_MAX} tokens; split it");
            return Err(SchemaError::limit(problem));
        }
        if token.starts_with(['"', '\'']) {
            if token.len() > STRING_BYTES_MAX {
                let problem = format!("a string has more than {STRING_BYTES_MAX} bytes");
                return Err(SchemaError::limit(problem));
            }
        } else {
            let continues_name = self.after_dot || token == ".";
            self.name_bytes = token.len() + if continues_name { self.name_bytes } else { 0 };
            if self.name_bytes > NAME_BYTES_MAX {
                let problem = format!("a name or number has more than {NAME_BYTES_MAX} bytes");
                return Err(SchemaError::limit(problem));
            }
        }
        self.after_dot = token == ".";
        Ok(budget.spend(copies * (STEPS_PER_TOKEN + steps_for(token.len())))?)
    }

    fn is_in_extension_ranges(&self) -> bool {
        self.extension_ranges > 0 && self.extension_options.is_none()
    }

    /// The times that the parser stores `token`.
    fn copies_of(&mut self, token: &str) -> u64 {
        match (token, self.extension_options) {
            ("extensions", None) => self.extension_ranges = 1,
            (",", None) if self.extension_ranges > 0 => self.extension_ranges += 1,
            (";", None) => self.extension_ranges = 0,
            ("[", None) if self.extension_ranges > 0 => self.extension_options = Some(0),
            ("{", Some(braces)) => self.extension_options = Some(braces + 1),
            ("}", Some(braces)) => self.extension_options = Some(braces.saturating_sub(1)),
            ("]", Some(0)) => self.extension_options = None,
            _ => {}
        }
        if self.extension_options.is_some() { self.extension_ranges } else { 1 }
    }
}

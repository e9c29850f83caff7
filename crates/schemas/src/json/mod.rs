//! A JSON tree that keeps the order of keys and the text of numbers.
//!
//! A schema's stored text is its identity, and other registries print it with Jackson. This module
//! prints the same bytes. The parser bounds the depth, so recursion over a parsed tree is safe.

mod number;
mod object;
mod parser;
mod printer;
#[cfg(test)]
mod tests;
mod value;

pub use number::{JsonNumber, java_double_text};
pub use object::JsonObject;
pub use parser::{JsonSyntaxError, parse, parse_with_comments};
pub use printer::{excerpt, write_string};
pub use value::JsonValue;

//! The value of an option as it is written, in Protobuf's text format.

use prost_reflect::prost_types::UninterpretedOption;

use crate::json::excerpt;
use crate::protobuf::kind::float_text;
use crate::protobuf::limits::{OPTION_DEPTH_MAX, steps_for};
use crate::protobuf::print::indented_list;
use crate::protobuf::quoting;
use crate::{BudgetExceeded, SchemaError, WorkBudget};

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum OptionLiteral {
    /// A number or an identifier, with its sign.
    Word(String),
    Text(Vec<u8>),
    List(Vec<OptionLiteral>),
    Message(Vec<OptionMember>),
}

/// A field of a message. The name of an extension has its brackets.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct OptionMember {
    pub name: String,
    pub value: OptionLiteral,
}

pub(super) fn too_deep() -> SchemaError {
    SchemaError::limit(format!("an option is nested more than {OPTION_DEPTH_MAX} levels deep"))
}

impl OptionLiteral {
    /// The value of `option`.
    pub fn of(option: &UninterpretedOption, budget: &mut WorkBudget) -> Result<Self, SchemaError> {
        if option.name.len() > OPTION_DEPTH_MAX {
            return Err(too_deep());
        }
        if let Some(text) = &option.aggregate_value {
            budget.spend(text.len() as u64)?;
            let members = LiteralReader { rest: text }.read_members("", 0)?;
            return Ok(Self::Message(members));
        }
        if let Some(bytes) = &option.string_value {
            return Ok(Self::Text(bytes.clone()));
        }
        let word = (option.identifier_value.clone())
            .or_else(|| option.positive_int_value.map(|value| value.to_string()))
            .or_else(|| option.negative_int_value.map(|value| value.to_string()))
            .or_else(|| option.double_value.map(float_text));
        word.map(Self::Word).ok_or_else(|| SchemaError::invalid("an option has no value"))
    }

    /// The text, with a line for each member or item.
    pub fn text(&self, budget: &mut WorkBudget) -> Result<String, BudgetExceeded> {
        let text = match self {
            Self::Word(word) => word.clone(),
            Self::Text(bytes) => quoting::quote(bytes),
            Self::List(items) => {
                let lines = items.iter().map(|item| item.text(budget));
                indented_list('[', &lines.collect::<Result<Vec<_>, _>>()?, ']')
            }
            Self::Message(members) => {
                let line = |member: &OptionMember| {
                    Ok(format!("{}: {}", member.name, member.value.text(budget)?))
                };
                indented_list('{', &members.iter().map(line).collect::<Result<Vec<_>, _>>()?, '}')
            }
        };
        budget.spend(steps_for(text.len()))?;
        Ok(text)
    }
}

/// Reads the text between an option's braces. The parser has put a space between its tokens.
struct LiteralReader<'a> {
    rest: &'a str,
}

impl<'a> LiteralReader<'a> {
    /// The next token; it is empty at the end.
    fn peek(&self) -> &'a str {
        let rest = self.rest.trim_start();
        if !rest.starts_with('"') {
            return rest.split(' ').next().unwrap_or(rest);
        }
        let mut is_escaped = true;
        let end = rest.find(|character| {
            let is_end = character == '"' && !is_escaped;
            is_escaped = character == '\\' && !is_escaped;
            is_end
        });
        end.and_then(|end| rest.get(..=end)).unwrap_or(rest)
    }

    fn take(&mut self) -> &'a str {
        let token = self.peek();
        self.rest = self.rest.trim_start().get(token.len()..).unwrap_or_default();
        token
    }

    fn take_if(&mut self, token: &str) -> bool {
        self.peek() == token && self.take() == token
    }

    fn read_members(&mut self, end: &str, depth: usize) -> Result<Vec<OptionMember>, SchemaError> {
        let mut members = Vec::new();
        while !self.take_if(end) {
            let name = if self.take_if("[") { self.read_extension_name()? } else { self.word()? };
            self.take_if(":");
            members.push(OptionMember { name, value: self.read_value(depth + 1)? });
            if !self.take_if(",") {
                self.take_if(";");
            }
        }
        Ok(members)
    }

    fn read_extension_name(&mut self) -> Result<String, SchemaError> {
        let mut name = format!("[{}", self.word()?);
        while !self.take_if("]") {
            match self.take() {
                separator @ ("." | "/") => name = name + separator + &self.word()?,
                other => return Err(unexpected(other)),
            }
        }
        Ok(name + "]")
    }

    fn read_value(&mut self, depth: usize) -> Result<OptionLiteral, SchemaError> {
        // A message in a list counts twice.
        if depth > 2 * OPTION_DEPTH_MAX {
            return Err(too_deep());
        }
        if self.take_if("{") {
            return self.read_members("}", depth).map(OptionLiteral::Message);
        }
        if self.take_if("<") {
            return self.read_members(">", depth).map(OptionLiteral::Message);
        }
        if self.take_if("[") {
            let mut items = Vec::new();
            while !self.take_if("]") {
                items.push(self.read_value(depth + 1)?);
                self.take_if(",");
            }
            return Ok(OptionLiteral::List(items));
        }
        if self.peek().starts_with('"') {
            return self.read_strings().map(OptionLiteral::Text);
        }
        let sign = if self.take_if("-") { "-" } else { "" };
        Ok(OptionLiteral::Word(format!("{sign}{}", self.word()?)))
    }

    /// Adjacent strings are one value.
    fn read_strings(&mut self) -> Result<Vec<u8>, SchemaError> {
        let mut bytes = Vec::new();
        while self.peek().starts_with('"') {
            let token = self.take();
            let content = token.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
            bytes.extend(content.and_then(quoting::unescape).ok_or_else(|| unexpected(token))?);
        }
        Ok(bytes)
    }

    fn word(&mut self) -> Result<String, SchemaError> {
        let token = self.take();
        if token.starts_with(|first: char| first.is_ascii_alphanumeric() || first == '_') {
            Ok(token.to_owned())
        } else {
            Err(unexpected(token))
        }
    }
}

fn unexpected(token: &str) -> SchemaError {
    SchemaError::invalid(match token {
        "" => "the value of an option ends too early".to_owned(),
        _ => format!("the value of an option has an unexpected '{}'", excerpt(token)),
    })
}

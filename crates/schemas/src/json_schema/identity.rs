//! Equality of JSON values, which ignores the order of keys and the spelling of numbers.

use std::hash::{DefaultHasher, Hasher};

use super::decimal::ExactDecimal;
use super::limits::text_steps;
use crate::json::{self, JsonValue};
use crate::{BudgetExceeded, WorkBudget};

/// A JSON text that exactly the equal values share.
pub fn identity_of(value: &JsonValue, budget: &mut WorkBudget) -> Result<String, BudgetExceeded> {
    let mut text = String::new();
    write_identity(value, &mut text, budget)?;
    Ok(text)
}

/// A hash of an identity. It is valid only within the process.
pub fn fingerprint_of(identity: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(identity.as_bytes());
    hasher.finish()
}

fn write_identity(
    value: &JsonValue,
    text: &mut String,
    budget: &mut WorkBudget,
) -> Result<(), BudgetExceeded> {
    budget.spend(1)?;
    match value {
        JsonValue::Null | JsonValue::Bool(_) => value.write_to(text),
        JsonValue::Number(number) => {
            budget.spend(text_steps(number.text()))?;
            text.push_str(&ExactDecimal::new(number).to_string());
        }
        JsonValue::String(string) => {
            budget.spend(text_steps(string))?;
            json::write_string(text, string);
        }
        JsonValue::Array(items) => {
            text.push('[');
            for (index, item) in items.iter().enumerate() {
                text.push_str(if index == 0 { "" } else { "," });
                write_identity(item, text, budget)?;
            }
            text.push(']');
        }
        JsonValue::Object(object) => {
            let mut members: Vec<_> = object.iter().collect();
            members.sort_unstable_by_key(|(key, _)| *key);
            text.push('{');
            for (index, (key, member)) in members.into_iter().enumerate() {
                budget.spend(text_steps(key))?;
                text.push_str(if index == 0 { "" } else { "," });
                json::write_string(text, key);
                text.push(':');
                write_identity(member, text, budget)?;
            }
            text.push('}');
        }
    }
    Ok(())
}

//! Names and their scopes.

use super::kind::SCALARS;
use super::limits::{NAME_BYTES_MAX, steps_for};
use super::types::{ProtoSymbol, ProtoTypes};
use crate::json::excerpt;
use crate::{BudgetExceeded, SchemaError, WorkBudget};

/// The words with which the name of a field's or a method's type cannot begin, beside the scalars.
const KEYWORDS: [&str; 13] = [
    "enum",
    "extend",
    "extensions",
    "group",
    "map",
    "message",
    "oneof",
    "option",
    "optional",
    "repeated",
    "required",
    "reserved",
    "stream",
];

/// A symbol with its full name.
pub(super) struct ResolvedSymbol {
    pub full_name: String,
    pub symbol: ProtoSymbol,
}

pub(super) fn join(scope: &str, name: &str) -> String {
    if scope.is_empty() { name.to_owned() } else { format!("{scope}.{name}") }
}

pub(super) fn is_identifier(name: &str) -> bool {
    name.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_')
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

/// The full name of a new declaration. Fails if `name` is no identifier, or the result is too long.
pub(super) fn declared_name(
    scope: &str,
    name: &str,
    budget: &mut WorkBudget,
) -> Result<String, SchemaError> {
    if !is_identifier(name) {
        return Err(SchemaError::invalid(format!("'{}' is not a valid name", excerpt(name))));
    }
    let full_name = join(scope, name);
    if full_name.len() > NAME_BYTES_MAX {
        let name = excerpt(name);
        let problem = format!("the full name of '{name}' has more than {NAME_BYTES_MAX} bytes");
        return Err(SchemaError::limit(problem));
    }
    budget.spend(4 * steps_for(full_name.len()))?;
    Ok(full_name)
}

/// The default JSON name of a field: `order_id` gives `orderId`.
pub(super) fn camel_case(name: &str) -> String {
    let mut words = name.split('_');
    let first = words.next().unwrap_or_default().to_owned();
    words.fold(first, |text, word| text + &capitalized(word))
}

/// The name of the message that a `map` field declares.
pub(super) fn map_entry_name(field_name: &str) -> String {
    capitalized(&camel_case(field_name)) + "Entry"
}

fn capitalized(word: &str) -> String {
    let mut characters = word.chars();
    let first = characters.next().map(|first| first.to_ascii_uppercase());
    first.into_iter().chain(characters).collect()
}

/// `scope` and the scopes around it, up to the empty one.
pub(super) fn enclosing_scopes(scope: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(scope), |scope| {
        (!scope.is_empty()).then(|| scope.rsplit_once('.').map_or("", |(outer, _)| outer))
    })
}

impl ProtoTypes {
    /// Finds `name` from within `scope`: the innermost symbol that is `wanted`.
    pub fn resolve(
        &self,
        scope: &str,
        name: &str,
        wanted: fn(ProtoSymbol) -> bool,
        budget: &mut WorkBudget,
    ) -> Result<Option<ResolvedSymbol>, BudgetExceeded> {
        let scope = if name.starts_with('.') { "" } else { scope };
        for scope in enclosing_scopes(scope) {
            budget.spend(2 * steps_for(scope.len() + name.len()))?;
            let full_name = join(scope, name.strip_prefix('.').unwrap_or(name));
            if let Some(&symbol) = self.symbols.get(&full_name).filter(|symbol| wanted(**symbol)) {
                return Ok(Some(ResolvedSymbol { full_name, symbol }));
            }
        }
        Ok(None)
    }

    /// The name that a person writes for `full_name` within `scope`, and that `protoc` resolves.
    ///
    /// It is the shortest one within the file's package, and the full one elsewhere. It has a
    /// leading dot only if another symbol hides it.
    pub fn written_name(
        &self,
        scope: &str,
        full_name: &str,
        budget: &mut WorkBudget,
    ) -> Result<String, BudgetExceeded> {
        let full_name = full_name.trim_start_matches('.');
        for outer in enclosing_scopes(scope) {
            budget.spend(steps_for(full_name.len()))?;
            let name = match full_name.strip_prefix(outer) {
                _ if outer.is_empty() => full_name,
                Some(rest) if outer.len() >= self.package.len() && rest.starts_with('.') => {
                    rest.trim_start_matches('.')
                }
                _ => continue,
            };
            let first = name.split('.').next().unwrap_or(name);
            if KEYWORDS.contains(&first) || SCALARS.iter().any(|scalar| scalar.keyword == first) {
                continue;
            }
            let Some(found) = self.resolve(scope, first, |_| true, budget)? else { continue };
            let is_partial_package = found.symbol == ProtoSymbol::Package && !outer.is_empty();
            if found.full_name == join(outer, first) && !is_partial_package {
                return Ok(name.to_owned());
            }
        }
        Ok(format!(".{full_name}"))
    }
}

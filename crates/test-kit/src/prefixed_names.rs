//! A resolver that puts a prefix before every name of every user but one.

use ottla_control_api::names::{NameResolver, NameScope, NameScopes};
use ottla_model::{GroupId, Principal, TopicName};

/// The prefix. No other text of a response has it.
pub const PREFIX: &str = "zq7-";

/// The name of the user with the root scope.
pub const ROOT_USER: &str = "root";

#[derive(Debug)]
struct PrefixedNames;

impl NameResolver for PrefixedNames {
    fn scope_of_user(&self, user: &Principal) -> NameScope {
        if user.name() == ROOT_USER { NameScope::ROOT } else { scope() }
    }

    fn scope_of_group(&self, group: &GroupId) -> NameScope {
        if group.as_str().starts_with(PREFIX) { scope() } else { NameScope::ROOT }
    }
}

fn scope() -> NameScope {
    NameScope::new(&TopicName::new(PREFIX).expect("the prefix has legal characters"))
}

/// The resolver.
pub fn scopes() -> NameScopes {
    NameScopes::new(PrefixedNames)
}

//! The authenticated identity of a client.

use std::fmt;
use std::sync::Arc;

use crate::NamespaceName;

const USER: &str = "User:";
/// The type of an operator of the cluster while it acts within a namespace. No login has it.
const VISITOR: &str = "Operator:";

/// An identity in Kafka's notation, `Type:name`. The name is a client's text. Cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Principal(Arc<str>);

impl Principal {
    /// The user with this name.
    pub fn user(name: &str) -> Self {
        Self(format!("{USER}{name}").into())
    }

    /// The members of a group that the issuer of tokens manages.
    pub fn group(name: &str) -> Self {
        Self(format!("Group:{name}").into())
    }

    /// The principal of a client that has not authenticated.
    pub fn anonymous() -> Self {
        Self::user("ANONYMOUS")
    }

    /// The principal in Kafka's notation; `None` without a colon.
    pub fn parse(text: &str) -> Option<Self> {
        text.contains(':').then(|| Self(text.into()))
    }

    /// Its type: `User` for every client.
    pub fn kind(&self) -> &str {
        self.0.split_once(':').map_or("", |(kind, _)| kind)
    }

    /// Its name, without the type.
    pub fn name(&self) -> &str {
        self.0.split_once(':').map_or("", |(_, name)| name)
    }

    /// Kafka's notation.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether it is [`Self::anonymous`], in any namespace.
    pub fn is_anonymous(&self) -> bool {
        let name = self.0.strip_prefix(USER).unwrap_or_default();
        &name[NamespaceName::prefix_in(name).len()..] == "ANONYMOUS"
    }

    /// The principal that has this type and name in a namespace.
    #[must_use]
    pub fn within(&self, namespace: &NamespaceName) -> Self {
        if namespace.is_default() {
            return self.clone();
        }
        Self(format!("{}:{}{}", self.kind(), namespace.prefix(), self.name()).into())
    }

    /// The principal as the clients of its namespace see it.
    #[must_use]
    pub fn local(&self) -> Self {
        match NamespaceName::split(self.name()).1 {
            name if name.len() == self.name().len() => self.clone(),
            name => Self(format!("{}:{name}", self.kind()).into()),
        }
    }

    /// Whether its namespace is `default`.
    pub fn is_in_default(&self) -> bool {
        NamespaceName::prefix_in(self.name()).is_empty()
    }

    /// The principal of this operator while it acts within a namespace. It has all rights there, and none elsewhere.
    #[must_use]
    pub fn visiting(&self, namespace: &NamespaceName) -> Self {
        Self(format!("{VISITOR}{}{}", namespace.prefix(), self.name()).into())
    }

    /// Whether it is the result of [`Self::visiting`].
    pub fn is_visitor(&self) -> bool {
        self.0.starts_with(VISITOR) && !self.is_in_default()
    }

    /// The operator behind a visitor; any other principal itself.
    #[must_use]
    pub fn at_home(&self) -> Self {
        if self.is_visitor() { Self::user(self.local().name()) } else { self.clone() }
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

/// The identity of a stored credential at one node. A snapshot may skip changes, and its serials still show them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CredentialSerials {
    /// The same from its creation to its deletion.
    pub created: u64,
    /// Another one after each new password.
    pub changed: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_type_ends_at_the_first_colon() {
        let principal = Principal::parse("User:urn:a").unwrap();
        assert_eq!((principal.kind(), principal.name()), ("User", "urn:a"));
        assert_eq!(principal, Principal::user("urn:a"));
        assert_eq!(Principal::parse("alice"), None);
        assert!(Principal::anonymous().is_anonymous() && !principal.is_anonymous());
    }
}

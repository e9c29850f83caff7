//! Namespaces: virtual clusters, each with a prefix before all its stored names.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

use crate::{ClusterId, Principal};

const NAME_BYTES_MAX: usize = 40;
const DEFAULT: &str = "default";
/// Begins a prefix. Groups, transactional ids and users can have any name, so this takes only names that are Ottla's own.
const OPENING: &str = "~ottla~";
/// Stands before a reserved name of `default` in its stored form, so that the name reaches no namespace.
const ESCAPE: &str = "~ottla~default~";
/// Ends a prefix. No topic name that a client types has it.
const MARK: char = '~';
/// The bits that the cluster id of a namespace shares with the real one. Commands recognise their cluster by them.
const REALM_BITS: u128 = !(u128::MAX >> 36);
/// The bits of that id which follow from the name.
const NAME_BITS: u128 = u32::MAX as u128;

/// The name of a namespace: 1 to 40 of `a-z 0-9 -`, beginning with a letter. Cheap to clone.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct NamespaceName {
    /// `None` for `default`.
    prefix: Option<Arc<str>>,
}

/// A text is not the name of a namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the name of a namespace has 1 to 40 of a-z, 0-9 and '-', and begins with a letter")]
pub struct InvalidNamespaceName;

impl NamespaceName {
    /// Checks a name.
    ///
    /// # Errors
    /// When it breaks the rule of the type.
    pub fn new(name: &str) -> Result<Self, InvalidNamespaceName> {
        if !is_legal(name) {
            return Err(InvalidNamespaceName);
        }
        Ok(Self { prefix: (name != DEFAULT).then(|| format!("{OPENING}{name}{MARK}").into()) })
    }

    /// The namespace of everything that belongs to no other one.
    pub const fn default_namespace() -> Self {
        Self { prefix: None }
    }

    /// Whether it is `default`.
    pub fn is_default(&self) -> bool {
        self.prefix.is_none()
    }

    /// The name's text.
    pub fn as_str(&self) -> &str {
        self.prefix.as_deref().map_or(DEFAULT, |prefix| &prefix[OPENING.len()..prefix.len() - 1])
    }

    /// The beginning of its stored names, such as `~ottla~red~`; empty for `default`.
    pub fn prefix(&self) -> &str {
        self.prefix.as_deref().unwrap_or_default()
    }

    /// The prefix of the namespace that has a stored name; empty for `default`.
    pub fn prefix_in(stored: &str) -> &str {
        match marked_name(stored) {
            None | Some(DEFAULT) => "",
            Some(name) => &stored[..OPENING.len() + name.len() + 1],
        }
    }

    /// Whether a name begins like the stored names of a namespace. `default` stores it [escaped](Self::escaped).
    pub fn is_reserved(name: &str) -> bool {
        marked_name(name).is_some()
    }

    /// The stored form of a name of `default`. Only a reserved name changes.
    pub fn escaped(name: &str) -> Cow<'_, str> {
        if Self::is_reserved(name) { format!("{ESCAPE}{name}").into() } else { name.into() }
    }

    /// The reserved name of `default` that has this stored form; `None` for any other stored name.
    pub fn unescaped(stored: &str) -> Option<&str> {
        stored.strip_prefix(ESCAPE).filter(|name| Self::is_reserved(name))
    }

    /// The namespace of a stored name, and the name as the clients of that namespace see it.
    pub fn split(stored: &str) -> (Self, &str) {
        let prefix = Self::prefix_in(stored);
        let name = Self::unescaped(stored).unwrap_or(&stored[prefix.len()..]);
        (Self { prefix: (!prefix.is_empty()).then(|| prefix.into()) }, name)
    }

    /// The namespace of a stored name.
    pub fn of_stored(stored: &str) -> Self {
        Self::split(stored).0
    }

    /// The namespace of a principal.
    pub fn of_principal(principal: &Principal) -> Self {
        Self::of_stored(principal.name())
    }

    /// The cluster id that its clients see. `id` tells it from an earlier namespace of this name.
    pub fn cluster_id(&self, real: ClusterId, id: u128) -> ClusterId {
        if self.is_default() {
            return real;
        }
        ClusterId((real.0 & REALM_BITS) | (id & !REALM_BITS & !NAME_BITS) | self.name_bits())
    }

    /// Whether a cluster id can be that of this namespace. Any one can be that of `default`.
    pub fn owns_cluster_id(&self, shown: ClusterId) -> bool {
        self.is_default() || shown.0 & NAME_BITS == self.name_bits()
    }

    /// FNV-1a. Cluster ids depend on it, so it never changes.
    fn name_bits(&self) -> u128 {
        let mix = |hash: u32, byte: u8| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
        self.as_str().bytes().fold(0x811c_9dc5, mix).into()
    }
}

fn is_legal(name: &str) -> bool {
    name.len() <= NAME_BYTES_MAX
        && name.starts_with(|first: char| first.is_ascii_lowercase())
        && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
}

/// The name in the prefix at the beginning of a text.
fn marked_name(text: &str) -> Option<&str> {
    let (name, _) = text.strip_prefix(OPENING)?.split_once(MARK)?;
    is_legal(name).then_some(name)
}

/// `default` first, and the others by name.
impl Ord for NamespaceName {
    fn cmp(&self, other: &Self) -> Ordering {
        let by_kind = other.is_default().cmp(&self.is_default());
        by_kind.then_with(|| self.as_str().cmp(other.as_str()))
    }
}

impl PartialOrd for NamespaceName {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for NamespaceName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl fmt::Debug for NamespaceName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::TopicName;

    fn red() -> NamespaceName {
        NamespaceName::new("red").unwrap()
    }

    #[test]
    fn names_are_checked() {
        for legal in ["a", "team-7", &"x".repeat(40), "default"] {
            assert_eq!(NamespaceName::new(legal).unwrap().as_str(), legal);
        }
        for illegal in ["", "7a", "-a", "Red", "a~b", "a.b", "é", &"x".repeat(41)] {
            assert_eq!(NamespaceName::new(illegal), Err(InvalidNamespaceName), "{illegal}");
        }
    }

    #[test]
    fn only_the_first_prefix_of_a_stored_name_counts() {
        assert_eq!(NamespaceName::split("~ottla~red~~ottla~blue~a"), (red(), "~ottla~blue~a"));
        for plain in [
            "a",
            "~",
            "~~",
            "~red~a",
            "~ottla~red",
            "~ottla~Red~a",
            "a~ottla~red~b",
            "~ottla~default~a",
        ] {
            assert_eq!(NamespaceName::split(plain), (NamespaceName::default(), plain));
        }
    }

    #[test]
    fn a_topic_of_a_namespace_has_the_whole_length_and_cannot_be_typed() {
        assert!(TopicName::stored(&format!("~ottla~red~{}", "x".repeat(249))).is_ok());
        for illegal in
            ["~ottla~red~", "~ottla~red~..", "~ottla~red~~ottla~blue~a", "~ottla~default~a"]
        {
            assert!(TopicName::stored(illegal).is_err(), "{illegal}");
        }
        assert!(TopicName::new("~ottla~red~a").is_err());
    }

    #[test]
    fn a_principal_tells_its_namespace() {
        let alice = Principal::user("alice").within(&red());
        assert_eq!(alice.as_str(), "User:~ottla~red~alice");
        assert_eq!(NamespaceName::of_principal(&alice), red());
        assert_eq!(alice.local(), Principal::user("alice"));
        assert!(Principal::anonymous().within(&red()).is_anonymous());
        assert!(Principal::user("root").visiting(&red()).is_visitor() && !alice.is_visitor());
    }

    #[test]
    fn a_cluster_id_tells_the_name_and_differs_for_a_namesake() {
        let real = ClusterId(u128::MAX / 3);
        let shown = red().cluster_id(real, 1 << 64);
        assert!(red().owns_cluster_id(shown) && !red().owns_cluster_id(real));
        assert_ne!(shown, red().cluster_id(real, 2 << 64));
        assert_eq!(NamespaceName::default().cluster_id(real, 7), real);
    }
}

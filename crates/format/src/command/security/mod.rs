//! The tables that every node follows: SCRAM credentials, ACLs, quotas, delegation tokens, revocations, the configs
//! of groups, namespaces and aliases. Their entries, keys and changes.
//!
//! An entry has the same bytes in a command, in a record of the state and in a watch.
//!
//! ```text
//! change      1 Put entry           2 Remove key           3 RenewToken id text · expires zigzag
//!             4 ConfigureGroup group text · list of (name text · option of value text) · expected values alike · owners
//!             5 ChangeNamespace name text · id u128 · step
//! entry       1 user text · mechanism u8 · credential      2 acl      3 entity · kind u8 · value f64 as u64
//!             4 token      5 principal text · time zigzag      6 group text · list of (name text · value text) · owners
//!             7 name text · id u128 · is deleting u8 · list of (limit text · value text)
//!             8 alias text · its id u128 · topic id u128      9 (escaped names)
//! key         1 user text · mechanism u8                   2 acl      3 entity · kind u8
//!             4 id text    5 principal text                    6 group text
//!             7 namespace text                                 8 alias text      9 (escaped names)
//! step        1 list of (limit text · option of value text)    2 close      3 empty      4 forget
//! credential  iterations varint · salt bytes · stored key bytes · server key bytes
//! acl         resource type u8 · pattern type u8 · name text · principal text · host text
//!             · operation u8 · permission u8
//! entity      1 user      2 client id      3 user · client id      4 address        each an option of text
//! token       id text · owner text · requester text · list of (renewer text)
//!             · issued zigzag · expires zigzag · latest expiry zigzag
//! owners      option of editor text · option of (principal text · list of (group text) · host text
//!             · is a stored user u8 · option of revocation zigzag)
//! ```
//!
//! Version 2 of the command and of the record has entries or keys from 5 on, and version 3 has number 9. They are the same otherwise.
//! Mechanisms and the parts of an ACL have the numbers of Kafka's protocol.

mod as_configs;
mod group_configs;
mod namespaces;
mod table;
#[cfg(test)]
mod tests;
mod values;

use std::sync::Arc;

use ottla_model::{
    AclBinding, GroupId, NamespaceName, Principal, ScramMechanism, TimestampMs, TopicName,
};

pub use as_configs::{ShownConfigs, security_in_configs};
pub use group_configs::{GroupConfigEdit, GroupConfigEntry, WorkOwner, configured_group};
pub use namespaces::{AliasEntry, NamespaceChange, NamespaceEntry, NamespaceStep};
pub use table::{SecurityRefusal, SecurityTable};
#[cfg(test)]
pub(crate) use tests::{
    sample_changes, sample_entries, sample_owned_changes, sample_owned_entries,
};
pub use values::{DelegationToken, QuotaEntity, QuotaKind, QuotaName, ScramCredential};

use super::field::{CommandField, ListedField};
use super::texts::{TextCheck, TextTooLong, check_text};
use crate::codec::{ByteReader, Result};
use crate::limits::{
    ACL_TEXT_BYTES_MAX, ENTITY_TEXT_BYTES_MAX, SALT_BYTES_MAX, SCRAM_KEY_BYTES_MAX, TOKEN_BYTES_MAX,
};
use crate::stored_value::{StoredValue, check_lowest};
use crate::wire_value::{WireValue, wire_enum};

/// One entry of a [`SecurityTable`].
#[derive(Clone, Debug)]
pub enum SecurityEntry {
    /// The credential of a user for one mechanism.
    Credential {
        /// The user's name.
        user: Arc<str>,
        /// The mechanism.
        mechanism: ScramMechanism,
        /// The keys that check a password.
        credential: Arc<ScramCredential>,
    },
    /// An ACL.
    Acl(AclBinding),
    /// One quota of some clients.
    Quota {
        /// The clients.
        entity: QuotaEntity,
        /// The quota.
        kind: QuotaKind,
        /// Its value, which the caller has checked.
        value: f64,
    },
    /// A delegation token.
    Token(Arc<DelegationToken>),
    /// The end of all logins that a user had at some time.
    Revocation {
        /// The user.
        principal: Principal,
        /// By the wall clock. Each revocation of a user has another one.
        at: TimestampMs,
    },
    /// The configs of a group.
    GroupConfigs(Arc<GroupConfigEntry>),
    /// A namespace.
    Namespace(Arc<NamespaceEntry>),
    /// An alias of a topic.
    Alias(Arc<AliasEntry>),
    /// The cluster had reserved names before it had namespaces, so `default` may use such names.
    EscapedNames,
}

wire_enum!(SecurityEntry, "security entry", {
    1 Credential { user, mechanism, credential },
    2 Acl(acl),
    3 Quota { entity, kind, value },
    4 Token(token),
    5 Revocation { principal, at },
    6 GroupConfigs(entry),
    7 Namespace(entry),
    8 Alias(entry),
    9 EscapedNames,
});

/// The identity of a [`SecurityEntry`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SecurityKey {
    /// Of a credential.
    Credential {
        /// The user's name.
        user: Arc<str>,
        /// The mechanism.
        mechanism: ScramMechanism,
    },
    /// Of an ACL: its whole value.
    Acl(AclBinding),
    /// Of a quota.
    Quota {
        /// The clients.
        entity: QuotaEntity,
        /// The quota.
        kind: QuotaKind,
    },
    /// Of a delegation token: its id.
    Token(Arc<str>),
    /// Of a revocation: its user.
    Revocation(Principal),
    /// Of the configs of a group.
    GroupConfigs(GroupId),
    /// Of a namespace.
    Namespace(NamespaceName),
    /// Of an alias.
    Alias(TopicName),
    /// Of the one entry about escaped names.
    EscapedNames,
}

wire_enum!(SecurityKey, "security key", {
    1 Credential { user, mechanism },
    2 Acl(acl),
    3 Quota { entity, kind },
    4 Token(id),
    5 Revocation(principal),
    6 GroupConfigs(group),
    7 Namespace(name),
    8 Alias(name),
    9 EscapedNames,
});

/// A change of one entry. Its repetition changes nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SecurityChange {
    /// Adds an entry, or replaces the one with its key. A token that exists stays as it is: it may be renewed.
    /// Neither a namespace nor an alias is ever replaced.
    Put(SecurityEntry),
    /// Removes an entry, if it exists.
    Remove(SecurityKey),
    /// Moves the expiry of a token that exists, in either direction, at most to its latest expiry.
    RenewToken {
        /// The token's id.
        id: Arc<str>,
        /// By the wall clock.
        expires: TimestampMs,
    },
    /// Sets and removes configs of a group.
    ConfigureGroup(Arc<GroupConfigEdit>),
    /// Changes or deletes a namespace.
    ChangeNamespace(Arc<NamespaceChange>),
}

wire_enum!(SecurityChange, "security change", {
    1 Put(entry),
    2 Remove(key),
    3 RenewToken { id, expires },
    4 ConfigureGroup(edit),
    5 ChangeNamespace(change),
});

impl SecurityEntry {
    /// Its identity.
    pub fn key(&self) -> SecurityKey {
        match self.clone() {
            Self::Credential { user, mechanism, .. } => SecurityKey::Credential { user, mechanism },
            Self::Acl(acl) => SecurityKey::Acl(acl),
            Self::Quota { entity, kind, .. } => SecurityKey::Quota { entity, kind },
            Self::Token(token) => SecurityKey::Token(Arc::clone(&token.id)),
            Self::Revocation { principal, .. } => SecurityKey::Revocation(principal),
            Self::GroupConfigs(entry) => SecurityKey::GroupConfigs(entry.group.clone()),
            Self::Namespace(entry) => SecurityKey::Namespace(entry.name.clone()),
            Self::Alias(entry) => SecurityKey::Alias(entry.name.clone()),
            Self::EscapedNames => SecurityKey::EscapedNames,
        }
    }

    /// Its table.
    pub fn table(&self) -> SecurityTable {
        match self {
            Self::Credential { .. } => SecurityTable::Credentials,
            Self::Acl(_) => SecurityTable::Acls,
            Self::Quota { .. } => SecurityTable::Quotas,
            Self::Token(_) => SecurityTable::Tokens,
            Self::Revocation { .. } => SecurityTable::Revocations,
            Self::GroupConfigs(_) => SecurityTable::GroupConfigs,
            Self::Namespace(_) | Self::EscapedNames => SecurityTable::Namespaces,
            Self::Alias(_) => SecurityTable::Aliases,
        }
    }

    /// The prefix of the namespace that it belongs to; empty for `default`, which has the entries of all namespaces.
    pub fn namespace_prefix(&self) -> &str {
        NamespaceName::prefix_in(match self {
            Self::Credential { user, .. } => user,
            Self::Acl(acl) => &acl.resource.name,
            Self::Quota { entity, .. } => entity.scoped_name(),
            Self::Token(token) => token.owner.name(),
            Self::Revocation { principal, .. } => principal.name(),
            Self::GroupConfigs(entry) => entry.group.as_str(),
            Self::Namespace(_) | Self::EscapedNames => "",
            Self::Alias(entry) => entry.name.as_str(),
        })
    }

    /// The namespace that it belongs to.
    pub fn namespace(&self) -> NamespaceName {
        NamespaceName::of_stored(self.namespace_prefix())
    }

    /// The user against whose share of the table it counts. Only entries that any user can make have one.
    pub fn holder(&self) -> Option<&Principal> {
        match self {
            Self::Token(token) => Some(&token.owner),
            Self::GroupConfigs(entry) => entry.editor.as_ref(),
            _ => None,
        }
    }

    /// The bytes of its texts, salt and keys.
    pub fn text_bytes(&self) -> usize {
        match self {
            Self::Credential { user, credential, .. } => {
                let ScramCredential { salt, stored_key, server_key, .. } = &**credential;
                user.len() + salt.len() + stored_key.len() + server_key.len()
            }
            Self::Acl(_) | Self::Quota { .. } | Self::Revocation { .. } => self.key().text_bytes(),
            Self::GroupConfigs(entry) => entry.text_bytes(),
            Self::Namespace(entry) => entry.text_bytes(),
            Self::Alias(entry) => entry.name.as_str().len(),
            Self::EscapedNames => 0,
            Self::Token(token) => {
                let principals =
                    [&token.owner, &token.requester].into_iter().chain(&token.renewers);
                token.id.len() + principals.map(|one| one.as_str().len()).sum::<usize>()
            }
        }
    }

    fn check(&self) -> TextCheck {
        self.key().check()?;
        match self {
            Self::Credential { credential, .. } => {
                check_text("the salt", credential.salt.len(), SALT_BYTES_MAX)?;
                let longer = credential.stored_key.len().max(credential.server_key.len());
                check_text("the key of a credential", longer, SCRAM_KEY_BYTES_MAX)
            }
            Self::Token(_) => check_text(
                "the delegation token with its principals",
                self.text_bytes(),
                TOKEN_BYTES_MAX,
            ),
            Self::GroupConfigs(entry) => entry.check(),
            Self::Namespace(entry) => namespaces::check_namespace_bytes(entry.text_bytes()),
            Self::Acl(_)
            | Self::Alias(_)
            | Self::Quota { .. }
            | Self::Revocation { .. }
            | Self::EscapedNames => Ok(()),
        }
    }
}

/// Equal entries have equal bytes: values of quotas are compared by their bits.
impl PartialEq for SecurityEntry {
    fn eq(&self, other: &Self) -> bool {
        let has_same_value = match (self, other) {
            (Self::Credential { credential: a, .. }, Self::Credential { credential: b, .. }) => {
                a == b
            }
            (Self::Acl(_), Self::Acl(_)) | (Self::EscapedNames, Self::EscapedNames) => true,
            (Self::Quota { value: a, .. }, Self::Quota { value: b, .. }) => {
                a.to_bits() == b.to_bits()
            }
            (Self::Token(a), Self::Token(b)) => a == b,
            (Self::Revocation { at: a, .. }, Self::Revocation { at: b, .. }) => a == b,
            (Self::GroupConfigs(a), Self::GroupConfigs(b)) => a == b,
            (Self::Namespace(a), Self::Namespace(b)) => a == b,
            (Self::Alias(a), Self::Alias(b)) => a == b,
            _ => false,
        };
        has_same_value && self.key() == other.key()
    }
}

impl Eq for SecurityEntry {}

impl StoredValue for SecurityEntry {
    fn version(&self) -> u8 {
        self.key().version()
    }

    fn put_body(&self, _version: u8, out: &mut Vec<u8>) {
        self.put(out);
    }

    fn read_body(version: u8, r: &mut ByteReader<'_>) -> Result<Self> {
        let entry = Self::read(r, "security entry")?;
        check_lowest(version, entry.version())?;
        Ok(entry)
    }
}

impl SecurityKey {
    /// The lowest version of commands and records that can have it.
    fn version(&self) -> u8 {
        match self {
            Self::Credential { .. } | Self::Acl(_) | Self::Quota { .. } | Self::Token(_) => 1,
            Self::Revocation(_) | Self::GroupConfigs(_) | Self::Namespace(_) | Self::Alias(_) => 2,
            Self::EscapedNames => 3,
        }
    }

    fn text_bytes(&self) -> usize {
        match self {
            Self::Credential { user: text, .. } | Self::Token(text) => text.len(),
            Self::Acl(acl) => {
                acl.resource.name.len() + acl.principal.as_str().len() + acl.host.len()
            }
            Self::Quota { entity, .. } => entity.names().map(str::len).sum(),
            Self::Revocation(principal) => principal.as_str().len(),
            Self::GroupConfigs(group) => group.as_str().len(),
            Self::Namespace(name) => name.as_str().len(),
            Self::Alias(name) => name.as_str().len(),
            Self::EscapedNames => 0,
        }
    }

    fn check(&self) -> TextCheck {
        match self {
            Self::Credential { user, .. } => {
                check_text("the name of a user", user.len(), ENTITY_TEXT_BYTES_MAX)
            }
            Self::Acl(acl) => {
                check_text(
                    "the resource name of an ACL",
                    acl.resource.name.len(),
                    ACL_TEXT_BYTES_MAX,
                )?;
                check_text(
                    "the principal of an ACL",
                    acl.principal.as_str().len(),
                    ACL_TEXT_BYTES_MAX,
                )?;
                check_text("the host of an ACL", acl.host.len(), ACL_TEXT_BYTES_MAX)
            }
            Self::Quota { entity, .. } => entity.names().try_for_each(|name| {
                check_text("the name of a user or client", name.len(), ENTITY_TEXT_BYTES_MAX)
            }),
            Self::Token(id) => {
                check_text("the id of a delegation token", id.len(), TOKEN_BYTES_MAX)
            }
            Self::Revocation(principal) => {
                check_text("the user name", principal.as_str().len(), TOKEN_BYTES_MAX)
            }
            Self::GroupConfigs(group) => group_configs::check_group(group),
            Self::Namespace(_) | Self::Alias(_) | Self::EscapedNames => Ok(()),
        }
    }
}

impl SecurityChange {
    /// Checks its texts against [`crate::limits`].
    ///
    /// # Errors
    /// The first text above its limit.
    pub fn check(&self) -> std::result::Result<(), TextTooLong> {
        match self {
            Self::Put(entry) => entry.check(),
            Self::Remove(key) => key.check(),
            Self::RenewToken { id, .. } => SecurityKey::Token(Arc::clone(id)).check(),
            Self::ConfigureGroup(edit) => edit.check(),
            Self::ChangeNamespace(change) => namespaces::check_namespace_bytes(change.text_bytes()),
        }
    }

    /// The bytes of its texts, salt and keys.
    pub fn text_bytes(&self) -> usize {
        match self {
            Self::Put(entry) => entry.text_bytes(),
            Self::Remove(key) => key.text_bytes(),
            Self::RenewToken { id, .. } => id.len(),
            Self::ConfigureGroup(edit) => edit.text_bytes(),
            Self::ChangeNamespace(change) => change.text_bytes(),
        }
    }
}

impl CommandField for SecurityChange {
    fn version(&self) -> u8 {
        match self {
            Self::Put(entry) => entry.version(),
            Self::Remove(key) => key.version(),
            Self::RenewToken { .. } => 1,
            Self::ConfigureGroup(_) | Self::ChangeNamespace(_) => 2,
        }
    }

    fn encode(&self, out: &mut Vec<u8>) {
        self.put(out);
    }

    fn decode(r: &mut ByteReader<'_>, _: u8) -> Result<Self> {
        Self::read(r, "security change")
    }

    fn check_texts(&self) -> TextCheck {
        self.check()
    }
}

impl ListedField for SecurityChange {
    const BYTES_MIN: usize = 2;
    const COUNT: &'static str = "count of security changes";
}

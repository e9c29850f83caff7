//! SCRAM credentials, ACLs, quotas and delegation tokens: their entries, keys and changes.
//!
//! An entry has the same bytes in a command, in a record of the state and in a watch.
//!
//! ```text
//! change      1 Put entry           2 Remove key           3 RenewToken id text · expires zigzag
//! entry       1 user text · mechanism u8 · credential      2 acl      3 entity · kind u8 · value f64 as u64
//!             4 token
//! key         1 user text · mechanism u8                   2 acl      3 entity · kind u8
//!             4 id text
//! credential  iterations varint · salt bytes · stored key bytes · server key bytes
//! acl         resource type u8 · pattern type u8 · name text · principal text · host text
//!             · operation u8 · permission u8
//! entity      1 user      2 client id      3 user · client id      4 address        each an option of text
//! token       id text · owner text · requester text · list of (renewer text)
//!             · issued zigzag · expires zigzag · latest expiry zigzag
//! ```
//!
//! Mechanisms and the parts of an ACL have the numbers of Kafka's protocol.

mod as_configs;
#[cfg(test)]
mod tests;
mod values;

use std::fmt;
use std::sync::Arc;

use ottla_model::{AclBinding, ScramMechanism, TimestampMs};
use thiserror::Error;

pub use as_configs::{ShownConfigs, security_in_configs};
#[cfg(test)]
pub(crate) use tests::{sample_changes, sample_entries};
pub use values::{DelegationToken, QuotaEntity, QuotaKind, QuotaName, ScramCredential};

use super::field::{CommandField, ListedField};
use super::texts::{TextCheck, TextTooLong, check_text};
use crate::codec::{ByteReader, Result};
use crate::limits::{
    ACL_TEXT_BYTES_MAX, ACLS_MAX, CREDENTIALS_MAX, ENTITY_TEXT_BYTES_MAX, QUOTAS_MAX,
    SALT_BYTES_MAX, SCRAM_KEY_BYTES_MAX, SECURITY_TABLE_BYTES_MAX, TOKEN_BYTES_MAX, TOKENS_MAX,
    TOKENS_PER_OWNER_MAX,
};
use crate::stored_value::StoredValue;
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
}

wire_enum!(SecurityEntry, "security entry", {
    1 Credential { user, mechanism, credential },
    2 Acl(acl),
    3 Quota { entity, kind, value },
    4 Token(token),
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
}

wire_enum!(SecurityKey, "security key", {
    1 Credential { user, mechanism },
    2 Acl(acl),
    3 Quota { entity, kind },
    4 Token(id),
});

/// A change of one entry. Its repetition changes nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SecurityChange {
    /// Adds an entry, or replaces the one with its key. A token that exists stays as it is: it may be renewed.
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
}

wire_enum!(SecurityChange, "security change", {
    1 Put(entry),
    2 Remove(key),
    3 RenewToken { id, expires },
});

/// The kind of a [`SecurityEntry`]. Each has its own bounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SecurityTable {
    /// SCRAM credentials.
    Credentials,
    /// ACLs.
    Acls,
    /// Quotas.
    Quotas,
    /// Delegation tokens.
    Tokens,
}

wire_enum!(SecurityTable, "security table", {
    1 Credentials,
    2 Acls,
    3 Quotas,
    4 Tokens,
});

/// Why a [`SecurityChange`] was not made. The other changes of its command are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum SecurityRefusal {
    /// The table has reached one of its bounds.
    #[error(
        "a cluster holds at most {} {table}, with {} MiB of text in all: delete some first",
        table.entries_max(),
        SECURITY_TABLE_BYTES_MAX >> 20
    )]
    Full {
        /// The table.
        table: SecurityTable,
    },
    /// The token's owner has too many.
    #[error("a user owns at most {TOKENS_PER_OWNER_MAX} delegation tokens: expire some first")]
    TooManyTokens,
    /// The token to renew does not exist.
    #[error("the delegation token does not exist, or has expired")]
    UnknownToken,
}

wire_enum!(SecurityRefusal, "security refusal", {
    1 Full { table },
    2 TooManyTokens,
    3 UnknownToken,
});

impl SecurityTable {
    /// All of them, in the order of their declaration.
    pub const ALL: [Self; 4] = [Self::Credentials, Self::Acls, Self::Quotas, Self::Tokens];

    /// The most entries that it holds.
    pub const fn entries_max(self) -> usize {
        match self {
            Self::Credentials => CREDENTIALS_MAX,
            Self::Acls => ACLS_MAX,
            Self::Quotas => QUOTAS_MAX,
            Self::Tokens => TOKENS_MAX,
        }
    }
}

impl fmt::Display for SecurityTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Credentials => "SCRAM credentials",
            Self::Acls => "ACLs",
            Self::Quotas => "quotas",
            Self::Tokens => "delegation tokens",
        })
    }
}

impl SecurityEntry {
    /// Its identity.
    pub fn key(&self) -> SecurityKey {
        match self.clone() {
            Self::Credential { user, mechanism, .. } => SecurityKey::Credential { user, mechanism },
            Self::Acl(acl) => SecurityKey::Acl(acl),
            Self::Quota { entity, kind, .. } => SecurityKey::Quota { entity, kind },
            Self::Token(token) => SecurityKey::Token(Arc::clone(&token.id)),
        }
    }

    /// Its table.
    pub fn table(&self) -> SecurityTable {
        match self {
            Self::Credential { .. } => SecurityTable::Credentials,
            Self::Acl(_) => SecurityTable::Acls,
            Self::Quota { .. } => SecurityTable::Quotas,
            Self::Token(_) => SecurityTable::Tokens,
        }
    }

    /// The bytes of its texts, salt and keys.
    pub fn text_bytes(&self) -> usize {
        match self {
            Self::Credential { user, credential, .. } => {
                let ScramCredential { salt, stored_key, server_key, .. } = &**credential;
                user.len() + salt.len() + stored_key.len() + server_key.len()
            }
            Self::Acl(_) | Self::Quota { .. } => self.key().text_bytes(),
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
            Self::Acl(_) | Self::Quota { .. } => Ok(()),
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
            (Self::Acl(_), Self::Acl(_)) => true,
            (Self::Quota { value: a, .. }, Self::Quota { value: b, .. }) => {
                a.to_bits() == b.to_bits()
            }
            (Self::Token(a), Self::Token(b)) => a == b,
            _ => false,
        };
        has_same_value && self.key() == other.key()
    }
}

impl Eq for SecurityEntry {}

impl StoredValue for SecurityEntry {
    fn put_body(&self, _version: u8, out: &mut Vec<u8>) {
        self.put(out);
    }

    fn read_body(_version: u8, r: &mut ByteReader<'_>) -> Result<Self> {
        Self::read(r, "security entry")
    }
}

impl SecurityKey {
    fn text_bytes(&self) -> usize {
        match self {
            Self::Credential { user: text, .. } | Self::Token(text) => text.len(),
            Self::Acl(acl) => {
                acl.resource.name.len() + acl.principal.as_str().len() + acl.host.len()
            }
            Self::Quota { entity, .. } => entity.names().map(str::len).sum(),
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
        }
    }

    /// The bytes of its texts, salt and keys.
    pub fn text_bytes(&self) -> usize {
        match self {
            Self::Put(entry) => entry.text_bytes(),
            Self::Remove(key) => key.text_bytes(),
            Self::RenewToken { id, .. } => id.len(),
        }
    }
}

impl CommandField for SecurityChange {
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
    const BYTES_MIN: usize = 3;
    const COUNT: &'static str = "count of security changes";
}

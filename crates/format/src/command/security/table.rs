//! The tables of security entries, and their bounds.

use std::fmt;

use thiserror::Error;

use crate::limits::{
    ACLS_MAX, CONFIGURED_GROUPS_MAX, CREDENTIALS_MAX, NAMESPACES_MAX, QUOTAS_MAX, REVOCATIONS_MAX,
    SECURITY_TABLE_BYTES_MAX, TOKENS_MAX, TOKENS_PER_OWNER_MAX, TOPIC_ALIASES_MAX,
};
use crate::wire_value::wire_enum;

/// The kind of a [`SecurityEntry`](super::SecurityEntry). Each has its own bounds.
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
    /// The last revocation of each user.
    Revocations,
    /// The configs of groups.
    GroupConfigs,
    /// Namespaces.
    Namespaces,
    /// The aliases of topics.
    Aliases,
}

wire_enum!(SecurityTable, "security table", {
    1 Credentials,
    2 Acls,
    3 Quotas,
    4 Tokens,
    5 Revocations,
    6 GroupConfigs,
    7 Namespaces,
    8 Aliases,
});

/// Why a [`SecurityChange`](super::SecurityChange) was not made. The other changes of its command are.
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
    /// The namespace of an entry or a change does not exist, or is being deleted.
    #[error("the namespace does not exist, or is being deleted")]
    ClosedNamespace,
    /// Another namespace, alias or topic has the name, or a user of another namespace has.
    #[error("the name is not available: choose another one")]
    NameTaken,
    /// The topic of an alias does not exist.
    #[error("the topic does not exist")]
    UnknownTopic,
    /// A step of a namespace's deletion has come before its turn.
    #[error("the namespace is not empty: delete it again")]
    NamespaceInUse,
    /// The configs of a group have other values than an edit expects.
    #[error("the group's configs were changed concurrently")]
    ConfigsDiffer,
}

wire_enum!(SecurityRefusal, "security refusal", {
    1 Full { table },
    2 TooManyTokens,
    3 UnknownToken,
    4 ClosedNamespace,
    5 NameTaken,
    6 UnknownTopic,
    7 NamespaceInUse,
    8 ConfigsDiffer,
});

impl SecurityTable {
    /// All of them, in the order of their declaration.
    pub const ALL: [Self; 8] = [
        Self::Credentials,
        Self::Acls,
        Self::Quotas,
        Self::Tokens,
        Self::Revocations,
        Self::GroupConfigs,
        Self::Namespaces,
        Self::Aliases,
    ];

    /// The most entries that it holds.
    pub const fn entries_max(self) -> usize {
        match self {
            Self::Credentials => CREDENTIALS_MAX,
            Self::Acls => ACLS_MAX,
            Self::Quotas => QUOTAS_MAX,
            Self::Tokens => TOKENS_MAX,
            Self::Revocations => REVOCATIONS_MAX,
            Self::GroupConfigs => CONFIGURED_GROUPS_MAX,
            Self::Namespaces => NAMESPACES_MAX,
            Self::Aliases => TOPIC_ALIASES_MAX,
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
            Self::Revocations => "revocations",
            Self::GroupConfigs => "groups with configs",
            Self::Namespaces => "namespaces",
            Self::Aliases => "aliases",
        })
    }
}

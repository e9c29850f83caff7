//! The stored credentials, as the mechanisms see them.

use ottla_model::{CredentialSerials, NamespaceName, Principal, ScramMechanism, TimestampMs};

use crate::ScramKeys;

/// The users and delegation tokens of a cluster. Every call returns at once.
pub trait CredentialStore: Send + Sync + 'static {
    /// Whether the other calls reflect the cluster. Until then they find nothing.
    fn is_loaded(&self) -> bool;

    /// Whether the user has a credential of any mechanism.
    fn has_user(&self, user: &str) -> bool;

    /// The credential of a user.
    fn verifier(&self, user: &str, mechanism: ScramMechanism) -> Option<ScramVerifier>;

    /// The delegation token with this id, expired or not.
    fn token(&self, id: &str) -> Option<TokenGrant>;

    /// The time of a user's last revocation.
    fn revoked(&self, principal: &Principal) -> Option<TimestampMs>;

    /// The stored name of the user that logs in under a name, if that differs: in a namespace, or when it is escaped.
    fn user_of_login(&self, _login: &str) -> Option<String> {
        None
    }

    /// The id of a namespace that exists and is not being deleted.
    fn namespace_id(&self, _namespace: &NamespaceName) -> Option<u128> {
        None
    }
}

/// A stored SCRAM credential. It checks a password, and its reader cannot log in with it.
#[derive(Clone)]
pub struct ScramVerifier {
    /// The salt of the password.
    pub salt: Vec<u8>,
    /// The iterations of its hash.
    pub iterations: u32,
    /// The keys that follow from the hash.
    pub keys: ScramKeys,
    /// Its identity.
    pub serials: CredentialSerials,
}

/// The part of a delegation token that a login needs.
#[derive(Clone)]
pub struct TokenGrant {
    /// The principal of its logins.
    pub owner: Principal,
    /// The time until which it is valid.
    pub expires: TimestampMs,
}

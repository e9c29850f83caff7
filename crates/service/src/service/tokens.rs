//! Delegation tokens (KIP-48, KIP-373): short-lived credentials that a user hands to its workers.
//!
//! Only a client that has authenticated, and not by a token, may use these operations. Its password must be the present
//! one. Times are those of this broker's wall clock.
//!
//! Sources: Kafka's `KafkaApis`, `DelegationTokenControlManager` and `DelegationTokenManager.filterToken`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::security::{
    DelegationToken, SecurityChange, SecurityEntry, SecurityError, SecurityKey, SecurityRefusal,
};
use ottla_env::compiled_once;
use ottla_model::{AclOperation, NamespaceName, Principal, ResourceType, TimestampMs};
use ottla_sasl::{LoginStanding, TokenKey, TokenLifetimes};

use super::{Caller, Service};
use crate::service_error::{ServiceErrorKind as Kind, TokenRefusal};

/// A token with its secret.
pub struct IssuedToken {
    /// The token, with its principals as the caller names them.
    pub token: Arc<DelegationToken>,
    /// Its password.
    pub hmac: Vec<u8>,
}

impl IssuedToken {
    fn new(key: &TokenKey, stored: &DelegationToken) -> Self {
        let token = DelegationToken {
            owner: stored.owner.local(),
            requester: stored.requester.local(),
            renewers: stored.renewers.iter().map(Principal::local).collect(),
            ..stored.clone()
        };
        Self { hmac: key.hmac(&token.id), token: token.into() }
    }
}

impl Service {
    /// The cluster's id, for the keys of tokens and decoy salts.
    pub fn cluster_key(&self) -> [u8; 16] {
        self.context.cluster.id.0.to_be_bytes()
    }

    /// Creates a token. Another owner than the caller needs CREATE_TOKENS on that user, and is never the
    /// bootstrap user.
    #[compiled_once]
    pub async fn create_token(
        &self,
        caller: &Caller,
        owner: Principal,
        renewers: Vec<Principal>,
        lifetime: Option<Duration>,
    ) -> Result<IssuedToken, Kind> {
        self.check_session(caller)?;
        // A token has no groups, so it would escape their DENY. One of a visitor would outlive its right to visit.
        if !caller.groups.is_empty() || caller.principal.is_visitor() {
            return Err(Kind::Token(TokenRefusal::NotAllowed));
        }
        let (access, requester) = (self.access(caller), caller.principal.clone());
        let scope = access.scope();
        let named = owner;
        let owner = scope.stored_principal(&named);
        let renewers: Vec<_> =
            renewers.iter().map(|renewer| scope.stored_principal(renewer)).collect();
        if owner != requester {
            access.require(AclOperation::CreateTokens, ResourceType::User, named.as_str())?;
            if self.is_bootstrap_user(owner.name()) || scope.is_reserved(named.name()) {
                return Err(Kind::TokenDenied);
            }
        }
        if renewers.iter().chain([&owner]).any(|principal| principal.kind() != "User") {
            return Err(Kind::Token(TokenRefusal::PrincipalType));
        }
        let (key, lifetimes) = self.token_settings().await?;
        let (id, issued): (Arc<str>, _) = (TokenKey::new_id().into(), self.context.clock.now());
        let expires_max = after(issued, at_most(lifetimes.total, lifetime));
        let expires = after(issued, lifetimes.renewal).min(expires_max);
        let token =
            DelegationToken { id, owner, requester, renewers, issued, expires, expires_max };
        let token = Arc::new(token);
        let entry = SecurityEntry::Token(token.clone());
        self.check_share(caller, &entry).map_err(|error| error.kind)?;
        let audit = access.audit("CreateDelegationToken", ResourceType::DelegationToken, &token.id);
        let audit = audit.with("owner", &token.owner).with("expires", expires);
        let stored = self.change_token(caller, SecurityChange::Put(entry)).await;
        audit.finish(&stored);
        // The caller's credential may have ended meanwhile, and with it the tokens of that time.
        if let Err(ended) = self.check_session(caller) {
            self.remove_tokens(caller, |one| one.id == token.id)
                .await
                .map_err(|error| error.kind)?;
            return Err(ended);
        }
        self.confirmed(stored.map_err(kind_of)).await?;
        Ok(IssuedToken::new(&key, &token))
    }

    /// Moves the expiry to `period` from now, at most to the renewal interval. Returns the expiry.
    #[compiled_once]
    pub async fn renew_token(
        &self,
        caller: &Caller,
        hmac: &[u8],
        period: Option<Duration>,
    ) -> Result<TimestampMs, Kind> {
        let (token, lifetimes) = self.own_token(caller, hmac).await?;
        let period = at_most(lifetimes.renewal, period);
        let moved = self.move_expiry(caller, "RenewDelegationToken", &token, period).await;
        self.confirmed(moved).await
    }

    /// Moves the expiry to `period` from now, and returns it. Without a period, deletes the token.
    #[compiled_once]
    pub async fn expire_token(
        &self,
        caller: &Caller,
        hmac: &[u8],
        period: Option<Duration>,
    ) -> Result<Option<TimestampMs>, Kind> {
        let mut ended = self.end_token(caller, hmac, period).await;
        self.confirm_deletions(vec![&mut ended], None).await;
        ended
    }

    async fn end_token(
        &self,
        caller: &Caller,
        hmac: &[u8],
        period: Option<Duration>,
    ) -> Result<Option<TimestampMs>, Kind> {
        const ACTION: &str = "ExpireDelegationToken";
        let (token, _) = self.own_token(caller, hmac).await?;
        if let Some(period) = period {
            return self.move_expiry(caller, ACTION, &token, period).await.map(Some);
        }
        let audit = self.access(caller).audit(ACTION, ResourceType::DelegationToken, &token.id);
        let removal = SecurityChange::Remove(SecurityKey::Token(token.id.clone()));
        let removed = self.change_token(caller, removal).await;
        audit.finish(&removed);
        removed.map(|()| None).map_err(kind_of)
    }

    /// The tokens that the caller may see; with `users`, those that one of them owns, has requested or may renew.
    #[compiled_once]
    pub async fn describe_tokens(
        &self,
        caller: &Caller,
        users: Option<BTreeSet<Principal>>,
    ) -> Result<Vec<IssuedToken>, Kind> {
        self.check_session(caller)?;
        let ((key, _), access) = (self.token_settings().await?, self.access(caller));
        let tables = self.security().store.current().await.map_err(|e| Kind::of_change(&e))?;
        let scope = access.scope();
        let users: Option<BTreeSet<_>> =
            users.map(|users| users.iter().map(|user| scope.stored_principal(user)).collect());
        let mut found = Vec::new();
        for token in tables.tokens() {
            // There may be very many.
            tokio::task::coop::consume_budget().await;
            let parties = || token.renewers.iter().chain([&token.owner, &token.requester]);
            let is_wanted = users.as_ref().is_none_or(|users| parties().any(|p| users.contains(p)));
            let Some(owner) = scope.shown_principal(&token.owner) else { continue };
            let owner = owner.as_str();
            let is_visible = || {
                if parties().any(|party| *party == caller.principal) {
                    return true;
                }
                // Its HMAC is a password of its owner.
                if self.is_bootstrap_user(token.owner.name()) {
                    return false;
                }
                access.permits(AclOperation::Describe, ResourceType::DelegationToken, &token.id)
                    || access.permits(AclOperation::DescribeTokens, ResourceType::User, owner)
            };
            if is_wanted && is_visible() {
                found.push(IssuedToken::new(&key, token));
            }
        }
        Ok(found)
    }

    /// A token could otherwise prolong itself for ever, and a leaked password could outlive its change.
    fn check_session(&self, caller: &Caller) -> Result<(), Kind> {
        let checked = self.security().authenticator.as_ref().zip(caller.login.as_ref());
        let is_stale =
            checked.is_some_and(|(logins, login)| logins.standing(login) != LoginStanding::Valid);
        match caller.principal.at_home().is_anonymous() || caller.has_delegation_token() || is_stale
        {
            true => Err(Kind::Token(TokenRefusal::NotAllowed)),
            false => Ok(()),
        }
    }

    async fn token_settings(&self) -> Result<(TokenKey, TokenLifetimes), Kind> {
        let disabled = Kind::Token(TokenRefusal::Disabled);
        let authenticator = self.security().authenticator.as_ref().ok_or(disabled)?;
        let key = authenticator.token_key(&self.cluster_key()).await.ok_or(disabled)?;
        Ok((key, authenticator.token_lifetimes()))
    }

    /// The token with this HMAC, if the caller is its owner or one of its renewers.
    async fn own_token(
        &self,
        caller: &Caller,
        hmac: &[u8],
    ) -> Result<(Arc<DelegationToken>, TokenLifetimes), Kind> {
        self.check_session(caller)?;
        let (key, lifetimes) = self.token_settings().await?;
        let id = key.id_of(hmac).ok_or(Kind::Token(TokenRefusal::NotFound))?;
        let tables = self.security().store.current().await.map_err(|e| Kind::of_change(&e))?;
        let is_own = |token: &&Arc<DelegationToken>| {
            NamespaceName::of_principal(&token.owner) == caller.namespace()
        };
        let token = tables.token(&id).filter(is_own).ok_or(Kind::Token(TokenRefusal::NotFound))?;
        if token.owner != caller.principal && !token.renewers.contains(&caller.principal) {
            return Err(Kind::Token(TokenRefusal::OwnerMismatch));
        }
        Ok((token.clone(), lifetimes))
    }

    async fn move_expiry(
        &self,
        caller: &Caller,
        action: &'static str,
        token: &DelegationToken,
        period: Duration,
    ) -> Result<TimestampMs, Kind> {
        let now = self.context.clock.now();
        if token.expires <= now {
            return Err(Kind::Token(TokenRefusal::Expired));
        }
        let (id, expires) = (token.id.clone(), after(now, period).min(token.expires_max));
        let audit = self.access(caller).audit(action, ResourceType::DelegationToken, &id);
        let audit = audit.with("expires", expires);
        let moved = self.change_token(caller, SecurityChange::RenewToken { id, expires }).await;
        audit.finish(&moved);
        moved.map(|()| expires).map_err(kind_of)
    }

    async fn change_token(
        &self,
        caller: &Caller,
        change: SecurityChange,
    ) -> Result<(), SecurityError> {
        let mut results = self.change_security(caller, vec![change]).await;
        results.pop().expect("one result for each change").map(drop)
    }
}

fn kind_of(error: SecurityError) -> Kind {
    match error {
        SecurityError::Refused(SecurityRefusal::UnknownToken) => {
            Kind::Token(TokenRefusal::NotFound)
        }
        error => super::ServiceError::from(error).kind,
    }
}

fn at_most(limit: Duration, wanted: Option<Duration>) -> Duration {
    wanted.filter(|wanted| !wanted.is_zero()).map_or(limit, |wanted| wanted.min(limit))
}

fn after(time: TimestampMs, period: Duration) -> TimestampMs {
    TimestampMs(time.0.saturating_add(i64::try_from(period.as_millis()).unwrap_or(i64::MAX)))
}

//! The sessions of the console.
//!
//! A session is a random token that this node alone knows. It travels in `Authorization` and in no cookie, so no other
//! page or port ever gets it. It carries a login and no right: every request asks the ACLs, and checks that the login's
//! credential is unchanged. A login by OpenID Connect is refreshed by the first request after its token has expired.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use axum::http::{HeaderMap, header};
use futures_util::future::BoxFuture;
use ottla_model::{NamespaceName, Principal};
use ottla_sasl::{Authenticator, Login, LoginError, LoginStanding, OidcLogin, secret_bytes};
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use super::{AdminLogin, LOG_TARGET};
use crate::limits::{SESSION_TIME_MAX, SESSIONS_MAX, USER_SESSIONS_MAX};

const TOKEN_START: &str = "ottla-session-";

/// By token.
#[derive(Default)]
pub(super) struct ConsoleSessions(Mutex<BTreeMap<u128, Arc<ConsoleSession>>>);

struct ConsoleSession {
    principal: Principal,
    /// No refresh moves it.
    end: Instant,
    grant: tokio::sync::Mutex<SessionGrant>,
}

struct SessionGrant {
    current: OidcLogin,
    /// The time from which it needs a refresh.
    stale_at: Instant,
    /// A refresh whose request has left. The next one continues it: the issuer may accept a refresh token only once.
    refresh: Option<BoxFuture<'static, Result<OidcLogin, LoginError>>>,
}

impl SessionGrant {
    /// It lasts no longer than a Kafka client's would.
    fn new(current: OidcLogin, authenticator: &Authenticator) -> Self {
        let life = authenticator.session_lifetime(&current.login).unwrap_or(SESSION_TIME_MAX);
        Self { current, stale_at: Instant::now() + life.min(SESSION_TIME_MAX), refresh: None }
    }
}

/// The token of a request that has a session's.
pub(super) fn token_of(headers: &HeaderMap) -> Option<u128> {
    let credential = headers.get(header::AUTHORIZATION)?.to_str().ok()?;
    u128::from_str_radix(credential.strip_prefix("Bearer ")?.strip_prefix(TOKEN_START)?, 16).ok()
}

impl ConsoleSessions {
    /// Returns the token.
    pub fn open(&self, login: OidcLogin, authenticator: &Authenticator) -> String {
        let now = Instant::now();
        let principal = login.login.principal.clone();
        let grant = SessionGrant::new(login, authenticator);
        let can_refresh = grant.current.refresh_token.is_some();
        let end = if can_refresh { now + SESSION_TIME_MAX } else { grant.stale_at };
        let mut sessions = self.lock();
        sessions.retain(|_, session| now < session.end);
        let is_own = |other: &ConsoleSession| other.principal == principal;
        let has_too_many =
            sessions.values().filter(|other| is_own(other)).count() >= USER_SESSIONS_MAX;
        let is_full = sessions.len() >= SESSIONS_MAX;
        // In a full table the namespace with the most sessions gives way, so none can end those of the others.
        let namespace_of = |other: &ConsoleSession| NamespaceName::of_principal(&other.principal);
        let mut counts: BTreeMap<NamespaceName, usize> = BTreeMap::new();
        for other in sessions.values().filter(|_| is_full) {
            *counts.entry(namespace_of(other)).or_default() += 1;
        }
        let largest = counts.into_iter().max_by_key(|(_, count)| *count).map(|(name, _)| name);
        let candidates = sessions.iter().filter(|(_, other)| match has_too_many {
            true => is_own(other),
            false => is_full && largest == Some(namespace_of(other)),
        });
        if let Some((&oldest, _)) = candidates.min_by_key(|(_, session)| session.end) {
            sessions.remove(&oldest);
        }
        let token = u128::from_le_bytes(secret_bytes());
        sessions.insert(token, Arc::new(ConsoleSession { principal, end, grant: grant.into() }));
        assert!(sessions.len() <= SESSIONS_MAX, "I-BOUND: sessions");
        format!("{TOKEN_START}{token:032x}")
    }

    /// The login of a session. A session stays while the issuer is unavailable, and ends with any other error.
    pub async fn find(
        &self,
        token: u128,
        users: &AdminLogin,
        client: IpAddr,
    ) -> Result<Login, LoginError> {
        let session = self.lock().get(&token).cloned();
        let session = session.ok_or_else(|| LoginError::Refused("no such session".to_owned()))?;
        let found = session.login(users, client).await;
        if matches!(found, Err(LoginError::Refused(_) | LoginError::Malformed(_))) {
            self.close(token);
        }
        found
    }

    pub fn is_open(&self, token: u128) -> bool {
        self.lock().contains_key(&token)
    }

    pub fn close(&self, token: u128) {
        self.lock().remove(&token);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u128, Arc<ConsoleSession>>> {
        self.0.lock()
    }
}

impl ConsoleSession {
    async fn login(&self, users: &AdminLogin, client: IpAddr) -> Result<Login, LoginError> {
        let ended = || LoginError::Refused("the session has ended".to_owned());
        let mut grant = self.grant.lock().await;
        let now = Instant::now();
        if self.end <= now {
            return Err(ended());
        }
        if grant.stale_at <= now {
            let oidc = users.oidc.clone().ok_or_else(ended)?;
            let authenticator = Arc::clone(&users.authenticator);
            let before = grant.current.clone();
            let refresh = async move { oidc.refresh(&authenticator, before, client).await };
            let refreshed = grant.refresh.get_or_insert_with(|| Box::pin(refresh)).await;
            grant.refresh = None;
            let refreshed = refreshed.inspect_err(|error| {
                tracing::info!(target: LOG_TARGET, user = %self.principal, %error, "cannot refresh a login");
            });
            *grant = SessionGrant::new(refreshed?, &users.authenticator);
        }
        match users.authenticator.standing(&grant.current.login) {
            LoginStanding::Valid => Ok(grant.current.login.clone()),
            LoginStanding::PasswordChanged | LoginStanding::Ended(_) => Err(ended()),
        }
    }
}

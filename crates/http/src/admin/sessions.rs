//! The sessions of the console.
//!
//! A session is a random token that this node alone knows. It travels in `Authorization` and in no cookie, so no other
//! page or port ever gets it. It carries a principal and no right: every request asks the ACLs.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use axum::http::{HeaderMap, header};
use ottla_sasl::{Authenticator, Login, secret_bytes};
use tokio::time::Instant;

use crate::limits::{SESSION_TIME_MAX, SESSIONS_MAX, USER_SESSIONS_MAX};

const TOKEN_START: &str = "ottla-session-";

/// Each login with its end, by token.
#[derive(Default)]
pub(super) struct ConsoleSessions(Mutex<BTreeMap<u128, (Login, Instant)>>);

/// The token of a request that has a session's.
pub(super) fn token_of(headers: &HeaderMap) -> Option<u128> {
    let credential = headers.get(header::AUTHORIZATION)?.to_str().ok()?;
    u128::from_str_radix(credential.strip_prefix("Bearer ")?.strip_prefix(TOKEN_START)?, 16).ok()
}

impl ConsoleSessions {
    /// Returns the token. The session ends no later than a Kafka client's would.
    pub fn open(&self, login: Login, authenticator: &Authenticator) -> String {
        let life = authenticator
            .session_lifetime(&login)
            .unwrap_or(SESSION_TIME_MAX)
            .min(SESSION_TIME_MAX);
        let (mut sessions, now) = (self.lock(), Instant::now());
        sessions.retain(|_, (_, end)| now < *end);
        let is_own = |other: &Login| other.principal == login.principal;
        let has_too_many =
            sessions.values().filter(|(other, _)| is_own(other)).count() >= USER_SESSIONS_MAX;
        let is_full = sessions.len() >= SESSIONS_MAX;
        let candidates = sessions
            .iter()
            .filter(|(_, (other, _))| if has_too_many { is_own(other) } else { is_full });
        if let Some((&oldest, _)) = candidates.min_by_key(|(_, (_, end))| *end) {
            sessions.remove(&oldest);
        }
        let token = u128::from_le_bytes(secret_bytes());
        sessions.insert(token, (login, now + life));
        assert!(sessions.len() <= SESSIONS_MAX, "I-BOUND: sessions");
        format!("{TOKEN_START}{token:032x}")
    }

    pub fn find(&self, token: u128, authenticator: &Authenticator) -> Option<Login> {
        let (login, end) = self.lock().get(&token)?.clone();
        if end <= Instant::now() || authenticator.is_revoked(&login) {
            self.close(token);
            return None;
        }
        Some(login)
    }

    pub fn close(&self, token: u128) {
        self.lock().remove(&token);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u128, (Login, Instant)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

//! The end of a connection with its login, whether it is idle or waits.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use ottla_sasl::{Login, LoginSource, LoginStanding};
use ottla_service::Service;
use ottla_wire::apis::ApiKey;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::ConnectionEnd;

/// The pause between two checks. Every change of the tables wakes all connections, and an operator may make thousands
/// in a row. A login by a delegation token is checked at this interval, because it also ends without such a change.
const CHECK_PAUSE: Duration = Duration::from_millis(400);

/// The login of a connection, which its reading half replaces.
pub(super) struct LoginWatch {
    login: Mutex<Arc<Login>>,
    /// Held by a request that may delete its own user, so that it gets its response.
    grace: Arc<Semaphore>,
}

impl LoginWatch {
    pub fn new(login: Arc<Login>) -> Self {
        Self { login: Mutex::new(login), grace: Arc::new(Semaphore::new(1)) }
    }

    pub fn replace(&self, login: Arc<Login>) {
        *self.login.lock() = login;
    }

    /// Delays the end until the permit is dropped, if this is a change of users. It must be the only request in flight.
    pub fn grace_for(&self, api: ApiKey) -> Option<OwnedSemaphorePermit> {
        let changes_users = api == ApiKey::AlterUserScramCredentials;
        changes_users.then(|| Arc::clone(&self.grace).try_acquire_owned().ok())?
    }

    /// Waits until the login has ended. A new password does not end it.
    pub async fn until_ended(&self, service: &Service) -> ConnectionEnd {
        let security = service.security();
        let Some(authenticator) = &security.authenticator else { return pending().await };
        let mut tables = security.store.subscribe();
        loop {
            tables.mark_unchanged();
            let login = Arc::clone(&self.login.lock());
            if let LoginStanding::Ended(reason) = authenticator.standing(&login) {
                drop(self.grace.acquire().await);
                return ConnectionEnd::SessionEnded(reason);
            }
            let is_token = matches!(login.source, LoginSource::DelegationToken { .. });
            ottla_env::delay(CHECK_PAUSE).await;
            if !is_token && tables.changed().await.is_err() {
                return pending().await;
            }
        }
    }
}

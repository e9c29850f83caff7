//! The user of a request, and the end of its credential.

use std::sync::Arc;

use ottla_env::delay;
use ottla_model::{NamespaceName, Principal};
use ottla_sasl::{Login, LoginSource, LoginStanding};
use ottla_tls::PeerCertificate;

use super::gate::AdminGate;
use crate::limits::CREDENTIAL_CHECK_INTERVAL;

/// An authenticated client.
#[derive(Clone)]
pub(super) struct AdminUser {
    pub principal: Principal,
    /// `None` on a port without logins.
    pub login: Option<Arc<Login>>,
    /// The session of the console that the request has named.
    pub session: Option<u128>,
    /// It has this node's key, which opens the RPC port anyway.
    pub is_node: bool,
}

impl AdminUser {
    pub fn anonymous() -> Self {
        Self { principal: Principal::anonymous(), login: None, session: None, is_node: false }
    }

    pub fn namespace(&self) -> NamespaceName {
        NamespaceName::of_principal(&self.principal)
    }

    /// Whether it belongs to another namespace than `default`, and so may learn nothing of the cluster.
    pub fn is_tenant(&self) -> bool {
        !self.principal.is_in_default()
    }

    pub fn groups(&self) -> &[Principal] {
        self.login.as_ref().map_or(&[], |login| &login.groups)
    }

    /// The login, if this request has brought a password or an issuer's token.
    pub fn own_login(&self) -> Option<&Login> {
        let is_own =
            |login: &&Login| self.session.is_none() && login.source != LoginSource::Certificate;
        self.login.as_deref().filter(is_own)
    }
}

impl From<Login> for AdminUser {
    fn from(login: Login) -> Self {
        Self {
            principal: login.principal.clone(),
            login: Some(Arc::new(login)),
            ..Self::anonymous()
        }
    }
}

impl AdminGate {
    /// False once the user's credential is deleted, replaced or revoked, or its session is closed.
    pub fn is_current(&self, user: &AdminUser) -> bool {
        let checked = self.security.login.as_ref().zip(user.login.as_ref());
        checked.is_none_or(|(users, login)| {
            users.authenticator.standing(login) == LoginStanding::Valid
        }) && user.session.is_none_or(|token| self.sessions.is_open(token))
    }

    /// Waits until the user is not current, or the certificate of its connection is not trusted.
    pub async fn until_ended(&self, user: &AdminUser, certificate: Option<&PeerCertificate>) {
        let of_login = async {
            while self.is_current(user) {
                delay(CREDENTIAL_CHECK_INTERVAL).await;
            }
        };
        match self.security.tls.as_ref().zip(certificate) {
            Some((tls, certificate)) => tokio::select! {
                biased;
                () = of_login => {}
                _ = tls.certificates.until_untrusted(certificate) => {}
            },
            None => of_login.await,
        }
    }
}

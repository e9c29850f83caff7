//! The checks of a request, in order: host, origin, credential, right, and the header of a command.
//!
//! Users and ACLs are those of the Kafka listeners. Until a node has loaded them, only the bootstrap user and
//! certificates authenticate, and only super users pass. An operator can so still ask a cluster without a leader.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::http::{HeaderMap, StatusCode, header};
use ottla_authorizer::{AuditEntry, Authorizer, AuthorizerOptions, Requester};
use ottla_env::delay;
use ottla_http_server::{AllowedHosts, GateRefusal, HttpPeer, HttpTls};
use ottla_model::{AclOperation, AclResource, Principal, ResourceType};
use ottla_monitor::health::Finding;
use ottla_rpc::is_same_holder;
use ottla_sasl::limits::FAILURE_DELAY;
use ottla_sasl::{Authenticator, LoginError};
use ottla_telemetry::Metrics;
use ottla_tls::{Acceptor, PeerCertificate};

use super::connections::{AdminClient, PortPurpose};
use super::sessions::{ConsoleSessions, token_of};
use super::user::AdminUser;
use super::{COMMAND_HEADER, HttpRefusal, LOG_TARGET};

/// The protections of the admin listener. The default checks only hosts and origins.
#[derive(Clone, Default)]
pub struct AdminSecurity {
    /// `None`: no HTTPS.
    pub tls: Option<HttpTls>,
    /// Whether the holder of this node's certificate is a super user. Only if it opens the RPC port too.
    pub trusts_own_certificate: bool,
    /// `None`: requests need no credential.
    pub login: Option<AdminLogin>,
    /// The names of this node.
    pub hosts: AllowedHosts,
    /// Whether the node has any security. Changes and denials then go to the audit log.
    pub is_audited: bool,
    /// Whether the monitoring port has the metrics of topics and groups.
    pub exposes_names: bool,
    /// Whether the console, the reads of records, and the changes that a broker makes, are served.
    pub has_console: bool,
}

/// Users and their rights.
#[derive(Clone)]
pub struct AdminLogin {
    /// Checks passwords and tokens.
    pub authenticator: Arc<Authenticator>,
    /// `None`: every authenticated user has the rights that an ACL could give.
    pub authorizer: Option<Arc<Authorizer>>,
    /// The super users, also without an authorizer.
    pub super_users: BTreeSet<Principal>,
    /// The console's client at the issuer of tokens.
    pub oidc: Option<Arc<ottla_sasl::OidcClient>>,
}

/// The right on the whole cluster that a route needs. No user of a namespace has one. A change has the name
/// of its action in the audit log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AdminRight {
    /// DESCRIBE on the cluster.
    Describe,
    /// ALTER on the cluster.
    Alter(&'static str),
    /// No ACL gives it, and it does not exist on a listener without credentials.
    SuperUser(&'static str),
}

/// The parts of a request that the gate reads.
#[derive(Clone, Copy)]
pub(super) struct AdminRequest<'a> {
    pub client: &'a AdminClient,
    pub headers: &'a HeaderMap,
    /// Method and path.
    pub line: &'a str,
}

impl<'a> AdminRequest<'a> {
    pub fn by(self, user: &'a AdminUser) -> Requester<'a> {
        Requester {
            principal: &user.principal,
            groups: user.groups(),
            host: self.client.peer.address,
            client_id: "",
            listener: "admin",
            request: self.line,
        }
    }
}

/// See the module.
pub(super) struct AdminGate {
    pub security: AdminSecurity,
    pub sessions: ConsoleSessions,
    /// Admits only super users, and logs the denials that no ACL decides.
    without_acls: Authorizer,
}

impl AdminGate {
    pub fn new(security: AdminSecurity, metrics: &Metrics) -> Self {
        let super_users = security.login.iter().flat_map(|login| login.super_users.clone());
        let options =
            AuthorizerOptions { super_users: super_users.collect(), ..Default::default() };
        Self {
            without_acls: Authorizer::fixed(options, [], metrics),
            security,
            sessions: ConsoleSessions::default(),
        }
    }

    /// The handshakes of one port, if the node has a certificate.
    pub fn acceptor(&self, purpose: PortPurpose, metrics: &Arc<Metrics>) -> Option<Acceptor> {
        let has_logins = purpose == PortPurpose::Admin && self.security.login.is_some();
        Some(self.security.tls.as_ref()?.acceptor(has_logins, metrics))
    }

    /// Admits a request. The caller finishes the entry with the outcome.
    pub async fn admit(
        &self,
        request: AdminRequest<'_>,
        right: AdminRight,
    ) -> Result<(AdminUser, AuditEntry), HttpRefusal> {
        let user = self.identify(request).await?;
        let entry = self.grant(request, &user, right)?;
        Ok((user, entry))
    }

    /// Refuses a request that a page of another site has caused.
    pub fn check_origin(&self, request: AdminRequest<'_>) -> Result<(), HttpRefusal> {
        self.check_browser(request.headers).map_err(|refusal| self.refuse(request, refusal))
    }

    /// Refuses a credential that has crossed a network without the encryption that this node offers.
    pub fn check_encryption(&self, request: AdminRequest<'_>) -> Result<(), HttpRefusal> {
        if !self.needs_https(request.client) {
            return Ok(());
        }
        Err(self.refuse(request, GateRefusal::without_tls()))
    }

    pub fn needs_https(&self, client: &AdminClient) -> bool {
        self.security.tls.is_some() && client.peer.is_exposed()
    }

    /// The first half of [`admit`](Self::admit): the user of a request.
    pub async fn identify(&self, request: AdminRequest<'_>) -> Result<AdminUser, HttpRefusal> {
        self.check_origin(request)?;
        match &self.security.login {
            Some(login) => self.authenticate(login, request).await,
            None => Ok(AdminUser::anonymous()),
        }
    }

    /// The second half: the user's right.
    pub fn grant(
        &self,
        request: AdminRequest<'_>,
        user: &AdminUser,
        right: AdminRight,
    ) -> Result<AuditEntry, HttpRefusal> {
        self.refuse_tenant(request, user)?;
        match (&self.security.login, right) {
            (Some(login), _) => self.authorize(login, request, user, right)?,
            (None, AdminRight::SuperUser(_)) => {
                let reason = "this route needs security; see admin.authentication\n";
                return Err((StatusCode::NOT_FOUND, reason.to_owned()));
            }
            (None, _) => {}
        }
        self.begin(request, user, right)
    }

    /// Refuses a user of a namespace, whatever its ACLs are.
    pub fn refuse_tenant(
        &self,
        request: AdminRequest<'_>,
        user: &AdminUser,
    ) -> Result<(), HttpRefusal> {
        if !user.is_tenant() {
            return Ok(());
        }
        if self.security.is_audited {
            self.without_acls.audit_refusal(request.by(user), "outside_namespace");
        }
        let reason = format!(
            "this is about the whole cluster, and {} belongs to namespace {}; ask an operator\n",
            user.principal.local(),
            user.namespace()
        );
        Err((StatusCode::FORBIDDEN, reason))
    }

    /// The rest of [`grant`](Self::grant), for a right that is checked: the header and the audit of a change.
    pub fn begin(
        &self,
        request: AdminRequest<'_>,
        user: &AdminUser,
        right: AdminRight,
    ) -> Result<AuditEntry, HttpRefusal> {
        let (AdminRight::Alter(action) | AdminRight::SuperUser(action)) = right else {
            return Ok(AuditEntry::disabled());
        };
        if !request.headers.contains_key(COMMAND_HEADER) {
            let reason =
                format!("this request needs the header {COMMAND_HEADER}, with any value\n");
            return Err((StatusCode::FORBIDDEN, reason));
        }
        let entry = self.audit(request, user, action);
        Ok(entry.resource(ResourceType::Cluster, AclResource::CLUSTER_NAME))
    }

    /// Begins the audit of a change.
    pub fn audit(&self, request: AdminRequest<'_>, user: &AdminUser, action: &str) -> AuditEntry {
        match self.security.is_audited {
            true => AuditEntry::new(request.by(user), action).with("request", request.line),
            false => AuditEntry::disabled(),
        }
    }

    /// Removes the names that a user may not see from findings.
    pub fn redact(&self, user: &AdminUser, client: &AdminClient, findings: &mut [Finding]) {
        let authorizer = self.security.login.as_ref().and_then(|login| login.authorizer.as_ref());
        let Some(authorizer) = authorizer.filter(|_| !user.is_node) else { return };
        let request = AdminRequest { client, headers: &HeaderMap::new(), line: "" };
        let kind = ResourceType::TransactionalId;
        let may_describe =
            |id: &str| authorizer.allows(request.by(user), AclOperation::Describe, kind, id);
        findings.iter_mut().for_each(|finding| finding.hide_transactional_id(may_describe));
    }

    /// Whether the metrics include the samples with names. No credential makes a scrape fail: Prometheus often
    /// sends a token that is meant for other targets.
    pub async fn shows_names(&self, client: &AdminClient, headers: &HeaderMap) -> bool {
        if client.port == PortPurpose::Monitoring || self.check_browser(headers).is_err() {
            return false;
        }
        let Some(login) = &self.security.login else { return true };
        if !headers.contains_key(header::AUTHORIZATION) && client.peer.certificate.is_none() {
            return false;
        }
        let request = AdminRequest { client, headers, line: "GET /metrics" };
        let Ok(user) = self.authenticate(login, request).await else { return false };
        if user.is_tenant() {
            return false;
        }
        let may_describe = |authorizer: &Arc<Authorizer>| {
            authorizer.allows_cluster(request.by(&user), AclOperation::Describe)
        };
        user.is_node || login.authorizer.as_ref().is_none_or(may_describe)
    }

    fn check_browser(&self, headers: &HeaderMap) -> Result<(), GateRefusal> {
        self.security.hosts.check_browser(headers, self.security.tls.as_ref())
    }

    async fn authenticate(
        &self,
        login: &AdminLogin,
        request: AdminRequest<'_>,
    ) -> Result<AdminUser, HttpRefusal> {
        let HttpPeer { address, certificate, .. } = &request.client.peer;
        let refuse = |refusal| Err(self.refuse(request, refusal));
        let Some(credential) = request.headers.get(header::AUTHORIZATION) else {
            let Some(certificate) = certificate else {
                return refuse(GateRefusal::no_credential());
            };
            let unmapped = || refuse(GateRefusal::unmapped_certificate());
            return self.holder_of(login, certificate).map_or_else(unmapped, Ok);
        };
        self.check_encryption(request)?;
        let session = token_of(request.headers);
        let checked = match session {
            Some(token) => self.sessions.find(token, login, *address).await,
            None => {
                let credential = String::from_utf8_lossy(credential.as_bytes());
                login.authenticator.check_http(&credential, *address).await
            }
        };
        match checked {
            Ok(login) => Ok(AdminUser { session, ..login.into() }),
            Err(error @ LoginError::Unavailable(_)) => refuse(GateRefusal::of_login(&error)),
            Err(_) if session.is_some() => {
                let text = "this session has ended, or belongs to another node; log in again";
                refuse(GateRefusal::invalid_credential(text))
            }
            Err(error) => {
                tracing::info!(target: LOG_TARGET, client = %address, %error, "a login failed");
                let refusal = refuse(GateRefusal::of_login(&error));
                delay(FAILURE_DELAY).await;
                refusal
            }
        }
    }

    fn holder_of(&self, users: &AdminLogin, certificate: &PeerCertificate) -> Option<AdminUser> {
        let tls = self.security.tls.as_ref()?;
        let own = tls.certificates.own().filter(|_| self.security.trusts_own_certificate);
        let is_node = own.is_some_and(|own| is_same_holder(&own, certificate));
        let principal = match is_node {
            true => Principal::user(certificate.subject()),
            false => tls.principal_of(certificate)?,
        };
        Some(AdminUser { is_node, ..users.authenticator.login_by_certificate(principal).into() })
    }

    fn authorize(
        &self,
        login: &AdminLogin,
        request: AdminRequest<'_>,
        user: &AdminUser,
        right: AdminRight,
    ) -> Result<(), HttpRefusal> {
        let (authorizer, operation) = match (right, login.authorizer.as_deref()) {
            _ if user.is_node => return Ok(()),
            (AdminRight::SuperUser(_), _) => (&self.without_acls, AclOperation::ClusterAction),
            (_, None) => return Ok(()),
            (AdminRight::Describe, Some(authorizer)) => (authorizer, AclOperation::Describe),
            (AdminRight::Alter(_), Some(authorizer)) => (authorizer, AclOperation::Alter),
        };
        let (principal, is_loaded) = (&user.principal, authorizer.version() > 0);
        if authorizer.authorize_cluster(request.by(user), operation) {
            return Ok(());
        }
        let (status, reason) = match right {
            AdminRight::SuperUser(_) => (
                StatusCode::FORBIDDEN,
                format!(
                    "{principal} is not in security.super_users; only they reach the controllers \
                     through this port"
                ),
            ),
            _ if !is_loaded => (
                StatusCode::SERVICE_UNAVAILABLE,
                "this node has not loaded the ACLs yet; retry, or ask as a super user".to_owned(),
            ),
            _ => (
                StatusCode::FORBIDDEN,
                format!("{principal} lacks {operation} on the cluster; see `ottla acl check`"),
            ),
        };
        Err((status, reason + "\n"))
    }

    fn refuse(&self, request: AdminRequest<'_>, refusal: GateRefusal) -> HttpRefusal {
        let answer = (refusal.status, refusal.text + "\n");
        match refusal.reason {
            Some(reason) => self.deny(request, reason, answer),
            None => answer,
        }
    }

    /// Audits the refusal of a client that has not authenticated.
    pub fn deny(
        &self,
        request: AdminRequest<'_>,
        reason: &'static str,
        refusal: HttpRefusal,
    ) -> HttpRefusal {
        if self.security.is_audited {
            self.without_acls.audit_refusal(request.by(&AdminUser::anonymous()), reason);
        }
        refusal
    }
}

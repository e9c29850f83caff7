//! The JSON API under `/v1`, for the console and for commands.
//!
//! An operation is a function from an input type to an output type, and a row in [`table`], or in the table of a feature. Dispatch, scope, rights and
//! the OpenAPI file all follow from that row. Names are in the query or the body, never in the path: a group may be
//! called `..`. The exception is the name of a link, whose characters are all safe there.
//!
//! Operations on topics, groups, users and schemas call the broker's service layer as the request's user, so Kafka's ACLs and
//! quotas apply. A read ends with its user's credential.

mod aliases;
mod cluster;
mod cuts;
mod dependents;
mod error;
mod events;
mod groups;
mod jobs;
mod list;
mod login;
mod namespaces;
mod newest;
mod openapi;
mod operation;
mod position;
mod produce;
mod record_cursor;
mod record_page;
mod record_schemas;
mod records;
mod reset;
mod schema_changes;
mod schemas;
mod security;
mod security_changes;
mod streams_groups;
pub mod table;
mod topic_changes;
mod topics;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use axum::body::to_bytes;
use axum::extract::Request;
use axum::http::{HeaderMap, Method, header};
use axum::response::{IntoResponse as _, Response};
use ottla_authorizer::AuditEntry;
use ottla_model::admin_port::NAMESPACE_HEADER;
use ottla_model::{ClientKey, NamespaceName};
use ottla_monitor::ClusterReporter;
use ottla_registry::Registry;
use ottla_service::{Caller, FairSemaphore, QuotaUse, Service};
use tokio::time::timeout;

use self::table::OPERATIONS;
use super::connections::{AdminClient, ConnectionLife};
use super::feature::AdminFeature;
use super::gate::AdminRequest;
use super::user::AdminUser;
use super::{COMMAND_HEADER, Shared, handlers};
use crate::limits::{
    BODY_BYTES_MAX, LOGIN_TURNS, LONG_OPERATION_TIME_MAX, OPEN_BODY_BYTES_MAX, OPERATION_TIME_MAX,
    OPERATION_TURNS, QUOTA_WAIT_MAX, REQUEST_QUOTA_WAIT_MAX,
};

pub use axum::http::StatusCode;
pub use ottla_client::admin_operation::AdminOperation;

pub use self::cluster::{
    ClientList, DiagnosticsQuery, FindingsQuery, LogFilterChange, LogFilterOutcome, NodeList,
};
pub use self::cuts::{CutName, CutQuery, CutRequest};
pub use self::dependents::{DependentList, DependentsFinder, DependentsQuery, TopicDependent};
pub use self::error::{ApiError, ApiResult};
pub use self::jobs::{AcknowledgedRecords, NamedJob};
pub use self::list::{ApiList, ListQuery, PageLimit, UpTo, all_pages};
pub use self::openapi::openapi;
pub use self::operation::{
    ApiOperation, ApiRight, NoFields, OperationScope, PendingJson, decode, encode, integer,
    schemas_of,
};
pub use self::security::{Revocation, RevocationOutcome};
pub use super::gate::AdminRight;

const NO_BROKER: &str =
    "no broker runs on this node, or it is still starting; use the admin port of a broker";

const CREDENTIAL_ENDED: &str = "the credential has ended during the request; log in again";

/// The turns of operations, which go round the users. None is held beyond the time of its operation.
pub(super) struct ApiTurns {
    lists: FairSemaphore,
    logins: FairSemaphore,
    /// One batch is decompressed at a time.
    decoding: FairSemaphore,
    /// The long operations, which must not delay the lists.
    scans: FairSemaphore,
}

impl Default for ApiTurns {
    fn default() -> Self {
        let [lists, logins, decoding] = [OPERATION_TURNS, LOGIN_TURNS, 1].map(FairSemaphore::new);
        let scans = FairSemaphore::new(OPERATION_TURNS);
        Self { lists, logins, decoding, scans }
    }
}

/// One request, for its operation.
pub struct ApiCall {
    shared: Shared,
    operation: &'static ApiOperation,
    /// The `{name}` of the path; empty without one.
    name: String,
    client: AdminClient,
    headers: HeaderMap,
    user: AdminUser,
    /// The namespace that the request names, if that is not the user's own.
    entered: Option<NamespaceName>,
    /// Whether the operation has said that this request only checks something.
    is_dry_run: AtomicBool,
}

/// The operations of the core, and then those of each feature.
fn all_operations(features: &[AdminFeature]) -> impl Iterator<Item = &'static ApiOperation> {
    OPERATIONS.iter().chain(features.iter().flat_map(|feature| feature.operations))
}

/// No feature may replace an operation, whose right it could lower.
pub(super) fn assert_distinct(features: &[AdminFeature]) {
    let mut lines = BTreeSet::new();
    for operation in all_operations(features) {
        assert!(lines.insert(operation.line), "{} has two operations", operation.line);
    }
}

pub(super) async fn serve(shared: Shared, request: Request) -> Response {
    let at_path: Vec<_> = all_operations(&shared.features)
        .filter(|one| one.name_in(request.uri().path()).is_some())
        .collect();
    let Some(operation) = at_path.iter().find(|one| one.method() == request.method()) else {
        if at_path.is_empty() {
            return ApiError::new(StatusCode::NOT_FOUND, "no such operation; see /v1/openapi.json")
                .into_response();
        }
        let allowed = at_path.iter().map(|one| one.method()).collect::<Vec<_>>().join(", ");
        let error =
            ApiError::new(StatusCode::METHOD_NOT_ALLOWED, format!("this path takes {allowed}"));
        return ([(header::ALLOW, allowed)], error).into_response();
    };
    match timeout(operation.time_max(), run(shared, operation, request)).await {
        Ok(Ok(json)) => ([(header::CONTENT_TYPE, "application/json")], json).into_response(),
        Ok(Err(error)) => error.into_response(),
        Err(_)
            if matches!(
                operation.right,
                ApiRight::Change
                    | ApiRight::Write
                    | ApiRight::Administer
                    | ApiRight::Operate(_)
                    | ApiRight::Confidential(AdminRight::Alter(_), _)
            ) =>
        {
            let message = "timed out; the change may or may not be made, so check before you retry";
            ApiError::from(message.to_owned()).into_response()
        }
        Err(_) => {
            ApiError::from("timed out; see `ottla doctor`, and retry".to_owned()).into_response()
        }
    }
}

async fn run(
    shared: Shared,
    operation: &'static ApiOperation,
    request: Request,
) -> ApiResult<Vec<u8>> {
    let (mut head, body) = request.into_parts();
    let client = head.extensions.remove().expect("a connection names its client");
    let user = AdminUser::anonymous();
    let name = operation.name_in(head.uri.path()).unwrap_or_default().to_owned();
    let mut call = ApiCall {
        shared,
        operation,
        name,
        client,
        headers: head.headers,
        user,
        entered: None,
        is_dry_run: AtomicBool::new(false),
    };
    let entry = call.admit().await?;
    let max = if operation.has_header() { BODY_BYTES_MAX } else { OPEN_BODY_BYTES_MAX };
    let too_long =
        |_| ApiError::invalid(format!("the body is incomplete, or longer than {max} bytes"));
    let input = match head.method {
        Method::GET | Method::DELETE => head.uri.query().unwrap_or_default().to_owned().into(),
        _ => to_bytes(body, max).await.map_err(too_long)?,
    };
    if head.method != Method::GET && !call.shared.gate.is_current(&call.user) {
        return Err(ApiError::new(StatusCode::UNAUTHORIZED, CREDENTIAL_ENDED));
    }
    if operation.is_long() {
        head.extensions.get().into_iter().for_each(ConnectionLife::extend);
    }
    let entry = match operation.right {
        ApiRight::Session(_) => entry,
        ApiRight::Confidential(..) if call.name.is_empty() => entry,
        ApiRight::Confidential(_, key) => entry.with(key, &call.name),
        _ => entry.with("input", String::from_utf8_lossy(&input)),
    };
    let entry = match &call.entered {
        Some(namespace) => entry.with("namespace", namespace),
        None => entry,
    };
    let ended = call.shared.gate.until_ended(&call.user, call.client.peer.certificate.as_deref());
    let result = tokio::select! {
        biased;
        () = ended, if head.method == Method::GET => {
            Err(ApiError::new(StatusCode::UNAUTHORIZED, CREDENTIAL_ENDED))
        }
        result = call.execute(&input) => result,
    };
    match call.is_dry_run.load(Ordering::Relaxed) {
        true => entry.discard(),
        false => entry.finish(&result.as_ref().map_err(|error| error.status)),
    }
    result
}

/// The result of a call of the service layer with one element.
fn only<T>(mut results: Vec<T>) -> T {
    results.pop().expect("every element of a request has a result")
}

impl ApiCall {
    /// The name in the request's path; empty for an operation without one.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Keeps this request out of the audit log's changes, because it changes nothing. Denials are still logged.
    pub fn mark_as_dry_run(&self) {
        self.is_dry_run.store(true, Ordering::Relaxed);
    }

    /// The [`AdminFeature::state`] of this type.
    ///
    /// # Panics
    /// When no feature has one.
    pub fn state<T: 'static>(&self) -> &T {
        let mut states = self.shared.features.iter().filter_map(|feature| feature.state.as_deref());
        states
            .find_map(|state| state.downcast_ref())
            .expect("the operation's feature has this state")
    }

    fn request(&self) -> AdminRequest<'_> {
        AdminRequest { client: &self.client, headers: &self.headers, line: self.operation.line }
    }

    /// Finds the user, and checks the operation's right.
    async fn admit(&mut self) -> ApiResult<AuditEntry> {
        use ApiRight::{
            Administer, ByAcl, Change, Cluster, Confidential, Login, Open, Operate, Records,
            Search, Session, Write,
        };
        let (gate, right) = (&self.shared.gate, self.operation.right);
        match right {
            Open | Login => gate.check_origin(self.request())?,
            _ => self.user = gate.identify(self.request()).await?,
        }
        self.entered = self.admit_to_scope()?;
        let (security, is_change) =
            (&gate.security, self.operation.has_header() && self.operation.method() != "GET");
        let refusal = match right {
            Records | Change | Write if !security.has_console => {
                "console.enabled is false on this node"
            }
            // This port would bypass the logins of the Kafka listeners.
            ByAcl | Search | Records | Change | Write | Confidential(..) | Administer
            | Operate(_)
                if security.is_audited && security.login.is_none() =>
            {
                "this node has security, and its admin port has no logins; set admin.authentication"
            }
            _ if is_change && self.is_read_only() => {
                "without security, this API is read-only beyond loopback; connect on the node's own machine, or set security.bootstrap_user"
            }
            Change | Administer | Operate(_) | Write
                if !self.headers.contains_key(COMMAND_HEADER) =>
            {
                "this request needs the header ottla-command, with any value"
            }
            Cluster(right) | Confidential(right, _) => return self.grant(right),
            Session(action) | Operate(action) => {
                return Ok(gate.audit(self.request(), &self.user, action));
            }
            _ => return Ok(AuditEntry::disabled()),
        };
        Err(ApiError::new(StatusCode::FORBIDDEN, refusal))
    }

    /// Keeps a namespace's user out of the cluster. Returns the other namespace that the request names.
    fn admit_to_scope(&self) -> ApiResult<Option<NamespaceName>> {
        match self.operation.scope {
            OperationScope::Neutral => return Ok(None),
            OperationScope::Namespace => {}
            OperationScope::WholeCluster => {
                self.shared.gate.refuse_tenant(self.request(), &self.user)?
            }
        }
        let Some(named) = self.headers.get(NAMESPACE_HEADER) else { return Ok(None) };
        let named =
            NamespaceName::new(&String::from_utf8_lossy(named.as_bytes())).map_err(|error| {
                ApiError::invalid(format!("the header {NAMESPACE_HEADER}: {error}"))
            })?;
        if named == self.user.namespace() {
            return Ok(None);
        }
        self.shared.gate.refuse_tenant(self.request(), &self.user)?;
        if self.operation.scope == OperationScope::WholeCluster {
            return Err(ApiError::invalid(format!(
                "this operation is about the whole cluster; send it without namespace {named}"
            )));
        }
        Ok(Some(named))
    }

    fn grant(&self, right: AdminRight) -> ApiResult<AuditEntry> {
        let gate = &self.shared.gate;
        Ok(match self.operation.scope == OperationScope::Namespace && self.user.is_tenant() {
            true => gate.begin(self.request(), &self.user, right)?,
            false => gate.grant(self.request(), &self.user, right)?,
        })
    }

    /// Whether an unknown client is on another machine. A proxy on this one says so in a header.
    fn is_read_only(&self) -> bool {
        let is_proxied = ["forwarded", "x-forwarded-for", "x-forwarded-proto", "x-real-ip"]
            .iter()
            .any(|name| self.headers.contains_key(*name));
        self.shared.gate.security.login.is_none()
            && (is_proxied || !self.client.peer.address.is_loopback())
    }

    /// Runs the operation. One of the service layer waits for its user's quotas first, and then for a turn.
    async fn execute(&self, input: &[u8]) -> ApiResult<Vec<u8>> {
        let operation = (self.operation.run)(self, input);
        let wanted = match self.operation.right {
            ApiRight::Records => QuotaUse::Read,
            ApiRight::Write => QuotaUse::Write,
            ApiRight::ByAcl | ApiRight::Search | ApiRight::Change => QuotaUse::Request,
            _ if self.user.is_tenant() && self.operation.scope == OperationScope::Namespace => {
                QuotaUse::Request
            }
            _ => return operation.await,
        };
        // The operation reports a node without a broker.
        let Ok((service, caller)) = self.caller() else { return operation.await };
        match service.quota_pause(&caller, wanted) {
            pause if pause > QUOTA_WAIT_MAX => return Err(ApiError::throttled(pause)),
            pause if pause.is_zero() => {}
            pause if service.quota_pause(&caller, QuotaUse::Request) > REQUEST_QUOTA_WAIT_MAX => {
                return Err(ApiError::throttled(pause));
            }
            pause => ottla_env::delay(pause).await,
        }
        let turns = &self.shared.turns;
        let turns = if self.operation.is_long() { &turns.scans } else { &turns.lists };
        // Changes of several steps can wait for long, and must not delay searches.
        let _turn = match self.operation.right {
            ApiRight::Operate(_)
            | ApiRight::Administer
            | ApiRight::Cluster(_)
            | ApiRight::Confidential(..) => None,
            _ => Some(turns.acquire(self.key()).await),
        };
        let output = service.timed(&caller, operation).await?;
        service.check_namespace(&caller)?;
        Ok(output)
    }

    /// The client, for turns that go round the users.
    pub fn key(&self) -> ClientKey {
        ClientKey::of_peer(self.client.peer.address).with_principal(&self.user.principal)
    }

    async fn reporter(&self) -> ApiResult<&ClusterReporter> {
        Ok(handlers::reporter(&self.shared).await?)
    }

    /// The broker of this node, and the user as its caller in the request's namespace.
    pub fn caller(&self) -> ApiResult<(Arc<Service>, Caller)> {
        let service = self.shared.sources.service.get().and_then(Weak::upgrade);
        let service = service.ok_or_else(|| NO_BROKER.to_owned())?;
        let address = SocketAddr::new(self.client.peer.address, 0);
        let mut caller =
            service.local_caller(self.user.principal.clone(), address, "ottla-console");
        caller.api = self.operation.line;
        self.user.login.iter().for_each(|login| caller.log_in(Arc::clone(login)));
        if let Some(namespace) = &self.entered {
            caller = service.enter_namespace(&caller, namespace.as_str())?;
        }
        Ok((service, caller))
    }

    /// The schema registry of that broker. It needs no listener.
    fn registry(&self) -> ApiResult<Arc<Registry>> {
        let registry = self.shared.sources.registry.get().and_then(Weak::upgrade);
        Ok(registry.ok_or_else(|| NO_BROKER.to_owned())?)
    }
}

impl ApiOperation {
    /// Whether a request needs [`COMMAND_HEADER`].
    fn has_header(&self) -> bool {
        matches!(
            self.right,
            ApiRight::Change
                | ApiRight::Write
                | ApiRight::Administer
                | ApiRight::Operate(_)
                | ApiRight::Cluster(AdminRight::Alter(_))
                | ApiRight::Confidential(AdminRight::Alter(_), _)
        )
    }

    fn time_max(&self) -> Duration {
        if self.is_long() { LONG_OPERATION_TIME_MAX } else { OPERATION_TIME_MAX }
    }

    /// Whether it waits for a distant source, or reads or changes thousands of things.
    fn is_long(&self) -> bool {
        matches!(self.right, ApiRight::Confidential(..) | ApiRight::Operate(_) | ApiRight::Search)
            || self.line == "DELETE /v1/namespace"
    }
}

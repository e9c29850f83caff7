//! The JSON API under `/v1`, for the console and for commands.
//!
//! An operation is a function from an input type to an output type, and a row in `table`. Dispatch, rights and the
//! OpenAPI file all follow from that row. Names are in the query or the body, never in the path: a group may be
//! called `..`.
//!
//! Operations on topics, groups and users call the broker's service layer as the request's user, so Kafka's ACLs decide.

mod cluster;
mod error;
mod groups;
mod list;
mod login;
mod openapi;
mod position;
mod record_page;
mod records;
mod reset;
mod security;
mod table;
mod topics;

use std::net::SocketAddr;
use std::sync::{Arc, Weak};

use axum::body::to_bytes;
use axum::extract::Request;
use axum::http::{HeaderMap, Method, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use ottla_authorizer::AuditEntry;
use ottla_broker::service::{Caller, RequestSummary, Service, Verdict};
use ottla_model::Principal;
use ottla_monitor::ClusterReporter;
use ottla_wire::apis::ApiKind;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

pub use self::cluster::{ClientList, LogFilterChange, LogFilterOutcome, NodeList};
use self::error::{ApiError, ApiResult};
pub use self::list::ApiList;
pub use self::openapi::openapi;
use self::table::{ApiOperation, ApiRight, OPERATIONS};
use super::connections::AdminClient;
use super::gate::{AdminRequest, AdminRight, AdminUser};
use super::{COMMAND_HEADER, Shared, handlers};
use crate::limits::{
    BODY_BYTES_MAX, LOGIN_TURNS, OPEN_BODY_BYTES_MAX, OPERATION_TIME_MAX, OPERATION_TURNS,
};

/// The turns of operations, in the order of their arrival. None is held beyond [`OPERATION_TIME_MAX`].
pub(super) struct ApiTurns {
    lists: Semaphore,
    logins: Semaphore,
    /// One batch is decompressed at a time.
    decoding: Arc<Semaphore>,
}

impl Default for ApiTurns {
    fn default() -> Self {
        let [lists, logins, decoding] = [OPERATION_TURNS, LOGIN_TURNS, 1].map(Semaphore::new);
        Self { lists, logins, decoding: Arc::new(decoding) }
    }
}

/// One request, for its operation.
struct ApiCall {
    shared: Shared,
    operation: &'static ApiOperation,
    client: AdminClient,
    headers: HeaderMap,
    user: AdminUser,
}

pub(super) async fn serve(shared: Shared, request: Request) -> Response {
    let at_path: Vec<_> =
        OPERATIONS.iter().filter(|one| one.path() == request.uri().path()).collect();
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
    match timeout(OPERATION_TIME_MAX, run(shared, operation, request)).await {
        Ok(Ok(json)) => ([(header::CONTENT_TYPE, "application/json")], json).into_response(),
        Ok(Err(error)) => error.into_response(),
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
    let user = Principal::anonymous().into();
    let mut call = ApiCall { shared, operation, client, headers: head.headers, user };
    let entry = call.admit().await?;
    let max = if operation.has_header() { BODY_BYTES_MAX } else { OPEN_BODY_BYTES_MAX };
    let too_long =
        |_| ApiError::invalid(format!("the body is incomplete, or longer than {max} bytes"));
    let input = match head.method {
        Method::GET | Method::DELETE => head.uri.query().unwrap_or_default().to_owned().into(),
        _ => to_bytes(body, max).await.map_err(too_long)?,
    };
    // After the body: a slow sender holds no turn.
    let _turn = match operation.right {
        ApiRight::ByAcl | ApiRight::Records | ApiRight::Offsets => call.turn().await,
        _ => None,
    };
    let entry = entry.with("input", String::from_utf8_lossy(&input));
    let result = (operation.run)(&call, &input).await;
    entry.finish(&result.as_ref().map_err(|error| error.status));
    result
}

impl ApiCall {
    fn request(&self) -> AdminRequest<'_> {
        AdminRequest { client: &self.client, headers: &self.headers, line: self.operation.line }
    }

    /// Finds the user, and checks the operation's right.
    async fn admit(&mut self) -> ApiResult<AuditEntry> {
        use ApiRight::{ByAcl, Cluster, Offsets, Open, Records};
        let (gate, right) = (&self.shared.gate, self.operation.right);
        match right {
            Open => gate.check_origin(self.request())?,
            _ => self.user = gate.identify(self.request()).await?,
        }
        let (security, is_change) =
            (&gate.security, self.operation.has_header() && self.operation.method() != "GET");
        let refusal = match right {
            Records | Offsets if !security.has_console => "console.enabled is false on this node",
            // This port would bypass the logins of the Kafka listeners.
            ByAcl | Records | Offsets if security.is_audited && security.login.is_none() => {
                "this node has security, and its admin port has no logins; set admin.authentication"
            }
            _ if is_change && self.is_read_only() => {
                "without security, this API is read-only beyond loopback; connect on the node's own machine, or set security.bootstrap_user"
            }
            Offsets if !self.headers.contains_key(COMMAND_HEADER) => {
                "this request needs the header ottla-command, with any value"
            }
            Cluster(right) => return Ok(gate.grant(self.request(), &self.user, right)?),
            _ => return Ok(AuditEntry::disabled()),
        };
        Err(ApiError::new(StatusCode::FORBIDDEN, refusal))
    }

    /// Whether an unknown client is on another machine. A proxy on this one says so in a header.
    fn is_read_only(&self) -> bool {
        let is_proxied = ["forwarded", "x-forwarded-for", "x-forwarded-proto", "x-real-ip"]
            .iter()
            .any(|name| self.headers.contains_key(*name));
        self.shared.gate.security.login.is_none()
            && (is_proxied || !self.client.address.is_loopback())
    }

    async fn turn(&self) -> Option<SemaphorePermit<'_>> {
        self.shared.turns.lists.acquire().await.ok()
    }

    async fn reporter(&self) -> ApiResult<&ClusterReporter> {
        Ok(handlers::reporter(&self.shared).await?)
    }

    /// The broker of this node, and the user as its caller.
    async fn service(&self) -> ApiResult<(Arc<Service>, Caller)> {
        let service = self.shared.sources.service.get().and_then(Weak::upgrade);
        let service = service.ok_or_else(|| {
            "no broker runs on this node; use the admin port of a broker".to_owned()
        })?;
        let (address, api) = (SocketAddr::new(self.client.address, 0), self.operation.line);
        let caller = Caller {
            api,
            ..service.local_caller(self.user.principal.clone(), address, "ottla-console")
        };
        match service.admit(&caller, RequestSummary { api, kind: ApiKind::Call, bytes: 0 }) {
            Verdict::Admit => {}
            Verdict::Throttle(pause) => ottla_env::delay(pause).await,
            Verdict::Refuse { error, .. } => return Err(error.into()),
        }
        Ok((service, caller))
    }
}

impl ApiOperation {
    /// Whether a request needs [`COMMAND_HEADER`].
    fn has_header(&self) -> bool {
        matches!(self.right, ApiRight::Offsets | ApiRight::Cluster(AdminRight::Alter(_)))
    }
}

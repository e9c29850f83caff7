//! The table of all routes. Routers are built from it alone, so no route lacks a right.
//! Each right here is one on the whole cluster, which no user of a namespace has.
//!
//! The API has a table of its own, with the right of each operation.

use axum::Router;
use axum::extract::{Request, State};
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{MethodRouter, get, post};
use ottla_model::admin_port::realm_of;

use super::connections::{AdminClient, PortPurpose};
use super::gate::{AdminRequest, AdminRight};
use super::{Shared, api, console, handlers, tunnel};

const CLUSTER_METRICS: &str = "/metrics/cluster";

/// One route.
pub(super) struct AdminRoute {
    pub path: &'static str,
    /// `None`: anybody may call it, under any host name.
    pub right: Option<AdminRight>,
    handler: MethodRouter<Shared>,
}

pub(super) fn routes() -> Vec<AdminRoute> {
    use AdminRight::{Alter, Describe, SuperUser};
    let route = |path, right, handler| AdminRoute { path, right, handler };
    vec![
        route("/livez", None, get(async || "ok\n")),
        route("/readyz", None, get(handlers::readyz)),
        route("/metrics", None, get(handlers::metrics)),
        route(CLUSTER_METRICS, Some(Describe), get(handlers::cluster_metrics)),
        route("/cluster", Some(Describe), get(handlers::cluster)),
        route("/cluster/health", Some(Describe), get(handlers::health)),
        route("/cluster/usage", Some(Describe), get(handlers::usage)),
        route("/nodes/absent", Some(Describe), get(handlers::absent)),
        route("/quorum/{order}/{raft_id}", Some(Alter("AlterQuorum")), post(handlers::quorum)),
        route("/nodes/{order}/{node}", Some(Alter("AlterNode")), post(handlers::node)),
        route("/tunnel/{address}", Some(SuperUser("OpenTunnel")), post(tunnel::open)),
    ]
}

pub(super) fn router(purpose: PortPurpose, shared: &Shared) -> Router {
    let mut router = Router::new();
    for AdminRoute { path, right, handler } in routes() {
        let handler = match (right, purpose) {
            (None, _) => handler,
            (Some(right), PortPurpose::Admin) => {
                handler.route_layer(from_fn_with_state((shared.clone(), right), guard))
            }
            (Some(_), PortPurpose::Monitoring)
                if path == CLUSTER_METRICS && shared.gate.security.exposes_names =>
            {
                handler
            }
            (Some(_), PortPurpose::Monitoring) => continue,
        };
        router = router.route(path, handler);
    }
    let not_found = "not found; this port has only /livez, /readyz and /metrics, and admin.listen has the \
                     rest; monitoring.expose_names adds /metrics/cluster\n";
    let router = match purpose {
        PortPurpose::Admin => router.fallback(api_or_console),
        PortPurpose::Monitoring => {
            router.fallback(async move || (StatusCode::NOT_FOUND, not_found))
        }
    };
    router.with_state(shared.clone())
}

async fn api_or_console(State(shared): State<Shared>, request: Request) -> Response {
    let path = request.uri().path();
    if path.starts_with(ottla_client::admin_operation::API_PREFIX) {
        return console::protected(Box::pin(api::serve(shared, request)).await);
    }
    let is_read = matches!(*request.method(), Method::GET | Method::HEAD);
    let file = console::file(path, &shared.features)
        .filter(|_| is_read && shared.gate.security.has_console);
    let not_found = "not found; try /livez, /readyz, /metrics or /cluster\n";
    file.unwrap_or_else(|| (StatusCode::NOT_FOUND, not_found).into_response())
}

/// Passes a request through the gate, and audits the outcome of a change.
async fn guard(
    State((shared, right)): State<(Shared, AdminRight)>,
    request: Request,
    next: Next,
) -> Response {
    let (mut head, body) = request.into_parts();
    let client = head.extensions.get::<AdminClient>().expect("a connection names its client");
    // The router answers a wrong method with 405, and calls no handler.
    let is_change = head.method == Method::POST;
    let line = format!("{} {}", head.method, head.uri.path());
    let asked = AdminRequest { client, headers: &head.headers, line: &line };
    let right = if is_change { right } else { AdminRight::Describe };
    let (user, entry) = match shared.gate.admit(asked, right).await {
        Ok(admitted) => admitted,
        Err(refusal) => return challenged(refusal.into_response(), &shared),
    };
    head.extensions.insert(user);
    let response = next.run(Request::from_parts(head, body)).await;
    match response.status() {
        // No leader has answered in time, and the order may have been executed.
        StatusCode::SERVICE_UNAVAILABLE => drop(entry),
        status => entry.finish(&if status.as_u16() < 400 { Ok(()) } else { Err(status) }),
    }
    response
}

/// Adds the challenge to a 401.
fn challenged(mut response: Response, shared: &Shared) -> Response {
    let cluster = shared.sources.roll.get().and_then(|roll| roll.peers.local().cluster());
    let realm =
        cluster.map_or_else(|| "ottla".to_owned(), |id| realm_of(&id.to_string()).to_owned());
    if response.status() == StatusCode::UNAUTHORIZED
        && let Ok(challenge) = HeaderValue::try_from(format!("Basic realm=\"{realm}\""))
    {
        response.headers_mut().insert(header::WWW_AUTHENTICATE, challenge);
    }
    response
}

//! The far end of a tunnel: it passes the calls of a command to a node, and names the command's user in each.

use hyper::body::Incoming;
use hyper::header::HeaderValue;
use hyper::service::service_fn;
use hyper::{HeaderMap, Request};
use hyper_util::rt::{TokioIo, TokioTimer};
use ottla_env::VitalTasks;
use ottla_model::Principal;

use crate::connection_tasks::ConnectionTasks;
use crate::limits::{
    CONNECTION_WINDOW_BYTES, KEEP_ALIVE_INTERVAL, KEEP_ALIVE_TIMEOUT, STREAM_WINDOW_BYTES,
    WAITING_CALLS_PER_CONNECTION_MAX,
};
use crate::{NodeStream, Operator};

/// Its value is the operator's address, a space, and its principal. Nodes of earlier versions ignore it.
const OPERATOR_HEADER: &str = "ottla-operator";

/// Passes calls until one of the connections ends.
///
/// # Errors
/// The failure of a connection.
pub async fn relay(
    command: impl NodeStream,
    node: Box<dyn NodeStream>,
    operator: &Operator,
    vital: VitalTasks,
) -> Result<(), String> {
    let text =
        format!("{} {}", operator.address, ottla_model::printable(operator.principal.as_str()));
    let name = HeaderValue::from_bytes(text.as_bytes()).map_err(|error| error.to_string())?;
    let (_lifeline, tasks) = ConnectionTasks::new(vital);
    let mut client = hyper::client::conn::http2::Builder::new(tasks.clone());
    client
        .timer(TokioTimer::new())
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .keep_alive_interval(KEEP_ALIVE_INTERVAL)
        .keep_alive_timeout(KEEP_ALIVE_TIMEOUT);
    let opened = client.handshake::<_, Incoming>(TokioIo::new(node)).await;
    let (sender, to_node) = opened.map_err(|error| error.to_string())?;
    let service = service_fn(move |mut request: Request<Incoming>| {
        request.headers_mut().insert(OPERATOR_HEADER, name.clone());
        sender.clone().send_request(request)
    });
    let mut server = hyper::server::conn::http2::Builder::new(tasks);
    server
        .auto_date_header(false)
        .max_concurrent_streams(WAITING_CALLS_PER_CONNECTION_MAX)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES);
    let ended = tokio::select! {
        biased;
        ended = server.serve_connection(TokioIo::new(command), service) => ended,
        ended = to_node => ended,
    };
    ended.map_err(|error| error.to_string())
}

/// The operator whose call another node has passed on.
pub(crate) fn relayed_operator(headers: &HeaderMap) -> Option<Operator> {
    let text = str::from_utf8(headers.get(OPERATOR_HEADER)?.as_bytes()).ok()?;
    let (address, principal) = text.split_once(' ')?;
    Some(Operator { principal: Principal::parse(principal)?, address: address.parse().ok()? })
}

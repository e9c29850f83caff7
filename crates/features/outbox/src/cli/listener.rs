//! The listener of `--monitoring-listen`: `/livez`, `/readyz` and `/metrics`, as on a node.

use std::convert::Infallible;
use std::pin::pin;

use futures_util::{StreamExt, stream};
use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use ottla_env::delay;
use ottla_env::net::{Listener, Socket};
use tokio::time::timeout;

use crate::RelayMonitor;
use crate::limits::{MONITORING_CONNECTIONS_MAX, MONITORING_TIME_MAX, RETRY_PAUSE_MIN};

/// Answers one request on each connection. It never returns.
pub(super) async fn serve(listener: &Listener, monitor: &RelayMonitor) {
    let accept = async |()| loop {
        match listener.accept().await {
            Ok((socket, _)) => return Some((socket, ())),
            Err(_) => delay(RETRY_PAUSE_MIN).await,
        }
    };
    let sockets = pin!(stream::unfold((), accept));
    sockets.for_each_concurrent(MONITORING_CONNECTIONS_MAX, |socket| answer(socket, monitor)).await;
}

async fn answer(socket: Socket, monitor: &RelayMonitor) {
    let service = service_fn(|request: Request<Incoming>| {
        let response = respond(request.method(), request.uri().path(), monitor);
        std::future::ready(Ok::<_, Infallible>(response))
    });
    let served =
        http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(socket), service);
    let outcome = timeout(MONITORING_TIME_MAX, Box::pin(served)).await;
    tracing::debug!(?outcome, "a connection of the monitoring listener has ended");
}

fn respond(method: &Method, path: &str, monitor: &RelayMonitor) -> Response<String> {
    let (status, body) = match (path, monitor.obstacle()) {
        _ if method != Method::GET && method != Method::HEAD => {
            (StatusCode::METHOD_NOT_ALLOWED, "use GET\n".to_owned())
        }
        ("/livez", _) | ("/readyz", None) => (StatusCode::OK, "ok\n".to_owned()),
        ("/readyz", Some(obstacle)) => (StatusCode::SERVICE_UNAVAILABLE, format!("{obstacle}\n")),
        ("/metrics", _) => (StatusCode::OK, monitor.metrics()),
        _ => (StatusCode::NOT_FOUND, "the paths are /livez, /readyz and /metrics\n".to_owned()),
    };
    let mut response = Response::new(body);
    *response.status_mut() = status;
    let text = HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");
    response.headers_mut().insert(CONTENT_TYPE, text);
    response
}

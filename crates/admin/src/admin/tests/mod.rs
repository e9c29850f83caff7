//! The listener on loopback.

mod secured;

use ottla_telemetry::FaultKind;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::*;
use crate::limits::ADMIN_CONNECTIONS_MAX;

async fn start() -> Admin {
    let any = SocketAddr::from(([127, 0, 0, 1], 0));
    let listener = ottla_env::net::listen(any).unwrap();
    Admin::start((listener, None), AdminSecurity::default(), Metrics::new(), Vec::new()).unwrap()
}

async fn ask(admin: &Admin, path: &str) -> String {
    let mut stream = ottla_env::net::connect(admin.address()).await.unwrap();
    let request = format!("GET {path} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    answer
}

#[tokio::test]
async fn readiness_follows_the_phase_and_liveness_does_not() {
    let admin = start().await;
    for (phase, ready) in
        [(Phase::Starting, "503"), (Phase::Ready, "200"), (Phase::Draining, "503")]
    {
        admin.set_phase(phase);
        assert!(ask(&admin, "/readyz").await.starts_with(&format!("HTTP/1.1 {ready} ")));
        assert!(ask(&admin, "/livez").await.starts_with("HTTP/1.1 200 "));
    }
    admin.stop().await;
}

#[tokio::test]
async fn a_node_is_unready_for_its_own_faults_and_not_for_those_of_the_store() {
    let metrics = Metrics::new();
    let listener = ottla_env::net::listen(SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
    let admin =
        Admin::start((listener, None), AdminSecurity::default(), Arc::clone(&metrics), Vec::new())
            .unwrap();
    admin.set_phase(Phase::Ready);
    for kind in [FaultKind::StoreUnreachable, FaultKind::BucketUnproven, FaultKind::ArchiveBehind] {
        metrics.faults.begin(kind, "");
    }
    for kind in [FaultKind::SteppedAside, FaultKind::NoSession, FaultKind::NoLeader] {
        metrics.faults.begin(kind, "");
        let answer = ask(&admin, "/readyz").await;
        assert!(answer.starts_with("HTTP/1.1 503 ") && answer.contains(kind.summary()));
        metrics.faults.end(kind);
        assert!(ask(&admin, "/readyz").await.starts_with("HTTP/1.1 200 "));
    }
    admin.stop().await;
}

#[tokio::test]
async fn idle_connections_are_bounded_and_keep_no_probe_out() {
    let admin = start().await;
    let mut idle = Vec::new();
    for _ in 0..2 * ADMIN_CONNECTIONS_MAX {
        idle.push(ottla_env::net::connect(admin.address()).await.unwrap());
        // Accepted before the next one comes.
        assert!(ask(&admin, "/livez").await.starts_with("HTTP/1.1 200 "));
    }
    let mut open = 0;
    for mut connection in idle {
        let mut answer = String::new();
        let asked = connection.write_all(b"GET /livez HTTP/1.1\r\nHost: a\r\n\r\n").await;
        if asked.is_ok() && connection.read_to_string(&mut answer).await.is_ok() {
            open += usize::from(!answer.is_empty());
        }
    }
    assert!((1..ADMIN_CONNECTIONS_MAX).contains(&open), "{open}");
    admin.stop().await;
}

#[tokio::test]
async fn a_connection_without_a_request_ends_in_time() {
    let admin = start().await;
    let mut stream = ottla_env::net::connect(admin.address()).await.unwrap();
    stream.write_all(b"GET /livez HTTP/1.1\r\nHost: a").await.unwrap();
    // From now on, waits take no time.
    tokio::time::pause();
    let mut answer = Vec::new();
    // Closed, or reset.
    let _ = stream.read_to_end(&mut answer).await;
    admin.stop().await;
}

#[tokio::test]
async fn metrics_are_in_the_text_format_and_other_paths_are_not_found() {
    let admin = start().await;
    let metrics = ask(&admin, "/metrics").await;
    assert!(metrics.contains("content-type: text/plain; version=0.0.4"), "{metrics}");
    assert!(metrics.contains("ottla_build_info{commit=\"unknown\",version=\""), "{metrics}");
    let other = ask(&admin, "/nope").await;
    assert!(other.starts_with("HTTP/1.1 404 ") && other.contains("/readyz"), "{other}");
    admin.stop().await;
}

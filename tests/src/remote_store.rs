//! A local S3 server that takes as long as a remote one.
//!
//! A proxy in this process delays every request: a median of 60 ms and a 99th percentile of 200 ms, for reads and
//! writes alike.

use std::time::Duration;

use anyhow::Result;

use crate::fault_proxy::{FaultProxy, ProxyFaults};
use crate::versitygw::Versitygw;

/// The median; the proxy's 99th percentile is 3.3 times as long.
pub const LATENCY: Duration = Duration::from_millis(60);

/// No faults, but the latency of a remote store: for a proxy whose faults end.
pub fn latency() -> ProxyFaults {
    ProxyFaults { latency: LATENCY, ..ProxyFaults::default() }
}

/// Starts the proxy before a server. It ends when it is dropped.
pub async fn start(s3: &Versitygw, seed: u64) -> Result<FaultProxy> {
    start_with(s3, LATENCY, seed).await
}

/// The same with another median.
pub async fn start_with(s3: &Versitygw, latency: Duration, seed: u64) -> Result<FaultProxy> {
    let proxy = FaultProxy::start(s3.address(), seed).await?;
    proxy.set(ProxyFaults { latency, ..ProxyFaults::default() });
    Ok(proxy)
}

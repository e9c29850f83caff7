//! A broker's check that each of its advertised addresses leads to itself.
//!
//! The broker connects to the address and sends an ApiVersions request with a client id that only it knows. It checks when
//! `ottla doctor` asks, and repeats that for the observer while an address is wrong.
//!
//! An address may be valid only where the clients are. So only an answer from another broker proves a fault.

use std::io;

use futures_util::future::join_all;
use ottla_model::HostPort;
use ottla_monitor::health::{Finding, NodeQuestion};
use ottla_service::{ListenerOptions, Service};
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, timeout};

use super::limits::{ADDRESS_CHECK_PAUSE, PROBE_WAIT_MAX};

const CORRELATION_ID: [u8; 4] = *b"ottl";

/// The findings of the last check, with its time.
#[derive(Default)]
pub struct AddressCheck(Mutex<Option<(Instant, Vec<Finding>)>>);

impl AddressCheck {
    /// The findings, after a new check if one is due.
    pub async fn findings(&self, service: &Service, question: NodeQuestion) -> Vec<Finding> {
        let last = self.0.lock().clone();
        let is_stale = last.as_ref().is_some_and(|(checked, found)| {
            found.iter().any(|finding| finding.id == "wrong_address")
                && checked.elapsed() >= ADDRESS_CHECK_PAUSE
        });
        if !(question.probes_addresses || is_stale && question.takes_activity) {
            let found = last.into_iter().flat_map(|(_, found)| found);
            return found.filter(|finding| finding.id == "wrong_address").collect();
        }
        let advertised = service.advertised_addresses();
        let checks = advertised.iter().map(|(listener, address)| check(service, listener, address));
        let found: Vec<Finding> = join_all(checks).await.into_iter().flatten().collect();
        *self.0.lock() = Some((Instant::now(), found.clone()));
        found
    }
}

async fn check(
    service: &Service,
    listener: &ListenerOptions,
    address: &HostPort,
) -> Option<Finding> {
    let probe = service.expect_probe();
    // A plain request would count as a failed handshake.
    let greeting = (!listener.protocol.has_tls()).then(|| api_versions_request(&probe.client_id));
    let reached = timeout(PROBE_WAIT_MAX, greet(address, greeting.as_deref())).await;
    let advertised = format!("listener {} advertises {address}", listener.name);
    match reached.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
        Ok(()) if probe.has_arrived() || greeting.is_none() || listener.is_balanced => None,
        Ok(()) => {
            let message = format!("{advertised}, where another broker answers");
            let remedy = "give this broker an address of its own, or correct the DNS record or \
                          the port mapping; behind a load balancer, declare the listener balanced";
            Some(Finding::new("wrong_address", None, message, remedy))
        }
        Err(error) => {
            let message = format!("{advertised}, where this node does not reach itself: {error}");
            let remedy = "run `ottla cluster test` where the clients are; if that fails too, \
                          correct the advertised address";
            Some(Finding::new("address_unverified", None, message, remedy))
        }
    }
}

/// Connects, and sends the request if there is one. Fails unless a Kafka broker answers it.
async fn greet(address: &HostPort, request: Option<&[u8]>) -> io::Result<()> {
    let socket = ottla_env::net::connect_host(&address.host, address.port).await?;
    let Some(request) = request else { return Ok(()) };
    let (mut input, mut output) = socket.into_split();
    output.write_all(request).await?;
    let mut head = [0; 8];
    input.read_exact(&mut head).await?;
    match head.ends_with(&CORRELATION_ID) {
        true => Ok(()),
        false => Err(io::Error::other("the answer is not Kafka's")),
    }
}

/// Version 0, which has no body, and needs no login.
fn api_versions_request(client_id: &str) -> Vec<u8> {
    const KEY_AND_VERSION: [u8; 4] = [0, 18, 0, 0];
    let length = u16::try_from(client_id.len()).expect("a probe has a short name").to_be_bytes();
    let header = [&KEY_AND_VERSION[..], &CORRELATION_ID, &length, client_id.as_bytes()].concat();
    [&(header.len() as u32).to_be_bytes()[..], &header].concat()
}

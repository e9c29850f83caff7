//! The client of a connection.

use std::net::SocketAddr;
use std::sync::Arc;

use ottla_model::ClientKey;
use tokio::time::Instant;

use crate::limits;

/// The client of a connection, as far as it is known.
#[derive(Clone, Debug)]
pub struct ConnectionInfo {
    /// Number of the connection in this process, from 0.
    pub id: u64,
    /// When it began.
    pub accepted: Instant,
    /// The name of the listener that it came by.
    pub listener: Arc<str>,
    /// The client id of the last request, at most [`limits::CLIENT_ID_BYTES_MAX`] of it; empty when
    /// it has none.
    pub client_id: Arc<str>,
    /// The consumer's `client.rack`, from its last Fetch; empty when it has none.
    pub rack: Arc<str>,
    /// The time of its last Fetch that was redirected to the client's zone.
    pub redirected: Option<Instant>,
    /// The client's address.
    pub address: SocketAddr,
    /// The client's library, from its ApiVersions request.
    pub software: Software,
    /// API key and version of the last request, as sent.
    pub last_request: Option<(i16, i16)>,
}

impl ConnectionInfo {
    /// A connection without a request yet.
    pub fn new(id: u64, listener: Arc<str>, address: SocketAddr) -> Self {
        Self {
            id,
            accepted: Instant::now(),
            listener,
            client_id: "".into(),
            rack: "".into(),
            redirected: None,
            address,
            software: Software::default(),
            last_request: None,
        }
    }

    /// Keeps the beginning of a client id, as Kafka reads it: the bytes need not be UTF-8.
    pub fn note_client_id(&mut self, sent: &[u8]) {
        let client_id = String::from_utf8_lossy(sent);
        let client_id = &client_id[..client_id.floor_char_boundary(limits::CLIENT_ID_BYTES_MAX)];
        if *self.client_id != *client_id {
            self.client_id = client_id.into();
        }
    }

    /// Keeps the beginning of a consumer's `client.rack`.
    pub fn note_rack(&mut self, sent: &str) {
        let rack = &sent[..sent.floor_char_boundary(limits::CLIENT_ID_BYTES_MAX)];
        if *self.rack != *rack {
            self.rack = rack.into();
        }
    }

    /// The key of the client's shares: of budgets, turns and groups' memory.
    pub fn share(&self) -> ClientKey {
        ClientKey::of_address(self.address.ip())
    }

    /// The client's host as Kafka shows it: an address after a slash.
    pub fn client_host(&self) -> String {
        format!("/{}", self.address.ip())
    }
}

/// Name and version of a client library (KIP-511); empty when the client sent none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Software {
    /// For example `apache-kafka-java`.
    pub name: Arc<str>,
    /// For example `4.3.1`.
    pub version: Arc<str>,
}

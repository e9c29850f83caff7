//! The identity of a client, which every operation of the service layer takes.

use std::net::SocketAddr;
use std::sync::Arc;

use ottla_env::net::PeerClose;
use ottla_format::command::NamespaceIdentity;
use ottla_model::{BrokerAuthor, ClientKey, NamespaceName, Principal};
use ottla_sasl::{Login, LoginSource};
use tokio::time::Instant;

use crate::limits;

/// The client on whose behalf an operation runs.
#[derive(Clone, Debug)]
pub struct Caller {
    /// The authenticated identity.
    pub principal: Principal,
    /// The groups that its token names. Their ACLs apply to it.
    pub groups: Arc<[Principal]>,
    /// Its login at this node; `None` for an anonymous client, a forwarded request and background work.
    pub login: Option<Arc<Login>>,
    /// The id of the principal's namespace when it entered. A later namespace of that name is not its own.
    pub namespace_id: Option<u128>,
    /// The client id of the last request, at most [`limits::CLIENT_ID_BYTES_MAX`] of it; empty when
    /// it has none.
    pub client_id: Arc<str>,
    /// The name of the API of the last request; empty for code in the same process.
    pub api: &'static str,
    /// The client's address.
    pub address: SocketAddr,
    /// The zone that the client names as its own (a consumer's `client.rack`); empty when it names none. A tag in
    /// the client id overrides it. The listener and the address decide without either.
    pub zone: Arc<str>,
    /// The name of the listener that it came by. The client sees the brokers' endpoints of this listener.
    pub listener: Arc<str>,
    /// The client's library.
    pub software: Software,
    /// The time when it connected. A client may not know of later changes of the brokers.
    pub connected: Instant,
    /// Whether its last request changes topics in a version before KIP-599. Such a request waits for its quota, and is
    /// never refused.
    pub may_overdraw: bool,
    /// Whether the service charges its records to its quotas. A connection does that itself, and the broker has none.
    pub is_metered_by_service: bool,
    /// Whether it cannot choose its broker, so that its requests about groups are forwarded to their coordinators.
    pub needs_forwarding: bool,
    /// Its last request on a connection; `None` for code in the same process.
    pub request: Option<RequestOrigin>,
}

/// The facts about a request that tell whether its client has given it up.
#[derive(Clone, Debug)]
pub struct RequestOrigin {
    /// The last time at which its connection had nothing to read. It arrived then or later, unless the broker was paused.
    pub found: Instant,
    /// Its wait through a pause of the broker, before it was read.
    pub paused: Option<PausedWait>,
    /// Whether its client has closed the connection.
    pub peer_close: PeerClose,
    /// The broker's registration when it was read.
    pub author: BrokerAuthor,
    /// The state that it changes.
    pub stake: Stake,
}

/// The wait of a request that may have arrived while the broker was paused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PausedWait {
    /// The begin of the pause.
    pub since: Instant,
    /// The client may have left unseen: the request's own time-out has passed, or a full socket may hide its close.
    pub may_be_over: bool,
}

/// The state that a request changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stake {
    /// Nothing.
    None,
    /// Records.
    Records,
    /// In the older protocol, a late request cannot be told from one of the next transaction.
    Transaction,
    /// Clients leave a group behind a request that waits, and close.
    Departure,
    /// A group's members or offsets.
    Group,
    /// The deliveries of a share group. Its client counts the request in its session, also after an error.
    Share,
    /// Any other state.
    Change,
}

impl Caller {
    /// An anonymous client that connects now.
    pub fn new(listener: Arc<str>, address: SocketAddr) -> Self {
        Self {
            principal: Principal::anonymous(),
            groups: Arc::default(),
            login: None,
            is_metered_by_service: true,
            namespace_id: None,
            client_id: "".into(),
            api: "",
            address,
            zone: "".into(),
            listener,
            software: Software::default(),
            connected: Instant::now(),
            may_overdraw: false,
            needs_forwarding: false,
            request: None,
        }
    }

    /// Continues as the user of a login.
    pub fn log_in(&mut self, login: Arc<Login>) {
        self.principal = login.principal.clone();
        self.groups = Arc::clone(&login.groups);
        self.namespace_id = login.namespace_id;
        self.login = Some(login);
    }

    /// Whether it has authenticated by a delegation token at this node.
    pub fn has_delegation_token(&self) -> bool {
        let source = self.login.as_ref().map(|login| &login.source);
        matches!(source, Some(LoginSource::DelegationToken { .. }))
    }

    /// The namespace in which it names things.
    pub fn namespace(&self) -> NamespaceName {
        NamespaceName::of_principal(&self.principal)
    }

    /// The namespace that it has entered; `None` for `default`.
    pub fn entered_namespace(&self) -> Option<NamespaceIdentity> {
        let id = self.namespace_id.filter(|_| !self.principal.is_in_default())?;
        Some(NamespaceIdentity { name: self.namespace(), id })
    }

    /// The key of the client's shares: of budgets, turns and groups' memory.
    pub fn key(&self) -> ClientKey {
        ClientKey::of_peer(self.address.ip()).with_principal(&self.principal)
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
        if *self.zone != *rack {
            self.zone = rack.into();
        }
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

//! The audit log: denials and administrative changes.
//!
//! Each line is a `tracing` event whose message is one JSON object. The product's subscriber knows their targets: it
//! writes them as JSON in every format, without the limit of call sites, and through their own parts of its queue.
//!
//! Anybody can cause denials, so their lines are limited (`access`). Changes need a right, and have no limit.

mod access;
mod change;
mod json;

use std::net::IpAddr;

use ottla_model::Principal;

pub(crate) use self::access::{AccessLog, AccessRecord};
pub use self::change::AuditEntry;
use self::json::AuditObject;

/// The client of a request.
#[derive(Clone, Copy, Debug)]
pub struct Requester<'a> {
    /// Its identity.
    pub principal: &'a Principal,
    /// The groups that its token names.
    pub groups: &'a [Principal],
    /// Its address.
    pub host: IpAddr,
    /// Its client id; empty if it has none.
    pub client_id: &'a str,
    /// The name of the listener, or `admin` for the admin port.
    pub listener: &'a str,
    /// The Kafka API or the HTTP route; empty if it is unknown.
    pub request: &'a str,
}

impl Requester<'_> {
    /// The beginning of a line about this client.
    fn line(self, event: &str) -> AuditObject {
        let mut line = AuditObject::default();
        line.text("event", event)
            .text("principal", self.principal)
            .text("host", self.host.to_canonical())
            .text("listener", self.listener)
            .text("client_id", self.client_id);
        line
    }
}

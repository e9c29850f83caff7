//! Credentials, quotas and rights of clients.

pub(crate) mod authorized_operations;
pub(crate) mod quotas;
pub(crate) mod scram;

/// The protections of a broker, which it shares with the other ports of its node. The default has none.
#[derive(Clone, Default)]
pub struct BrokerSecurity {}

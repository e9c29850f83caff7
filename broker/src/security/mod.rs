//! Credentials, quotas and rights, as Kafka's tools store and describe them. The broker enforces none of them.

pub(crate) mod authorized_operations;
pub(crate) mod quotas;
pub(crate) mod scram;

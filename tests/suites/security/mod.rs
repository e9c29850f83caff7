//! TLS, SASL, ACLs and quotas, with real processes.
mod nodes;
mod quota;
mod sasl;

//! TLS, SASL, ACLs and quotas, with real processes.
mod enforce;
mod nodes;
mod quota;
mod sasl;
mod tls;

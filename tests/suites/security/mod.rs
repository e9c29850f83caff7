//! TLS, SASL, ACLs and quotas, with real processes.

mod acl;
mod cli;
mod enforce;
mod libraries;
mod nodes;
mod quota;
mod revocation;
mod rollout;
mod sasl;
mod state;
mod tls;

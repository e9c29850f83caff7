//! TLS, SASL, ACLs and quotas, with real processes.

mod acl;
mod cli;
mod enforce;
mod nodes;
mod quota;
mod sasl;
mod state;
mod tls;

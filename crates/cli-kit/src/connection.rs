//! The one client of this process's command. Its target calls [`install`] before the first connection.

use std::sync::{Arc, OnceLock};

use ottla_client::context::ClientContext;
use ottla_client::credentials::ConnectionSecurity;
use ottla_client::failure::Failure;
use ottla_operations::{ClusterAccess, OperationError};

use crate::deadline::DEADLINE;
use crate::output::print_error;

static INSTALLED: OnceLock<Arc<ClientContext>> = OnceLock::new();

/// Sets the security of all connections of this process.
pub fn install(security: ConnectionSecurity) {
    assert!(INSTALLED.set(with_security(security)).is_ok(), "a command has one target");
}

/// The context of this process's connections.
pub fn context() -> Arc<ClientContext> {
    INSTALLED.get().cloned().unwrap_or_else(|| with_security(ConnectionSecurity::default()))
}

/// The beginning of the stored names in the command's namespace; empty without one.
///
/// # Errors
/// When the control plane does not answer, or `OTTLA_NAMESPACE` is no valid name.
pub async fn stored_prefix<S>(access: &ClusterAccess<S>) -> Result<String, Failure> {
    let namespace = &context().security.namespace;
    if namespace.is_undecided() {
        let tables = access.security_tables().await.map_err(OperationError::from)?;
        namespace.decide(Some(tables.has_named_namespaces()), print_error)?;
    }
    Ok(namespace.name().map_or("", |name| name.prefix()).to_owned())
}

fn with_security(security: ConnectionSecurity) -> Arc<ClientContext> {
    ClientContext::new(security, DEADLINE.clone(), print_error)
}

//! The address that a listener advertises.

use std::net::SocketAddr;

use ottla_model::HostPort;

use crate::options_error::{OptionsError, require};

/// The address that others connect to. A wildcard is refused: others would connect to themselves.
pub fn advertise(
    section: &str,
    others: &str,
    listen: SocketAddr,
    advertise: Option<&HostPort>,
) -> Result<HostPort, OptionsError> {
    if let Some(advertise) = advertise {
        return Ok(advertise.clone());
    }
    require!(
        !listen.ip().is_unspecified(),
        "{section}.listen is {listen}, a wildcard address that {others} cannot connect to: set \
         {section}.advertise (--{section}-advertise HOST:PORT) to an address that they can reach"
    );
    Ok(HostPort::new(listen.ip().to_string(), listen.port()))
}

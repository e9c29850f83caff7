//! The target's schema registry.
//!
//! A flag or its variable names it, or else `schema.registry.url` of the properties or the profile, or else a broker.
//! Stored credentials go only to the hosts that they were stored with.

use std::fmt;

use clap::Args;
use ottla_client::credentials::RegistryClientOptions;
use ottla_client::failure::Failure;
use ottla_client::registry::{AdvertisedRegistry, RegistryClient, RegistryUrl};
use ottla_model::{HostPort, is_loopback};

use super::{CONNECTION_HEADING, NodeAddress};
use crate::connection::context;
use crate::output::print_error;

/// The flag that names a schema registry.
#[derive(Clone, Default, PartialEq, Args)]
pub struct RegistryFlag {
    /// URL of the schema registry. The default is the registry of the broker, usually at its port 8081.
    #[arg(
        long,
        value_name = "URL,…",
        env = "OTTLA_SCHEMA_REGISTRY",
        hide_env_values = true,
        help_heading = CONNECTION_HEADING,
        aliases = ["schema-registry-url", "registry"]
    )]
    schema_registry: Option<String>,
}

/// A URL may have a password.
impl fmt::Debug for RegistryFlag {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("RegistryFlag")
            .field("is_set", &self.schema_registry.is_some())
            .finish_non_exhaustive()
    }
}

impl RegistryFlag {
    /// The value of the flag. An empty variable is unset.
    pub fn given(&self) -> Option<&str> {
        self.schema_registry.as_deref().filter(|urls| !urls.is_empty())
    }

    /// Whether the flag, the properties or the profile name a registry.
    ///
    /// # Errors
    /// When the credentials are invalid.
    pub fn is_named(&self, address: &NodeAddress) -> Result<bool, Failure> {
        address.as_target().signed_in()?;
        Ok(self.given().is_some() || context().security.registry.urls.is_some())
    }

    /// The registry of the target. Unless it is named, this connects to a broker.
    ///
    /// # Errors
    /// One line that says why the target leads to none.
    pub async fn client(&self, address: &NodeAddress) -> Result<RegistryClient, Failure> {
        if !self.is_named(address)? {
            let mut broker = Box::pin(address.broker()).await?;
            return Box::pin(AdvertisedRegistry::ask(&mut broker)).await?.connect().await;
        }
        let namespace = &context().security.namespace;
        if namespace.is_undecided() {
            let target = address.as_target().signed_in()?;
            match target.given_addresses() {
                Some(_) => drop(Box::pin(target.listeners()).await?),
                // The default addresses need not be those of the registry's cluster.
                None => namespace.decide(None, print_error)?,
            }
        }
        self.named_client(address)
    }

    fn named_client(&self, address: &NodeAddress) -> Result<RegistryClient, Failure> {
        let context = context();
        let options = &context.security.registry;
        let stored =
            options.urls.as_deref().map(RegistryUrl::parse_list).transpose()?.unwrap_or_default();
        let Some(given) = self.given() else {
            return RegistryClient::new(&context, stored, options, true);
        };
        let urls = RegistryUrl::parse_list(given)?;
        let is_stored = |url: &RegistryUrl| stored.iter().any(|own| own.address == url.address);
        let target = address.as_target().signed_in()?;
        let is_of_cluster = |url: &RegistryUrl| {
            is_stored(url) || target.addresses.all().any(|own| is_same_host(own, &url.address))
        };
        let may_inherit = !context.security.is_login_stored || urls.iter().all(is_of_cluster);
        if stored.is_empty() || urls.iter().all(is_stored) {
            return RegistryClient::new(&context, urls, options, may_inherit);
        }
        // The stored options are those of another registry.
        RegistryClient::new(
            &context,
            urls,
            &RegistryClientOptions::of(&target.login.flags),
            may_inherit,
        )
    }

    /// [`Self::client`] for a change: prints the target.
    pub async fn announced_client(&self, address: &NodeAddress) -> Result<RegistryClient, Failure> {
        let registry = Box::pin(self.client(address)).await?;
        print_error(&format!("target: schema registry at {}", registry.url()));
        Ok(registry)
    }
}

fn is_same_host(left: &HostPort, right: &HostPort) -> bool {
    left.host.eq_ignore_ascii_case(&right.host) || (is_loopback(left) && is_loopback(right))
}

//! The settings of the admin port's protections.

use std::net::SocketAddr;

use ottla_config::{Config, Console, Secret};
use ottla_http_server::AllowedHosts;
use ottla_sasl::OidcClient;
use ottla_service::ListenerOptions;

use crate::cluster_options::ClusterOptions;
use crate::options_error::{OptionsError, require};

/// The protections of the admin port.
#[derive(Clone, Debug)]
pub(super) struct AdminOptions {
    pub needs_credential: bool,
    /// False if settings make the RPC port stricter than the certificate for clients: a tunnel would bypass them.
    pub trusts_own_certificate: bool,
    pub hosts: AllowedHosts,
    pub monitoring_listen: Option<SocketAddr>,
    pub exposes_names: bool,
    pub console: Console,
}

impl AdminOptions {
    /// `is_secured`: the node has any security.
    pub fn of(
        config: &Config,
        (cluster, listeners): (&ClusterOptions, &[ListenerOptions]),
        is_secured: bool,
    ) -> Result<Self, OptionsError> {
        let admin = &config.admin;
        let mut names = admin.allowed_hosts.0.clone();
        for name in names.iter().filter(|name| *name != "*") {
            require!(
                !name.strip_prefix("*.").unwrap_or(name).contains(['*', ':', '/']),
                "admin.allowed_hosts has {name}: write a name without a scheme or a port, such as \
                 ottla.example.com or *.example.com"
            );
        }
        let needs_credential = admin.authentication.unwrap_or(is_secured);
        // Programs reach an open listener beyond loopback by any name that the operator has in DNS.
        let exempts_programs =
            !needs_credential && names.is_empty() && !super::is_local(admin.listen);
        let listed = cluster.controllers.iter().map(|(_, address)| address);
        let advertised = listeners.iter().map(|listener| &listener.advertise);
        names
            .extend(listed.chain(advertised).chain([&cluster.advertise]).map(|at| at.host.clone()));
        let hosts = AllowedHosts { names, exempts_programs };
        let rpc = &config.rpc;
        let trusts_own_certificate = rpc.allowed_names.0.is_empty()
            && [&rpc.certificate_file, &rpc.ca_file, &rpc.crl_file]
                .iter()
                .all(|file| file.is_none());
        let monitoring_listen = admin.monitoring_listen;
        let (exposes_names, console) = (config.monitoring.expose_names, config.console.clone());
        require!(
            console.oidc_client_id.is_none() || (needs_credential && config.oauth.issuer.is_some()),
            "console.oidc_client_id needs the section [oauth], and admin.authentication"
        );
        Ok(Self {
            needs_credential,
            trusts_own_certificate,
            hosts,
            monitoring_listen,
            exposes_names,
            console,
        })
    }

    pub fn oidc_client(&self) -> Option<OidcClient> {
        let Console { oidc_client_id, oidc_client_secret, oidc_scopes, .. } = &self.console;
        let secret = oidc_client_secret.as_ref().map(Secret::reveal);
        Some(OidcClient::new(oidc_client_id.as_ref()?, secret, oidc_scopes))
    }
}

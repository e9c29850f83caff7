//! The settings of TLS between nodes.

use std::sync::Arc;

use ottla_config::{Config, RpcTls};
use ottla_env::Clock;
use ottla_model::BrokerId;
use ottla_rpc::{NodeNames, NodeTls, NodeTlsMode, NodeTransport};
use ottla_tls::{Certificates, TlsFiles};

use crate::options_error::{OptionsError, require};

/// TLS between nodes.
#[derive(Clone, Debug)]
pub(super) struct NodeTlsOptions {
    pub mode: NodeTlsMode,
    /// Whether the files differ from those for clients.
    pub has_own_files: bool,
    files: TlsFiles,
    names: NodeNames,
}

impl NodeTlsOptions {
    /// `None`: nodes talk in plaintext. `own_host` is the node's advertised host.
    pub fn of(config: &Config, own_host: &str) -> Result<Option<Self>, OptionsError> {
        let (rpc, tls) = (&config.rpc, &config.tls);
        require!(
            rpc.certificate_file.is_some() == rpc.key_file.is_some(),
            "rpc.certificate_file and rpc.key_file must be set together"
        );
        let inherited_crl = tls.crl_file.clone().filter(|_| rpc.ca_file.is_none());
        let files = TlsFiles {
            certificate: rpc.certificate_file.clone().or_else(|| tls.certificate_file.clone()),
            key: rpc.key_file.clone().or_else(|| tls.key_file.clone()),
            authorities: rpc.ca_file.clone().or_else(|| tls.ca_file.clone()),
            v1_roots: tls.v1_ca_file.clone(),
            revocations: rpc.crl_file.clone().or(inherited_crl),
        };
        let has_own_files =
            [&rpc.key_file, &rpc.ca_file, &rpc.crl_file].iter().any(|f| f.is_some());
        let is_complete = files.certificate.is_some() && files.authorities.is_some();
        let is_meant = is_complete || has_own_files || !rpc.allowed_names.0.is_empty();
        let mode = match rpc.tls.unwrap_or(if is_meant { RpcTls::Require } else { RpcTls::Off }) {
            RpcTls::Off => return Ok(None),
            RpcTls::Accept => NodeTlsMode::Accept,
            RpcTls::Connect => NodeTlsMode::Connect,
            RpcTls::Require => NodeTlsMode::Require,
        };
        require!(
            is_complete,
            "TLS between nodes needs a certificate and its authority: set tls.certificate_file, \
             tls.key_file and tls.ca_file (or those of rpc), or set rpc.tls to off"
        );
        let listed = config.node.controllers.0.iter();
        let listed: Vec<_> =
            listed.map(|one| (BrokerId(one.node_id), one.address.clone())).collect();
        let names = NodeNames::new(&rpc.allowed_names.0, &listed, own_host);
        let names = names.map_err(OptionsError::Invalid)?;
        Ok(Some(Self { mode, has_own_files, files, names }))
    }

    /// Reads the files, unless they are those that are `loaded` for clients.
    pub fn load(
        &self,
        loaded: Option<&Arc<Certificates>>,
        clock: &Clock,
    ) -> Result<Arc<NodeTls>, OptionsError> {
        let section = if self.has_own_files { "rpc" } else { "tls" };
        let certificates = match loaded.filter(|_| !self.has_own_files) {
            Some(loaded) => Arc::clone(loaded),
            None => Certificates::load(section, self.files.clone(), clock.clone())
                .map_err(|error| OptionsError::Invalid(error.to_string()))?,
        };
        Ok(Arc::new(NodeTls::new(self.mode, certificates, self.names.clone())))
    }
}

/// The way in which a command with a node's settings reaches nodes.
///
/// # Errors
/// When the settings contradict each other, or a file cannot be read.
pub fn node_transport(config: &Config) -> Result<NodeTransport, OptionsError> {
    let Some(options) = NodeTlsOptions::of(config, "")? else {
        return Ok(NodeTransport::Plaintext);
    };
    options.load(None, &Clock::system()).map(NodeTransport::Tls)
}

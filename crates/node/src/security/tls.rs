//! The section `[tls]`: the certificates of a node's ports.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ottla_config::{Config, Role};
use ottla_env::Clock;
use ottla_service::ListenerTls;
use ottla_telemetry::Metrics;
use ottla_tls::{
    AcceptOptions, Acceptor, CertificateError, Certificates, PrincipalRules, TlsFiles,
};

use crate::options_error::{OptionsError, require};

/// The checked settings of TLS.
#[derive(Clone, Debug)]
pub(crate) struct TlsOptions {
    pub files: TlsFiles,
    pub rules: PrincipalRules,
    pub timeout: Duration,
    pub rate_per_address: u32,
    /// The Kafka listeners with a certificate of their own.
    listeners: Vec<ListenerFiles>,
}

/// The own certificate of a Kafka listener.
#[derive(Clone, Debug)]
struct ListenerFiles {
    listener: String,
    certificate: PathBuf,
    key: PathBuf,
}

impl ListenerFiles {
    /// Nodes of other roles may share the brokers' settings, but not their files.
    fn all(config: &Config) -> Vec<Self> {
        let kafka = &config.kafka_security;
        let files = |(listener, certificate): (&String, &PathBuf)| {
            let key = kafka.listener_key_file.0.get(listener)?.clone();
            Some(Self { listener: listener.clone(), certificate: certificate.clone(), key })
        };
        match config.node.roles.has(Role::Broker) {
            true => kafka.listener_certificate_file.0.iter().filter_map(files).collect(),
            false => Vec::new(),
        }
    }
}

impl TlsOptions {
    /// Checks the settings, and the content of the files. `None`: no file is set.
    pub fn of(config: &Config) -> Result<Option<Self>, OptionsError> {
        let tls = &config.tls;
        let rules = tls.principal_mapping_rules.parse().map_err(|problem| {
            OptionsError::Invalid(format!("tls.principal_mapping_rules: {problem}"))
        })?;
        let files = TlsFiles {
            certificate: tls.certificate_file.clone(),
            key: tls.key_file.clone(),
            authorities: tls.ca_file.clone(),
            v1_roots: tls.v1_ca_file.clone().filter(|_| tls.ca_file.is_some()),
            revocations: tls.crl_file.clone(),
        };
        require!(
            tls.v1_ca_file.is_none() || tls.ca_file.is_some() || config.rpc.ca_file.is_some(),
            "tls.v1_ca_file needs tls.ca_file or rpc.ca_file, which must list its roots too"
        );
        if files == TlsFiles::default() {
            return Ok(None);
        }
        require!(
            files.certificate.is_some() == files.key.is_some(),
            "tls.certificate_file and tls.key_file belong together: set both, to the same file if it has both"
        );
        require!(
            files.revocations.is_none() || files.authorities.is_some(),
            "tls.crl_file needs tls.ca_file"
        );
        let (timeout, rate_per_address) = (tls.handshake_timeout, tls.handshakes_per_address);
        let listeners = ListenerFiles::all(config);
        let options = Self { files, rules, timeout, rate_per_address, listeners };
        let loaded = options.load(Clock::system());
        options
            .load_listeners(&*loaded.map_err(|error| OptionsError::Invalid(error.to_string()))?)?;
        Ok(Some(options))
    }

    /// Reads the files. Blocks.
    pub fn load(&self, clock: Clock) -> Result<Arc<Certificates>, CertificateError> {
        Certificates::load("tls", self.files.clone(), clock)
    }

    /// Reads the listeners' own certificates, by name. They trust the authorities of `shared`. Blocks.
    pub fn load_listeners(
        &self,
        shared: &Certificates,
    ) -> Result<BTreeMap<String, Arc<Certificates>>, OptionsError> {
        let load = |ListenerFiles { listener, certificate, key }| {
            let loaded = shared.for_listener(&listener, certificate, key);
            Ok((listener, loaded.map_err(|error| OptionsError::Invalid(error.to_string()))?))
        };
        self.listeners.iter().cloned().map(load).collect()
    }

    /// The bounds on the handshakes of a port.
    pub fn accept_options(&self, port: &'static str) -> AcceptOptions {
        AcceptOptions {
            timeout: self.timeout,
            rate_per_address: self.rate_per_address,
            ..AcceptOptions::new(port)
        }
    }

    /// The TLS of the listeners for Kafka clients.
    pub fn for_broker(
        &self,
        certificates: Arc<Certificates>,
        by_listener: BTreeMap<String, Arc<Certificates>>,
        metrics: Arc<Metrics>,
    ) -> Arc<ListenerTls> {
        let acceptor = Acceptor::new(certificates, self.accept_options("kafka"), metrics);
        Arc::new(ListenerTls { acceptor, rules: self.rules.clone(), by_listener })
    }
}

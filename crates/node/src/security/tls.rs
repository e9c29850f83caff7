//! The section `[tls]`: the certificates of a node's ports.

use std::sync::Arc;
use std::time::Duration;

use ottla_config::Config;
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
            revocations: tls.crl_file.clone(),
        };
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
        let options = Self { files, rules, timeout, rate_per_address };
        options.load(Clock::system()).map_err(|error| OptionsError::Invalid(error.to_string()))?;
        Ok(Some(options))
    }

    /// Reads the files. Blocks.
    pub fn load(&self, clock: Clock) -> Result<Arc<Certificates>, CertificateError> {
        Certificates::load("tls", self.files.clone(), clock)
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
        metrics: Arc<Metrics>,
    ) -> Arc<ListenerTls> {
        let acceptor = Acceptor::new(certificates, self.accept_options("kafka"), metrics);
        Arc::new(ListenerTls { acceptor, rules: self.rules.clone() })
    }
}

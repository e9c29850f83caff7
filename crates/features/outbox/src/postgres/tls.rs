//! TLS to the database, by libpq's `sslmode`.

use std::fs;
use std::path::{Path, PathBuf};

use ottla_env::Clock;
use ottla_env::net::Socket;
use ottla_tls::{
    Certificates, Connector, HandshakeError, PeerCertificate, Secured, ServerCheck, TlsPem,
};
use sha2::{Digest, Sha256, Sha384, Sha512};

use super::address::{LibpqParameters, invalid};
use crate::error::{OutboxError, OutboxResult};

/// The values of `sslmode`, the weakest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SslMode {
    Disable,
    Allow,
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

/// The values of `channel_binding`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BindingMode {
    Disable,
    Prefer,
    Require,
}

/// The mode and the files. These are read for each connection, so they can be renewed.
#[derive(Clone, Debug)]
pub(super) struct DatabaseTls {
    pub mode: SslMode,
    pub binding: BindingMode,
    /// `None`: those of the system.
    authorities: Option<PathBuf>,
    certificate: Option<PathBuf>,
    key: Option<PathBuf>,
    revocations: Option<PathBuf>,
}

impl DatabaseTls {
    pub fn of(given: &LibpqParameters, home: Option<&Path>) -> OutboxResult<Self> {
        let value = |name: &str| given.get(name).map(String::as_str);
        let file = |name: &str, default: &str| {
            let default = home.map(|home| home.join(".postgresql").join(default));
            value(name).map(PathBuf::from).or(default.filter(|path| path.exists()))
        };
        let trusts_system = value("sslrootcert") == Some("system");
        let mode = match value("sslmode") {
            None if trusts_system => SslMode::VerifyFull,
            Some("disable") => SslMode::Disable,
            Some("allow") => SslMode::Allow,
            Some("prefer") | None => SslMode::Prefer,
            Some("require") => SslMode::Require,
            Some("verify-ca") => SslMode::VerifyCa,
            Some("verify-full") => SslMode::VerifyFull,
            Some(_) => {
                let modes = "disable, allow, prefer, require, verify-ca and verify-full";
                return Err(invalid(&format!("sslmode is none of {modes}")));
            }
        };
        let binding = match value("channel_binding") {
            Some("disable") => BindingMode::Disable,
            Some("prefer") | None => BindingMode::Prefer,
            Some("require") => BindingMode::Require,
            Some(_) => {
                return Err(invalid("channel_binding is none of disable, prefer and require"));
            }
        };
        let authorities = file("sslrootcert", "root.crt").filter(|_| !trusts_system);
        // A public authority signs certificates for anybody, so its chain alone proves nothing.
        let needs_name = trusts_system || (mode == SslMode::VerifyCa && authorities.is_none());
        if needs_name && mode != SslMode::VerifyFull {
            return Err(invalid("this sslmode needs a file as sslrootcert"));
        }
        Ok(Self {
            mode,
            binding,
            authorities,
            certificate: file("sslcert", "postgresql.crt"),
            key: file("sslkey", "postgresql.key"),
            revocations: file("sslcrl", "root.crl"),
        })
    }

    pub fn connector(&self) -> OutboxResult<Connector> {
        let read = |name: &str, path: &Option<PathBuf>| {
            let Some(path) = path else { return Ok(None) };
            fs::read(path).map(Some).map_err(|error| {
                OutboxError::usage(format!("cannot read {name} {}: {error}", path.display()))
            })
        };
        let pem = TlsPem {
            certificate: read("sslcert", &self.certificate)?,
            key: read("sslkey", &self.key)?,
            authorities: read("sslrootcert", &self.authorities)?,
            revocations: read("sslcrl", &self.revocations)?,
            v1_roots: None,
        };
        let certificates = Certificates::from_pem(pem, Clock::system()).map_err(|error| {
            OutboxError::usage(format!("the TLS files of the database are invalid: {error}"))
        })?;
        let is_verified = self.mode >= SslMode::VerifyCa || self.authorities.is_some();
        let check = if is_verified { ServerCheck::Chain } else { ServerCheck::None };
        Ok(Connector::new(certificates, check, &[]))
    }

    /// Runs the handshake, and checks the server as far as the mode says.
    pub async fn secure(
        &self,
        connector: &Connector,
        socket: Socket,
        host: &str,
    ) -> OutboxResult<Secured> {
        let secured = connector.connect(socket, host).await.map_err(|error| match error {
            HandshakeError::Io(_) | HandshakeError::Closed | HandshakeError::TimedOut => {
                OutboxError::transient(format!("database at {host}: {error}"))
            }
            _ => OutboxError::denied(format!("database at {host}: {error}"))
                .with_advice("check sslrootcert, sslcert and sslmode"),
        })?;
        let is_named = secured.peer.as_ref().is_some_and(|peer| names_host(peer, host));
        if self.mode == SslMode::VerifyFull && !is_named {
            return Err(OutboxError::denied(format!(
                "the database's certificate is not valid for {host}; connect by a name that it has"
            )));
        }
        Ok(secured)
    }
}

/// As in libpq, the common name counts in a certificate without alternative names.
fn names_host(peer: &PeerCertificate, host: &str) -> bool {
    // An escaped comma could hide a common name in another attribute.
    let has_only_common_name = peer.dns_names().is_empty()
        && peer.ip_addresses().is_empty()
        && !peer.subject().contains('\\');
    let mut names = peer.subject().split(',').filter_map(|part| part.strip_prefix("CN="));
    peer.is_valid_for(host)
        || (has_only_common_name && names.any(|name| name.eq_ignore_ascii_case(host)))
}

/// The channel binding `tls-server-end-point` (RFC 5929): the certificate's hash, by the function of its signature.
pub(super) fn end_point_hash(peer: &PeerCertificate) -> Option<Vec<u8>> {
    // Each function with RSA, and with ECDSA.
    match peer.signature_algorithm()?.as_str() {
        "1.2.840.113549.1.1.11" | "1.2.840.10045.4.3.2" => {
            Some(Sha256::digest(peer.der()).to_vec())
        }
        "1.2.840.113549.1.1.12" | "1.2.840.10045.4.3.3" => {
            Some(Sha384::digest(peer.der()).to_vec())
        }
        "1.2.840.113549.1.1.13" | "1.2.840.10045.4.3.4" => {
            Some(Sha512::digest(peer.der()).to_vec())
        }
        _ => None,
    }
}

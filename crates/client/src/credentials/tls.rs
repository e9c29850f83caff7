//! The TLS of a command: whom it trusts, and the certificate that it presents.

use std::path::Path;
use std::sync::Arc;

use crate::files::stores::{StorePasswords, as_pem};
use ottla_config::Config;
use ottla_env::Clock;
use ottla_env::net::Socket;
use ottla_model::SecurityProtocol;
use ottla_tls::{Certificates, Connector, HandshakeError, ServerCheck, TlsPem};

use super::keys::ClientProperty;
use super::options::ClientOptions;
use super::secrets::{file_failure, read_small};
use crate::failure::Failure;

/// Makes handshakes.
#[derive(Clone, Debug)]
pub struct TlsClient {
    connector: Connector,
    /// The certificates of the node whose settings the command has. That node passes under any name, such as 127.0.0.1.
    node: Option<Arc<Certificates>>,
    /// Whether the command presents a certificate.
    pub has_certificate: bool,
}

impl TlsClient {
    /// Reads the certificates of the options. Those of a `node` stand in for missing ones.
    pub(super) fn new(options: &ClientOptions, node: Option<&Config>) -> Result<Self, Failure> {
        let mut pem = certificates_of(options)?;
        let own = node.and_then(|node| lend(node, &mut pem));
        let is_name_checked =
            options.named(ClientProperty::NameCheck, &["https", "none"])? != Some("none");
        Self::of_pem(pem, is_name_checked, own)
    }

    /// A client without a certificate. It trusts the file, or else the system's authorities.
    pub(super) fn trusting(file: Option<&Path>, password: Option<&str>) -> Result<Self, Failure> {
        let passwords = StorePasswords { store: password, key: None };
        let authorities = file.map(|path| read_as_pem(path, passwords)).transpose()?;
        Self::of_pem(TlsPem { authorities, ..TlsPem::default() }, true, None)
    }

    fn of_pem(
        pem: TlsPem,
        is_name_checked: bool,
        node: Option<Arc<Certificates>>,
    ) -> Result<Self, Failure> {
        let (has_certificate, node) = (pem.certificate.is_some(), node.filter(|_| is_name_checked));
        let certificates = Certificates::from_pem(pem, Clock::system()).map_err(|error| {
            Failure::new(format!("cannot use the certificates of this command: {error}"))
        })?;
        let is_strict = is_name_checked && node.is_none();
        let check = if is_strict { ServerCheck::Name } else { ServerCheck::Chain };
        Ok(Self { connector: Connector::new(certificates, check, &[]), node, has_certificate })
    }

    /// Makes the handshake with `host`.
    pub async fn secure(&self, socket: Socket, host: &str) -> Result<Socket, HandshakeError> {
        let secured = Box::pin(self.connector.connect(socket, host)).await?;
        if let Some(node) = &self.node {
            let is_right = secured.peer.is_some_and(|peer| {
                peer.is_valid_for(host) || node.own().is_some_and(|own| own.der() == peer.der())
            });
            if !is_right {
                return Err(HandshakeError::Certificate(format!(
                    "the certificate is not valid for {host}"
                )));
            }
        }
        Ok(secured.socket)
    }
}

/// The authorities, the certificate and the key of the options, decrypted.
pub(super) fn certificates_of(options: &ClientOptions) -> Result<TlsPem, Failure> {
    let store = options.get(ClientProperty::TrustPassword);
    let trust = StorePasswords { store, key: None };
    let mut pem = identity(options)?;
    pem.authorities =
        file_or_value(options, [ClientProperty::Trust, ClientProperty::TrustPem], trust)?;
    pem.v1_roots =
        file_or_value(options, [ClientProperty::V1Roots, ClientProperty::V1RootsPem], trust)?;
    // A root that the user names as an authority is trusted, too.
    if let Some(roots) = &pem.v1_roots {
        pem.authorities.get_or_insert_default().extend([b"\n", &roots[..]].concat());
    }
    Ok(pem)
}

/// The client's certificate and key.
fn identity(options: &ClientOptions) -> Result<TlsPem, Failure> {
    use ClientProperty::{Certificate, CertificatePem, Key, KeyPassword, KeyPem, KeyStore};
    let store = options.get(ClientProperty::KeyStorePassword);
    let key = Some(options.get(KeyPassword).or(store).unwrap_or_default());
    let passwords = StorePasswords { store, key };
    let certificate = match options.path(KeyStore) {
        Some(path) => Some(read_as_pem(&path, passwords)?),
        None => file_or_value(options, [Certificate, CertificatePem], passwords)?,
    };
    let key = file_or_value(options, [Key, KeyPem], passwords)?.or_else(|| certificate.clone());
    let has = |pem: &[u8], label| String::from_utf8_lossy(pem).contains(label);
    match (&certificate, &key) {
        (None, None) => Ok(TlsPem::default()),
        (Some(chain), Some(secret))
            if has(chain, "CERTIFICATE-") && has(secret, "PRIVATE KEY-") =>
        {
            Ok(TlsPem { certificate, key, ..TlsPem::default() })
        }
        _ => Err(Failure::of_usage(
            "a client certificate needs its key: pass --tls-cert and --tls-key, or a key store with both",
        )),
    }
}

fn file_or_value(
    options: &ClientOptions,
    [file, value]: [ClientProperty; 2],
    passwords: StorePasswords<'_>,
) -> Result<Option<Vec<u8>>, Failure> {
    if let Some(path) = options.path(file) {
        return read_as_pem(&path, passwords).map(Some);
    }
    let pem = options.get(value).map(|text| as_pem(text.as_bytes(), passwords)).transpose();
    pem.map_err(|reason| Failure::new(format!("{}: {reason}", value.name())))
}

/// Fills in a node's authorities and certificate, and returns the latter. The settings may be those of another machine,
/// so a file that cannot be read is skipped.
fn lend(node: &Config, pem: &mut TlsPem) -> Option<Arc<Certificates>> {
    let read =
        |path: Option<&Path>, key| read_as_pem(path?, StorePasswords { store: None, key }).ok();
    let certificate = read(node.tls.certificate_file.as_deref(), None);
    let authorities = read(node.tls.ca_file.as_deref(), None);
    if pem.authorities.is_none() {
        pem.authorities =
            authorities.into_iter().chain(certificate.clone()).reduce(|a, b| [a, b].concat());
    }
    if pem.v1_roots.is_none() {
        pem.v1_roots = read(node.tls.v1_ca_file.as_deref(), None);
    }
    let key = read(node.tls.key_file.as_deref(), Some(""));
    let own = TlsPem { certificate: certificate.clone(), key: key.clone(), ..TlsPem::default() };
    let own = Certificates::from_pem(own, Clock::system()).ok()?;
    // The bootstrap user is enough for SASL, and a listener refuses a certificate that it cannot verify.
    let is_needed = node.security.bootstrap_user.is_none()
        || node.kafka_security.security_protocol == SecurityProtocol::Ssl;
    if pem.certificate.is_none()
        && is_needed
        && node.tls.ca_file.is_some()
        && own.own()?.may_be_client()
    {
        (pem.certificate, pem.key) = (certificate, key);
    }
    Some(own)
}

/// Reads a file of any format as PEM, with its key decrypted.
fn read_as_pem(path: &Path, passwords: StorePasswords<'_>) -> Result<Vec<u8>, Failure> {
    as_pem(&read_small(path)?, passwords).map_err(|reason| file_failure(path, reason))
}

//! The PEM files of a node or a client, and their content.

mod identity;
mod sections;

use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use ottla_model::TimestampMs;

pub(crate) use identity::OwnIdentity;
pub use sections::pem;

use crate::limits;
use crate::x509::{PeerCertificate, RevokedSerials, TrustedPeers};

/// The paths of the files. One file may have several roles.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsFiles {
    /// The own certificate, and its intermediate authorities. It needs `key`.
    pub certificate: Option<PathBuf>,
    /// Its private key: PKCS#8, PKCS#1 or SEC1, not encrypted.
    pub key: Option<PathBuf>,
    /// The authorities that sign the certificates of peers.
    pub authorities: Option<PathBuf>,
    /// The roots of X.509 version 1 among `authorities` that may sign.
    pub v1_roots: Option<PathBuf>,
    /// Certificate revocation lists.
    pub revocations: Option<PathBuf>,
}

/// The settings that have the paths of [`TlsFiles`].
#[derive(Clone, Debug)]
pub(crate) enum FileSettings {
    /// Those of this section.
    Section(&'static str),
    /// The entries of the Kafka listener with this name.
    Listener(String),
}

impl FileSettings {
    /// The setting of a file such as `certificate`, in messages and metrics.
    pub fn name(&self, file: &str) -> String {
        match self {
            Self::Section(section) => format!("{section}.{file}_file"),
            Self::Listener(listener) => format!("kafka.listener_{file}_file.{listener}"),
        }
    }
}

/// The content of [`TlsFiles`].
#[derive(Clone, Default, PartialEq, Eq)]
pub struct TlsPem {
    /// The own certificate, and its intermediate authorities.
    pub certificate: Option<Vec<u8>>,
    /// Its private key.
    pub key: Option<Vec<u8>>,
    /// The authorities that sign the certificates of peers.
    pub authorities: Option<Vec<u8>>,
    /// The roots of X.509 version 1 among `authorities` that may sign.
    pub v1_roots: Option<Vec<u8>>,
    /// Certificate revocation lists.
    pub revocations: Option<Vec<u8>>,
}

impl fmt::Debug for TlsPem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TlsPem").finish_non_exhaustive()
    }
}

/// A file that cannot be used. The message names its setting and the remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{place}: {problem}")]
pub struct CertificateError {
    place: String,
    problem: String,
}

/// One file at one time.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct PemFile {
    /// Its name in messages.
    place: String,
    /// Its bytes, or the reason why they cannot be read.
    content: Result<Vec<u8>, String>,
}

impl PemFile {
    fn read(setting: &str, path: &Path) -> Self {
        let content = read_bounded(path).map_err(|error| format!("cannot read the file: {error}"));
        Self { place: format!("{setting} ({})", path.display()), content }
    }

    fn error(&self, problem: impl Into<String>) -> CertificateError {
        CertificateError { place: self.place.clone(), problem: problem.into() }
    }

    fn parse<T>(
        &self,
        parse: impl FnOnce(&[u8]) -> Result<T, String>,
    ) -> Result<T, CertificateError> {
        let content = self.content.as_deref().map_err(String::clone);
        content.and_then(parse).map_err(|problem| self.error(problem))
    }
}

fn read_bounded(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(limits::FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > limits::FILE_BYTES_MAX {
        return Err(io::Error::other(format!("it exceeds {} MiB", limits::FILE_BYTES_MAX >> 20)));
    }
    Ok(bytes)
}

/// All files at one time.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct PemFiles {
    /// The certificate and its key.
    pub own: [Option<PemFile>; 2],
    /// The authorities, their roots of version 1, and the revocation lists.
    pub trust: [Option<PemFile>; 3],
}

impl PemFiles {
    /// Reads the files. Blocks.
    pub fn read(settings: &FileSettings, files: &TlsFiles) -> Self {
        let read = |name: &str, path: &Option<PathBuf>| {
            path.as_ref().map(|path| PemFile::read(&settings.name(name), path))
        };
        Self {
            own: [read("certificate", &files.certificate), read("key", &files.key)],
            trust: [
                read("ca", &files.authorities),
                files.v1_roots.as_ref().map(|path| PemFile::read("tls.v1_ca_file", path)),
                read("crl", &files.revocations),
            ],
        }
    }

    pub fn in_memory(pem: TlsPem) -> Self {
        let file = |place: &str, content: Option<Vec<u8>>| {
            content.map(|content| PemFile { place: place.to_owned(), content: Ok(content) })
        };
        Self {
            own: [file("the certificate", pem.certificate), file("the private key", pem.key)],
            trust: [
                file("the trusted certificates", pem.authorities),
                file("the roots of version 1", pem.v1_roots),
                file("the revocation list", pem.revocations),
            ],
        }
    }

    pub fn identity(&self, now: TimestampMs) -> Result<Option<OwnIdentity>, CertificateError> {
        match &self.own {
            [Some(certificate), Some(key)] => OwnIdentity::parse(certificate, key, now).map(Some),
            [Some(certificate), None] => Err(certificate.error("its private key is not set")),
            [None, Some(key)] => Err(key.error("its certificate is not set")),
            [None, None] => Ok(None),
        }
    }

    /// The authorities that the files name, with their revocations.
    pub fn trusted(&self, now: TimestampMs) -> Result<Option<TrustedPeers>, CertificateError> {
        let [authorities, v1_roots, revocations] = &self.trust;
        let authorities = match (authorities, revocations) {
            (Some(authorities), _) => authorities,
            (None, Some(list)) => return Err(list.error("a revocation list needs a CA file")),
            (None, None) => return Ok(None),
        };
        let v1_roots = v1_roots.as_ref().map(|file| file.parse(parse_v1_roots));
        let v1_roots = v1_roots.transpose()?.unwrap_or_default();
        let revoked = revocations.as_ref().map(|file| {
            file.parse(|bytes| RevokedSerials::parse(&sections::revocation_lists(bytes)?))
        });
        let revoked = revoked.transpose()?.unwrap_or_default();
        let parse = |bytes: &[u8]| {
            TrustedPeers::new(sections::certificates(bytes)?, &v1_roots, revoked, now)
        };
        authorities.parse(parse).map(Some)
    }
}

/// The roots of version 1 in a file, which may have other certificates too.
fn parse_v1_roots(bytes: &[u8]) -> Result<Vec<PeerCertificate>, String> {
    let mut roots = PeerCertificate::parse_each(&sections::certificates(bytes)?)?;
    roots.retain(PeerCertificate::is_v1_root);
    if roots.is_empty() {
        return Err("it has no self-signed certificate of X.509 version 1; a certificate of \
                    version 3 needs basicConstraints=CA:TRUE instead"
            .to_owned());
    }
    Ok(roots)
}

//! The certificates of peers, and revocation lists. OpenSSL wrote the samples.

use ottla_env::Clock;
use ottla_model::TimestampMs;
use ottla_tls::{Certificates, PeerCertificate, TlsPem, pem};

use super::{Target, Verdict};

/// Self-signed, with escapes in its subject and every kind of alternative name.
const CERTIFICATE: &[u8] = include_bytes!("samples/certificate.der");
/// Issued by [`CERTIFICATE`].
const REVOCATIONS: &[u8] = include_bytes!("samples/crl.der");
/// In 2033, when the certificate is valid.
const NOW: TimestampMs = TimestampMs(2_000_000_000_000);

pub(super) const TARGETS: &[Target] = &[
    Target {
        name: "certificate",
        read: read_certificate,
        examples: |_| Ok(vec![CERTIFICATE.into()]),
        reseal: None,
    },
    Target {
        name: "revocations",
        read: read_revocations,
        examples: |_| Ok(vec![REVOCATIONS.into()]),
        reseal: None,
    },
];

fn read_certificate(bytes: &[u8]) -> Verdict {
    let certificate = PeerCertificate::parse(bytes).ok_or("no certificate")?;
    Ok(certificate.is_valid_for("b.a.example").then_some(()).ok_or("another host")?)
}

fn read_revocations(bytes: &[u8]) -> Verdict {
    let files = TlsPem {
        authorities: Some(pem("CERTIFICATE", CERTIFICATE)),
        revocations: Some(pem("X509 CRL", bytes)),
        ..TlsPem::default()
    };
    Ok(Certificates::from_pem(files, Clock::manual(NOW)).map(drop)?)
}

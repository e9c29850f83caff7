//! The own certificate with its key.

use std::sync::Arc;

use ottla_model::TimestampMs;
use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::pki_types::CertificateDer;
use rustls::sign::{CertifiedKey, SingleCertAndKey};

use super::{CertificateError, PemFile, sections};
use crate::x509::{PeerCertificate, date};

/// A certificate, its chain and the matching key.
#[derive(Debug)]
pub(crate) struct OwnIdentity {
    pub certificate: Arc<PeerCertificate>,
    /// The earliest expiry in the chain.
    pub not_after: TimestampMs,
    pub intermediates: Vec<CertificateDer<'static>>,
    pub signer: Arc<SingleCertAndKey>,
}

impl OwnIdentity {
    /// The certificate of the key may stand anywhere in its file.
    pub(super) fn parse(
        chain_file: &PemFile,
        key_file: &PemFile,
        now: TimestampMs,
    ) -> Result<Self, CertificateError> {
        let mut chain = chain_file.parse(sections::certificates)?;
        let mut parsed =
            PeerCertificate::parse_each(&chain).map_err(|problem| chain_file.error(problem))?;
        let key = any_supported_type(&key_file.parse(sections::private_key)?).map_err(|_| {
            key_file.error(
                "unsupported key; use RSA of 2048 to 8192 bits, ECDSA on P-256, P-384 or P-521, or Ed25519",
            )
        })?;
        let public_key = key.public_key();
        let has_key = |one: &PeerCertificate| public_key.as_deref() == Some(one.public_key());
        let position = parsed.iter().position(has_key).ok_or_else(|| {
            key_file.error(format!("the key does not match a certificate in {}", chain_file.place))
        })?;
        chain[..=position].rotate_right(1);
        let not_after = parsed.iter().map(PeerCertificate::not_after).min().unwrap_or(now);
        let certificate = Arc::new(parsed.swap_remove(position));
        if certificate.is_expired(now) {
            let (subject, expiry) = (certificate.subject(), date(certificate.not_after()));
            return Err(chain_file.error(format!(
                "the certificate {subject:?} expired on {expiry}; renew it, or correct the clock"
            )));
        }
        let intermediates = chain[1..].to_vec();
        let signer = Arc::new(CertifiedKey::new(chain, key).into());
        Ok(Self { certificate, not_after, intermediates, signer })
    }
}

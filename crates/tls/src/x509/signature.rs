//! Signatures by the key of a certificate of any version. The functions of rustls read only version 3.

use std::sync::LazyLock;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{WebPkiSupportedAlgorithms, aws_lc_rs, verify_tls13_signature_with_raw_key};
use rustls::pki_types::SignatureVerificationAlgorithm;
use rustls::{CertificateError, DigitallySignedStruct, Error};
use x509_parser::asn1_rs::Any;
use x509_parser::prelude::{FromDer, SubjectPublicKeyInfo};

use super::PeerCertificate;

/// The accepted algorithms. None uses SHA-1, or RSA below 2,048 bits.
pub(crate) fn algorithms() -> &'static WebPkiSupportedAlgorithms {
    static ALGORITHMS: LazyLock<WebPkiSupportedAlgorithms> =
        LazyLock::new(|| aws_lc_rs::default_provider().signature_verification_algorithms);
    &ALGORITHMS
}

/// Verifies the proof that a peer has the key of its certificate, in TLS 1.2.
pub(crate) fn verify_tls12_signature(
    message: &[u8],
    signer: &PeerCertificate,
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let of_scheme = algorithms().mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
    let mut candidates = of_scheme.flat_map(|(_, algorithms)| algorithms.iter());
    if candidates.any(|algorithm| verifies(*algorithm, signer, message, signed.signature())) {
        Ok(HandshakeSignatureValid::assertion())
    } else {
        Err(CertificateError::BadSignature.into())
    }
}

/// The same in TLS 1.3.
pub(crate) fn verify_tls13_signature(
    message: &[u8],
    signer: &PeerCertificate,
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    verify_tls13_signature_with_raw_key(message, &signer.public_key().into(), signed, algorithms())
}

fn verifies(
    algorithm: &dyn SignatureVerificationAlgorithm,
    signer: &PeerCertificate,
    message: &[u8],
    signature: &[u8],
) -> bool {
    let Ok((_, key)) = SubjectPublicKeyInfo::from_der(signer.public_key()) else { return false };
    first_field(key.raw) == Some(&*algorithm.public_key_alg_id())
        && algorithm.verify_signature(&key.subject_public_key.data, message, signature).is_ok()
}

/// The content of the first field of a DER sequence.
fn first_field(sequence: &[u8]) -> Option<&[u8]> {
    let fields = Any::from_der(sequence).ok()?.1.data;
    Some(Any::from_der(fields).ok()?.1.data)
}

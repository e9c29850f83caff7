//! Certificates: their fields, and the decision to trust one.

mod constraints;
mod name;
mod reduced;
mod refusal;
mod revoked;
mod signature;
mod trust;

use std::net::IpAddr;
use std::sync::OnceLock;

use ottla_model::TimestampMs;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;
use x509_parser::prelude::{ASN1Time, FromDer, GeneralName, X509Certificate};

pub(crate) use revoked::RevokedSerials;
pub(crate) use signature::{algorithms, verify_tls12_signature, verify_tls13_signature};
pub use trust::PeerUsage;
pub(crate) use trust::TrustedPeers;

use reduced::ReducedCertificate;
use revoked::IssuedSerial;

/// The certificate of one end of a connection.
#[derive(Clone, Debug)]
pub struct PeerCertificate {
    der: CertificateDer<'static>,
    subject: String,
    serial: IssuedSerial,
    /// The serials of the further certificates that the peer sent.
    chain: Vec<IssuedSerial>,
    public_key: Vec<u8>,
    dns_names: Vec<String>,
    ip_addresses: Vec<IpAddr>,
    uris: Vec<String>,
    may_serve: bool,
    may_be_client: bool,
    /// Whether it may sign certificates.
    is_authority: bool,
    is_version_1: bool,
    /// The key of the CA file's entry that has vouched for it.
    trusted_key: OnceLock<Vec<u8>>,
    not_before: TimestampMs,
    not_after: TimestampMs,
}

impl PeerCertificate {
    /// Reads a certificate in DER, without verifying it. `None`: it is malformed.
    pub fn parse(der: &[u8]) -> Option<Self> {
        let ([], x509) = X509Certificate::from_der(der).ok()? else { return None };
        let usage = x509.extended_key_usage().ok()?;
        let time = |time: ASN1Time| TimestampMs(time.timestamp().saturating_mul(1000));
        let mut parsed = Self {
            der: der.to_vec().into(),
            subject: name::rfc_2253(x509.subject())?,
            serial: IssuedSerial::new(name::rfc_2253(x509.issuer())?, x509.raw_serial()),
            chain: Vec::new(),
            public_key: x509.public_key().raw.to_vec(),
            dns_names: Vec::new(),
            ip_addresses: Vec::new(),
            uris: Vec::new(),
            may_serve: usage
                .as_ref()
                .is_none_or(|usage| usage.value.server_auth || usage.value.any),
            may_be_client: usage
                .as_ref()
                .is_none_or(|usage| usage.value.client_auth || usage.value.any),
            is_authority: constraints::is_authority(&x509),
            is_version_1: x509.version() == x509_parser::x509::X509Version::V1,
            trusted_key: OnceLock::new(),
            not_before: time(x509.validity().not_before),
            not_after: time(x509.validity().not_after),
        };
        let names = x509.subject_alternative_name().ok()?;
        for name in names.iter().flat_map(|names| &names.value.general_names) {
            match *name {
                GeneralName::DNSName(name) => parsed.dns_names.push(name.to_owned()),
                GeneralName::URI(uri) => parsed.uris.push(uri.to_owned()),
                GeneralName::IPAddress(bytes) => {
                    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
                    let address = v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from));
                    parsed.ip_addresses.extend(address.ok());
                }
                _ => {}
            }
        }
        Some(parsed)
    }

    /// Reads the certificates of a file.
    pub(crate) fn parse_each(all: &[CertificateDer<'_>]) -> Result<Vec<Self>, String> {
        let parse = |(der, number): (&CertificateDer<'_>, usize)| {
            Self::parse(der).ok_or_else(|| format!("certificate {number} is not valid X.509"))
        };
        all.iter().zip(1..).map(parse).collect()
    }

    /// Reads a peer's certificate, and notes the rest of its chain for revocations.
    pub(crate) fn parse_chain(own: &[u8], rest: &[CertificateDer<'_>]) -> Option<Self> {
        let chain = rest.iter().map(|der| Some(Self::parse(der)?.serial)).collect::<Option<_>>()?;
        Some(Self { chain, ..Self::parse(own)? })
    }

    /// The subject as Java's `X500Principal.getName()` writes it (RFC 2253): `CN=alice,O=Example`.
    pub fn subject(&self) -> &str {
        &self.subject
    }

    /// The issuer, in the same form.
    pub fn issuer(&self) -> &str {
        &self.serial.issuer
    }

    /// Whether it is its own issuer, and of version 1. That version cannot say whether its holder is an authority.
    pub(crate) fn is_v1_root(&self) -> bool {
        self.is_version_1 && self.subject == self.serial.issuer
    }

    /// The host names among its subject alternative names.
    pub fn dns_names(&self) -> &[String] {
        &self.dns_names
    }

    /// The addresses among them.
    pub fn ip_addresses(&self) -> &[IpAddr] {
        &self.ip_addresses
    }

    /// The URIs among them.
    pub fn uris(&self) -> &[String] {
        &self.uris
    }

    /// Whether a subject alternative name covers this host name or address. The common name does not count.
    pub fn is_valid_for(&self, host: &str) -> bool {
        let Some(name) = server_name(host) else { return false };
        let Some(copy) = ReducedCertificate::new(&self.der, 0) else { return false };
        ParsedCertificate::try_from(&copy.der)
            .is_ok_and(|parsed| rustls::client::verify_server_name(&parsed, &name).is_ok())
    }

    /// Whether its extended key usage allows `serverAuth`.
    pub fn may_serve(&self) -> bool {
        self.may_serve
    }

    /// Whether its extended key usage allows `clientAuth`.
    pub fn may_be_client(&self) -> bool {
        self.may_be_client
    }

    /// The beginning of its last valid second.
    pub fn not_after(&self) -> TimestampMs {
        self.not_after
    }

    /// The whole certificate.
    pub fn der(&self) -> &[u8] {
        &self.der
    }

    /// Its `SubjectPublicKeyInfo`, in DER.
    pub fn public_key(&self) -> &[u8] {
        &self.public_key
    }

    /// The OID of the algorithm with which its issuer has signed it, such as `1.2.840.113549.1.1.11`.
    pub fn signature_algorithm(&self) -> Option<String> {
        let (_, x509) = X509Certificate::from_der(&self.der).ok()?;
        Some(x509.signature_algorithm.algorithm.to_id_string())
    }

    /// The beginning of its validity.
    pub fn not_before(&self) -> TimestampMs {
        self.not_before
    }

    /// The milliseconds for which it stays valid; 0 or less when it has expired.
    pub(crate) fn remaining_ms(&self, now: TimestampMs) -> i64 {
        self.not_after.0.saturating_add(1000).saturating_sub(now.0)
    }

    pub(crate) fn is_expired(&self, now: TimestampMs) -> bool {
        self.remaining_ms(now) <= 0
    }
}

/// A host name or an address, with or without brackets.
pub(crate) fn server_name(host: &str) -> Option<ServerName<'static>> {
    ServerName::try_from(host.trim_matches(['[', ']']).to_owned()).ok()
}

/// A time for messages.
pub(crate) fn date(time: TimestampMs) -> String {
    let date = ASN1Time::from_timestamp(time.0 / 1000).ok().and_then(|date| date.to_rfc2822().ok());
    date.unwrap_or_else(|| format!("Unix time {}", time.0 / 1000))
}

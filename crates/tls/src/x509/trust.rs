//! The decision to trust a peer's certificate.
//!
//! webpki, through rustls, verifies chains. It refuses two kinds of certificates that `openssl` makes by default and
//! Kafka accepts: those of version 1, and those marked as an authority. Such a certificate is trusted if an
//! authority of the CA file signed it directly. Any certificate is trusted if it stands in that file itself.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_model::TimestampMs;
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, DistinguishedName, Error, RootCertStore};
use x509_parser::prelude::{FromDer, ParsedExtension, X509Certificate, X509Version};

use super::signature::{algorithms, is_signed_by};
use super::{PeerCertificate, RevokedSerials, date};

/// The purpose for which a certificate is verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerUsage {
    /// `serverAuth`. Nodes also connect with such a certificate.
    Server,
    /// `clientAuth`.
    Client,
    /// One of the two.
    Either,
}

/// The content of a CA file, and of its revocation lists.
#[derive(Debug)]
pub(crate) struct TrustedPeers {
    /// The certificates of the file that are not revoked.
    listed: Vec<PeerCertificate>,
    roots: Arc<RootCertStore>,
    /// `None` without roots.
    of_clients: Option<Arc<dyn ClientCertVerifier>>,
    /// The names from which a client chooses its certificate.
    pub hints: Vec<DistinguishedName>,
    revoked: RevokedSerials,
    /// The subjects of revoked authorities of the file. A peer need not send these.
    revoked_issuers: BTreeSet<String>,
}

impl TrustedPeers {
    pub fn new(
        all: Vec<CertificateDer<'static>>,
        revoked: RevokedSerials,
        now: TimestampMs,
    ) -> Result<Self, String> {
        let all = PeerCertificate::parse_each(&all)?;
        if let Some(last) =
            all.iter().max_by_key(|one| one.not_after).filter(|last| last.is_expired(now))
        {
            let (subject, expiry) = (last.subject(), date(last.not_after));
            return Err(format!("no certificate is valid: {subject:?} expired on {expiry}"));
        }
        Ok(Self::of(all, revoked))
    }

    /// The authorities of the operating system. Blocks.
    pub fn of_system() -> Self {
        let all = rustls_native_certs::load_native_certs().certs;
        let all = all.iter().filter_map(|der| PeerCertificate::parse(der));
        Self::of(all.collect(), RevokedSerials::default())
    }

    fn of(all: Vec<PeerCertificate>, revoked: RevokedSerials) -> Self {
        let (withdrawn, listed): (Vec<_>, Vec<_>) =
            all.into_iter().partition(|one| revoked.contains(&one.serial));
        let mut revoked_issuers: BTreeSet<_> =
            withdrawn.into_iter().map(|one| one.subject).collect();
        revoked_issuers.retain(|subject| listed.iter().all(|one| one.subject != *subject));
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(
            listed.iter().filter(|one| may_sign(one)).map(|one| one.der.clone()),
        );
        let roots = Arc::new(roots);
        let provider = Arc::new(aws_lc_rs::default_provider());
        let of_clients =
            WebPkiClientVerifier::builder_with_provider(roots.clone(), provider).build().ok();
        let hints = listed.iter().filter_map(|one| {
            let (_, x509) = X509Certificate::from_der(&one.der).ok()?;
            Some(
                if may_sign(one) { x509.subject() } else { x509.issuer() }.as_raw().to_vec().into(),
            )
        });
        Self { hints: hints.collect(), listed, roots, of_clients, revoked, revoked_issuers }
    }

    /// The earliest expiry in the file.
    pub fn not_after(&self) -> Option<TimestampMs> {
        self.listed.iter().map(PeerCertificate::not_after).min()
    }

    /// Whether the certificate, or an authority above it, is revoked.
    pub fn is_revoked(&self, peer: &PeerCertificate) -> bool {
        let mut serials = peer.chain.iter().chain([&peer.serial]);
        serials.any(|one| self.revoked.contains(one) || self.revoked_issuers.contains(&one.issuer))
    }

    /// Verifies everything but the peer's name.
    pub fn verify(
        &self,
        peer: &PeerCertificate,
        intermediates: &[CertificateDer<'_>],
        usage: PeerUsage,
        now: UnixTime,
    ) -> Result<(), Error> {
        let now_ms =
            TimestampMs(i64::try_from(now.as_secs().saturating_mul(1000)).unwrap_or(i64::MAX));
        let as_server =
            usage == PeerUsage::Server || (usage == PeerUsage::Either && !peer.may_be_client);
        let has_purpose = if as_server { peer.may_serve } else { peer.may_be_client };
        if peer.is_expired(now_ms) {
            return Err(CertificateError::Expired.into());
        } else if now_ms < peer.not_before {
            return Err(CertificateError::NotValidYet.into());
        } else if !has_purpose {
            return Err(CertificateError::InvalidPurpose.into());
        } else if self.is_revoked(peer) {
            return Err(CertificateError::Revoked.into());
        } else if self.listed.iter().any(|one| one.der == peer.der) {
            return Ok(());
        }
        let (_, x509) =
            X509Certificate::from_der(&peer.der).map_err(|_| CertificateError::BadEncoding)?;
        if x509.version() == X509Version::V1 || peer.is_authority == Some(true) {
            return self.verify_directly(peer, &x509);
        }
        match (as_server, &self.of_clients) {
            (_, None) => Err(CertificateError::UnknownIssuer.into()),
            (false, Some(verifier)) => {
                verifier.verify_client_cert(&peer.der, intermediates, now).map(drop)
            }
            (true, Some(_)) => {
                let (parsed, all) = (ParsedCertificate::try_from(&peer.der)?, algorithms().all);
                verify_server_cert_signed_by_trust_anchor(
                    &parsed,
                    &self.roots,
                    intermediates,
                    now,
                    all,
                )
            }
        }
    }

    /// Verifies a certificate that webpki does not read. Constraints that it cannot check refuse the certificate.
    fn verify_directly(
        &self,
        peer: &PeerCertificate,
        x509: &X509Certificate<'_>,
    ) -> Result<(), Error> {
        let mut critical = x509.extensions().iter().filter(|extension| extension.critical);
        let is_understood = critical.all(|extension| {
            matches!(
                extension.parsed_extension(),
                ParsedExtension::BasicConstraints(_)
                    | ParsedExtension::KeyUsage(_)
                    | ParsedExtension::ExtendedKeyUsage(_)
                    | ParsedExtension::SubjectAlternativeName(_)
            )
        });
        if !is_understood {
            return Err(CertificateError::UnhandledCriticalExtension.into());
        }
        let is_issuer = |one: &PeerCertificate| {
            one.subject == peer.issuer()
                && may_sign(one)
                && is_unconstrained(one)
                && is_signed_by(x509, one)
        };
        if self.listed.iter().any(is_issuer) {
            Ok(())
        } else {
            Err(CertificateError::UnknownIssuer.into())
        }
    }
}

/// A certificate that denies being an authority vouches only for itself.
fn may_sign(listed: &PeerCertificate) -> bool {
    listed.is_authority != Some(false)
}

fn is_unconstrained(authority: &PeerCertificate) -> bool {
    X509Certificate::from_der(&authority.der)
        .is_ok_and(|(_, x509)| matches!(x509.name_constraints(), Ok(None)))
}

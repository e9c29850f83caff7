//! The decision to trust a peer's certificate (RFC 5280, section 6).
//!
//! The CA file lists authorities and single certificates. Only an authority signs: any other certificate vouches for
//! itself alone. A root of version 1 cannot say which it is, so it is an authority only if the operator names it as one.
//!
//! webpki builds and validates each path, from copies that it can read (`reduced`). `constraints` has the
//! rules that it lacks.

use std::collections::BTreeSet;

use ottla_model::TimestampMs;
use rustls::pki_types::{CertificateDer, SignatureVerificationAlgorithm, TrustAnchor, UnixTime};
use rustls::{CertificateError, DistinguishedName};
use webpki::{EndEntityCert, KeyUsage, VerifiedPath};
use x509_parser::prelude::{FromDer, X509Certificate};

use super::constraints::check_path;
use super::reduced::{OriginalSignatures, ReducedCertificate};
use super::refusal::{PathRefusal, refusal_of};
use super::signature::algorithms;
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
    /// The authorities among them.
    anchors: Vec<TrustAnchor<'static>>,
    /// The position of each anchor in `listed`.
    anchor_positions: Vec<usize>,
    /// The names from which a client chooses its certificate.
    pub hints: Vec<DistinguishedName>,
    revoked: RevokedSerials,
    /// The subjects of revoked authorities of the file. A peer need not send these.
    revoked_issuers: BTreeSet<String>,
}

impl TrustedPeers {
    pub fn new(
        all: Vec<CertificateDer<'static>>,
        v1_roots: &[PeerCertificate],
        revoked: RevokedSerials,
        now: TimestampMs,
    ) -> Result<Self, String> {
        let mut all = PeerCertificate::parse_each(&all)?;
        for listed in &mut all {
            listed.is_authority |= v1_roots.iter().any(|root| root.der == listed.der);
        }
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
        // The system lists nothing but authorities.
        let all = all.map(|one| PeerCertificate {
            is_authority: one.is_authority || one.is_v1_root(),
            ..one
        });
        Self::of(all.collect(), RevokedSerials::default())
    }

    fn of(all: Vec<PeerCertificate>, revoked: RevokedSerials) -> Self {
        let (withdrawn, listed): (Vec<_>, Vec<_>) =
            all.into_iter().partition(|one| revoked.contains(&one.serial));
        let mut revoked_issuers: BTreeSet<_> =
            withdrawn.into_iter().map(|one| one.subject).collect();
        revoked_issuers.retain(|subject| listed.iter().all(|one| one.subject != *subject));
        let anchors = listed.iter().enumerate().filter_map(|(at, one)| Some((anchor_of(one)?, at)));
        let (anchors, anchor_positions) = anchors.unzip();
        let hints = listed.iter().filter_map(|one| {
            let (_, x509) = X509Certificate::from_der(&one.der).ok()?;
            let name = if one.is_authority { x509.subject() } else { x509.issuer() };
            Some(name.as_raw().to_vec().into())
        });
        Self { hints: hints.collect(), listed, anchors, anchor_positions, revoked, revoked_issuers }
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

    /// Whether the file lacks the entry by which a certificate was trusted. A renewed authority keeps its key.
    pub fn has_removed(&self, peer: &PeerCertificate) -> bool {
        let Some(key) = peer.trusted_key.get() else { return false };
        let vouches = |one: &PeerCertificate| {
            one.der == peer.der || (one.is_authority && one.public_key == *key)
        };
        !self.listed.iter().any(vouches)
    }

    /// Verifies everything but the peer's name.
    pub fn verify(
        &self,
        peer: &PeerCertificate,
        intermediates: &[CertificateDer<'_>],
        usage: PeerUsage,
        now: UnixTime,
    ) -> Result<(), CertificateError> {
        let as_server =
            usage == PeerUsage::Server || (usage == PeerUsage::Either && !peer.may_be_client);
        let has_purpose = if as_server { peer.may_serve } else { peer.may_be_client };
        if peer.is_expired(timestamp(now)) {
            return Err(CertificateError::Expired);
        } else if timestamp(now) < peer.not_before {
            return Err(CertificateError::NotValidYet);
        } else if !has_purpose {
            return Err(CertificateError::InvalidPurpose);
        } else if self.is_revoked(peer) {
            return Err(CertificateError::Revoked);
        }
        let purpose = if as_server { KeyUsage::server_auth() } else { KeyUsage::client_auth() };
        let entry = match self.listed.iter().find(|one| one.der == peer.der) {
            Some(own) => own,
            None => {
                let chain: Vec<&[u8]> =
                    [&peer.der].into_iter().chain(intermediates).map(|der| &der[..]).collect();
                let found = self.find_authority(&chain, purpose, now);
                found.map_err(|error| self.explained(peer, error))?
            }
        };
        peer.trusted_key.get_or_init(|| entry.public_key.clone());
        Ok(())
    }

    /// The listed authority at the end of a valid path. The peer's own certificate stands first in `chain`.
    fn find_authority(
        &self,
        chain: &[&[u8]],
        purpose: KeyUsage,
        now: UnixTime,
    ) -> Result<&PeerCertificate, webpki::Error> {
        let copies = chain.iter().enumerate().map(|(at, der)| ReducedCertificate::new(der, at));
        let copies: Vec<_> = copies.collect::<Option<_>>().ok_or(webpki::Error::BadDer)?;
        let ders: Vec<CertificateDer<'_>> = copies.iter().map(|copy| copy.der[..].into()).collect();
        let on_originals = |&algorithm| OriginalSignatures { algorithm, chain: &copies };
        let signatures: Vec<_> = algorithms().all.iter().map(on_originals).collect();
        let signatures: Vec<&dyn SignatureVerificationAlgorithm> =
            signatures.iter().map(|one| one as _).collect();
        let check = |path: &VerifiedPath<'_>| {
            let authority = self.authority_of(path)?;
            if authority.is_expired(timestamp(now)) {
                return Err(webpki::Error::InvalidCertValidity);
            }
            let mut originals = vec![chain[0]];
            for copy in path.intermediate_certificates() {
                let position = ders.iter().position(|der| *der == copy.der());
                originals.push(chain[position.ok_or(webpki::Error::UnknownIssuer)?]);
            }
            originals.push(&authority.der);
            check_path(&originals)
        };
        let own = EndEntityCert::try_from(&ders[0])?;
        let anchors = &self.anchors;
        let path = own.verify_for_usage(
            &signatures,
            anchors,
            &ders[1..],
            now,
            purpose,
            None,
            Some(&check),
        );
        self.authority_of(&path?)
    }

    fn authority_of(&self, path: &VerifiedPath<'_>) -> Result<&PeerCertificate, webpki::Error> {
        let found = self.anchors.iter().position(|anchor| std::ptr::eq(anchor, path.anchor()));
        Ok(&self.listed[self.anchor_positions[found.ok_or(webpki::Error::UnknownIssuer)?]])
    }

    fn explained(&self, peer: &PeerCertificate, error: webpki::Error) -> CertificateError {
        let is_issuer = |one: &&PeerCertificate| {
            peer.chain.iter().chain([&peer.serial]).any(|below| below.issuer == one.subject)
        };
        match self.listed.iter().filter(is_issuer).find(|one| !one.is_authority) {
            Some(listed) if error == webpki::Error::UnknownIssuer && listed.is_v1_root() => {
                PathRefusal::UnnamedV1Root(listed.subject.clone()).into()
            }
            Some(listed) if error == webpki::Error::UnknownIssuer => {
                PathRefusal::ListedWithoutAuthority(listed.subject.clone()).into()
            }
            _ => refusal_of(error),
        }
    }
}

/// `None` for a certificate that is no authority, or whose constraints cannot be read.
fn anchor_of(listed: &PeerCertificate) -> Option<TrustAnchor<'static>> {
    let copy = ReducedCertificate::new(&listed.der, 1).filter(|_| listed.is_authority)?;
    webpki::anchor_from_trusted_cert(&copy.der).ok().map(|anchor| anchor.to_owned())
}

fn timestamp(time: UnixTime) -> TimestampMs {
    TimestampMs(i64::try_from(time.as_secs().saturating_mul(1000)).unwrap_or(i64::MAX))
}

//! The questions of rustls about the peer of one handshake.

use std::sync::{Arc, OnceLock};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

use super::ServerCheck;
use crate::ClientAuth;
use crate::x509::{self, PeerCertificate, PeerUsage, TrustedPeers};

/// The demand on the peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PeerDemand {
    OfClient(ClientAuth, PeerUsage),
    OfServer(ServerCheck),
}

#[derive(Debug)]
pub(super) struct PeerVerifier {
    /// `None` trusts nobody.
    trusted: Option<Arc<TrustedPeers>>,
    demand: PeerDemand,
    presented: OnceLock<Arc<PeerCertificate>>,
}

impl PeerVerifier {
    pub fn new(trusted: Option<Arc<TrustedPeers>>, demand: PeerDemand) -> Arc<Self> {
        Arc::new(Self { trusted, demand, presented: OnceLock::new() })
    }

    /// The certificate that the peer presented. It is verified only once the handshake has succeeded.
    pub fn peer(&self) -> Option<Arc<PeerCertificate>> {
        self.presented.get().cloned()
    }

    fn verify(
        &self,
        own: &[u8],
        rest: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<&PeerCertificate, Error> {
        let parsed =
            PeerCertificate::parse_chain(own, rest).ok_or(CertificateError::BadEncoding)?;
        self.presented.get_or_init(|| Arc::new(parsed));
        let peer = self.presented_as(own)?;
        let usage = match self.demand {
            PeerDemand::OfServer(ServerCheck::None) => return Ok(peer),
            PeerDemand::OfServer(_) => PeerUsage::Server,
            PeerDemand::OfClient(_, usage) => usage,
        };
        self.trusted
            .as_ref()
            .ok_or(CertificateError::UnknownIssuer)?
            .verify(peer, rest, usage, now)?;
        Ok(peer)
    }

    /// A handshake has one certificate: the chain and the signature must be about the same.
    fn presented_as(&self, der: &[u8]) -> Result<&PeerCertificate, Error> {
        let peer = self.presented.get().filter(|peer| peer.der() == der);
        Ok(peer.ok_or(CertificateError::ApplicationVerificationFailure)?)
    }
}

/// The methods that both traits have.
macro_rules! signature_methods {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            x509::verify_tls12_signature(message, self.presented_as(certificate)?, signed)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            x509::verify_tls13_signature(message, self.presented_as(certificate)?, signed)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            x509::algorithms().supported_schemes()
        }
    };
}

impl ClientCertVerifier for PeerVerifier {
    signature_methods!();

    fn offer_client_auth(&self) -> bool {
        match self.demand {
            PeerDemand::OfClient(ClientAuth::Requested, _) => self.trusted.is_some(),
            _ => self.client_auth_mandatory(),
        }
    }

    fn client_auth_mandatory(&self) -> bool {
        matches!(self.demand, PeerDemand::OfClient(ClientAuth::Required, _))
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        // Without names a client sends any certificate that it has.
        let hints = self.trusted.as_ref().map(|trusted| &trusted.hints[..]);
        hints.filter(|hints| hints.len() <= crate::limits::AUTHORITY_HINTS_MAX).unwrap_or_default()
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.verify(end_entity, intermediates, now).map(|_| ClientCertVerified::assertion())
    }
}

impl ServerCertVerifier for PeerVerifier {
    signature_methods!();

    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let peer = self.verify(end_entity, intermediates, now)?;
        if self.demand == PeerDemand::OfServer(ServerCheck::Name)
            && !peer.is_valid_for(&name.to_str())
        {
            let addresses = peer.ip_addresses().iter().map(ToString::to_string);
            let presented = peer.dns_names().iter().cloned().chain(addresses).collect();
            return Err(CertificateError::NotValidForNameContext {
                expected: name.to_owned(),
                presented,
            }
            .into());
        }
        Ok(ServerCertVerified::assertion())
    }
}

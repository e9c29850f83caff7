//! The reasons against a chain, in words for an operator. Each continues "the peer's certificate".

use std::sync::Arc;

use rustls::{CertificateError, OtherError};

/// A reason for which rustls has no variant.
#[derive(Debug, thiserror::Error)]
pub(super) enum PathRefusal {
    #[error(
        "is not trusted: its issuer {0:?} is listed, but is no authority; an authority needs \
         basicConstraints=CA:TRUE, and keyCertSign if it has a key usage"
    )]
    ListedWithoutAuthority(String),
    #[error(
        "is not trusted: its issuer {0:?} is listed, but is of X.509 version 1, which cannot say \
         CA:TRUE; if it is an authority, name its file in tls.v1_ca_file on a node, or with \
         --tls-v1-ca in a command"
    )]
    UnnamedV1Root(String),
    #[error(
        "is not trusted: an issuer in its chain is no authority; an authority needs \
         basicConstraints=CA:TRUE, and keyCertSign if it has a key usage"
    )]
    NoAuthority,
    #[error("is not trusted: its chain is longer than an authority's path length allows")]
    PathLength,
    #[error(
        "is not trusted: a name violates an authority's name constraints, or is an e-mail address or \
         other name under a constraint, which cannot be checked"
    )]
    NameConstraints,
    #[error(
        "is not trusted: its chain has a critical extension that cannot be checked, such as \
         requireExplicitPolicy; issue it without the critical flag"
    )]
    CriticalExtension,
    #[error("is not trusted: an authority of its chain has expired, or is not valid yet")]
    AuthorityValidity,
    #[error(
        "is not trusted: the extended key usage of an authority in its chain excludes this use"
    )]
    AuthorityUsage,
    #[error(
        "is not trusted: its chain has an unsupported signature, such as SHA-1 or RSA below 2,048 bits"
    )]
    Algorithm,
    #[error("is invalid: {0}")]
    Other(webpki::Error),
}

impl From<PathRefusal> for CertificateError {
    fn from(refusal: PathRefusal) -> Self {
        Self::Other(OtherError(Arc::new(refusal)))
    }
}

/// The dates and the usage of the peer's own certificate are checked before webpki sees it.
pub(super) fn refusal_of(error: webpki::Error) -> CertificateError {
    use webpki::Error as Path;
    let refusal = match error {
        Path::UnknownIssuer => return CertificateError::UnknownIssuer,
        Path::InvalidSignatureForPublicKey => return CertificateError::BadSignature,
        Path::EndEntityUsedAsCa => PathRefusal::NoAuthority,
        Path::PathLenConstraintViolated => PathRefusal::PathLength,
        Path::NameConstraintViolation => PathRefusal::NameConstraints,
        Path::UnsupportedCriticalExtension => PathRefusal::CriticalExtension,
        Path::CertExpired { .. } | Path::CertNotValidYet { .. } | Path::InvalidCertValidity => {
            PathRefusal::AuthorityValidity
        }
        Path::RequiredEkuNotFoundContext(_) => PathRefusal::AuthorityUsage,
        Path::UnsupportedSignatureAlgorithmContext(_)
        | Path::UnsupportedSignatureAlgorithmForPublicKeyContext(_) => PathRefusal::Algorithm,
        other => PathRefusal::Other(other),
    };
    refusal.into()
}

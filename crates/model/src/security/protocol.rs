//! The ways in which a client connects and authenticates.

use super::named;

named! {
    /// The encryption and authentication of a listener.
    SecurityProtocol {
        /// Neither.
        Plaintext = "PLAINTEXT";
        /// TLS. A client certificate may authenticate the client.
        Ssl = "SSL";
        /// SASL without encryption.
        SaslPlaintext = "SASL_PLAINTEXT";
        /// SASL inside TLS.
        SaslSsl = "SASL_SSL";
    }
}

impl SecurityProtocol {
    /// Whether connections are encrypted.
    pub const fn has_tls(self) -> bool {
        matches!(self, Self::Ssl | Self::SaslSsl)
    }

    /// Whether clients authenticate by SASL.
    pub const fn has_sasl(self) -> bool {
        matches!(self, Self::SaslPlaintext | Self::SaslSsl)
    }
}

named! {
    /// A mechanism of SASL.
    SaslMechanism {
        /// A user name and a password (RFC 4616).
        Plain = "PLAIN";
        /// A proof of the password with SHA-256 (RFC 7677).
        ScramSha256 = "SCRAM-SHA-256";
        /// The same with SHA-512.
        ScramSha512 = "SCRAM-SHA-512";
        /// A bearer token (RFC 7628).
        OauthBearer = "OAUTHBEARER";
    }
}

impl SaslMechanism {
    /// Its hash, if it is SCRAM.
    pub const fn scram(self) -> Option<ScramMechanism> {
        match self {
            Self::ScramSha256 => Some(ScramMechanism::Sha256),
            Self::ScramSha512 => Some(ScramMechanism::Sha512),
            Self::Plain | Self::OauthBearer => None,
        }
    }
}

named! {
    /// The hash of a stored SCRAM credential.
    ScramMechanism {
        /// SHA-256.
        Sha256 = "SCRAM-SHA-256", 1;
        /// SHA-512.
        Sha512 = "SCRAM-SHA-512", 2;
    }
}

named! {
    /// A TLS server's demand for a client certificate (`ssl.client.auth`).
    ClientAuth {
        /// The server asks for none.
        None = "none";
        /// A client without a certificate is anonymous. An invalid certificate is refused.
        Requested = "requested";
        /// A client without a valid certificate is refused.
        Required = "required";
    }
}

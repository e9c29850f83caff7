//! The encryption of a link's credentials: AES-256-GCM-SIV under a key that only the nodes' settings have.
//!
//! It has a constant nonce, so equal credentials give equal bytes, and a repeated creation changes nothing. The mode
//! reveals no more than that equality (RFC 8452).

use std::sync::Arc;

use aws_lc_rs::aead::{AES_256_GCM_SIV, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::hkdf::{HKDF_SHA256, Salt};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

use crate::error::{LinkError, LinkResult};

/// The secret of a node's settings, if it has one.
#[derive(Clone, Default)]
pub struct LinkSecret(Option<Arc<str>>);

impl LinkSecret {
    /// The secret with this text.
    pub fn new(text: Option<&str>) -> Self {
        Self(text.map(Arc::from))
    }

    /// Encrypts bytes. Only the same `purpose` opens them, so they cannot be moved to a link with another source.
    pub(crate) fn seal(&self, purpose: &str, mut bytes: Vec<u8>) -> LinkResult<String> {
        let sealed = self.key()?.seal_in_place_append_tag(nonce(), Aad::from(purpose), &mut bytes);
        sealed.map_err(|_| LinkError::invalid("cannot encrypt the credentials"))?;
        Ok(BASE64_STANDARD.encode(bytes))
    }

    pub(crate) fn open(&self, purpose: &str, sealed: &str) -> LinkResult<Vec<u8>> {
        let mut bytes = BASE64_STANDARD.decode(sealed).unwrap_or_default();
        match self.key()?.open_in_place(nonce(), Aad::from(purpose), &mut bytes) {
            Ok(plain) => Ok(plain.to_vec()),
            Err(_) => Err(LinkError::invalid(
                "cannot decrypt the credentials of the link: give all brokers the \
                 security.link_secret with which it was created, or create it again with --replace",
            )),
        }
    }

    fn key(&self) -> LinkResult<LessSafeKey> {
        let secret = self.0.as_ref().ok_or_else(|| {
            LinkError::invalid(
                "the credentials of a link are stored encrypted: set security.link_secret to the \
                 same long random text on all brokers",
            )
        })?;
        let material = Salt::new(HKDF_SHA256, b"ottla link").extract(secret.as_bytes());
        let key = material.expand(&[], &AES_256_GCM_SIV).expect("a key is shorter than the limit");
        Ok(LessSafeKey::new(UnboundKey::from(key)))
    }
}

fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; NONCE_LEN])
}

impl std::fmt::Debug for LinkSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(if self.0.is_some() { "***" } else { "none" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_secret_and_purpose_open_credentials() {
        let secret = LinkSecret::new(Some("one"));
        let sealed = secret.seal("a", b"password".to_vec()).unwrap();
        assert_eq!(secret.open("a", &sealed).unwrap(), b"password");
        assert!(secret.open("b", &sealed).is_err());
        assert!(secret.open("a", "no base64").is_err());
        assert!(LinkSecret::new(Some("two")).open("a", &sealed).is_err());
        assert!(LinkSecret::default().seal("a", Vec::new()).is_err());
    }
}

//! The public keys of the issuer.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey};
use serde_json::Value;

use super::Jwt;
use crate::limits;

/// The keys of a JWKS that can check a signature.
#[derive(Debug, Default)]
pub struct SigningKeys(Vec<SigningKey>);

#[derive(Debug)]
struct SigningKey {
    id: Option<String>,
    /// Never a symmetric one: a published key would let everybody sign.
    algorithms: Vec<Algorithm>,
    key: DecodingKey,
}

impl SigningKeys {
    /// Parses a JWKS. It skips keys of other kinds and for other uses, as RFC 7517 demands. A shell may have saved
    /// it as UTF-16.
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        let set: Value = serde_json::from_str(&ottla_model::decode_text(bytes).ok()?).ok()?;
        let keys = set["keys"].as_array()?.iter().filter_map(SigningKey::of);
        Some(Self(keys.take(limits::SIGNING_KEYS_MAX).collect()))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The keys that may have signed a token.
    pub(super) fn of_token(&self, token: &Jwt) -> impl Iterator<Item = &DecodingKey> {
        let fits = |key: &&SigningKey| {
            let is_named = token.key_id.is_none() || key.id.is_none() || key.id == token.key_id;
            is_named && key.algorithms.contains(&token.algorithm)
        };
        self.0.iter().filter(fits).map(|key| &key.key).take(limits::KEYS_TRIED_MAX)
    }

    /// Whether one of the keys has signed the token.
    pub fn has_signed(&self, token: &Jwt) -> bool {
        let (signature, signed) = (&token.signature, token.signed.as_bytes());
        self.of_token(token).any(|key| {
            jsonwebtoken::crypto::verify(signature, signed, key, token.algorithm).unwrap_or(false)
        })
    }
}

impl SigningKey {
    fn of(jwk: &Value) -> Option<Self> {
        // Some issuers pad their numbers.
        let text = |name: &str| jwk[name].as_str().map(|text| text.trim_end_matches('='));
        let bytes = |name: &str| BASE64_URL_SAFE_NO_PAD.decode(text(name)?).ok();
        // And some write a sign byte.
        let number = |name: &str| {
            bytes(name).map(|bytes| bytes.into_iter().skip_while(|&b| b == 0).collect::<Vec<_>>())
        };
        if text("use").is_some_and(|purpose| purpose != "sig") {
            return None;
        }
        let point = || DecodingKey::from_ec_components(text("x")?, text("y")?).ok();
        let (key, mut algorithms) = match (text("kty")?, text("crv")) {
            ("RSA", _) => (
                DecodingKey::from_rsa_raw_components(&number("n")?, &number("e")?),
                AlgorithmFamily::Rsa.algorithms().to_vec(),
            ),
            ("EC", Some("P-256")) => (point()?, vec![Algorithm::ES256]),
            ("EC", Some("P-384")) => (point()?, vec![Algorithm::ES384]),
            ("OKP", Some("Ed25519")) if bytes("x")?.len() == 32 => {
                (DecodingKey::from_ed_components(text("x")?).ok()?, vec![Algorithm::EdDSA])
            }
            _ => return None,
        };
        if let Some(only) = text("alg") {
            algorithms.retain(|algorithm| only.parse().ok() == Some(*algorithm));
        }
        let id = jwk["kid"].as_str().map(str::to_owned);
        (!algorithms.is_empty()).then_some(Self { id, algorithms, key })
    }
}

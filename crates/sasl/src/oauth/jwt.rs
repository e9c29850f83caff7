//! A JWT, and the rules for its claims.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use jsonwebtoken::{Algorithm, AlgorithmFamily};
use ottla_model::{Principal, TimestampMs};
use serde_json::Value;

use super::OauthOptions;
use crate::{Login, LoginError, LoginSource, limits};

/// The characters of a claim that a log line shows.
const SHOWN_CHARS_MAX: usize = 200;

/// A token whose signature is not checked yet.
pub struct Jwt {
    pub(super) algorithm: Algorithm,
    pub(super) key_id: Option<String>,
    /// The header and the claims, as they were sent. Parsed claims would hold many times the memory while a login waits.
    pub(super) signed: String,
    pub(super) signature: String,
}

impl Jwt {
    /// Parses the compact form of a signed token.
    ///
    /// # Errors
    /// [`LoginError::Refused`], also for an algorithm without a public key.
    pub fn parse(token: &str) -> Result<Self, LoginError> {
        if token.len() > limits::BEARER_BYTES_MAX {
            return Err(LoginError::Refused(format!("a token of {} bytes", token.len())));
        }
        let (signed, signature) = token.rsplit_once('.').ok_or_else(no_jwt)?;
        let header = object(signed.split_once('.').ok_or_else(no_jwt)?.0)?;
        let algorithm = header["alg"].as_str().and_then(|name| name.parse::<Algorithm>().ok());
        let Some(algorithm) = algorithm.filter(|one| one.family() != AlgorithmFamily::Hmac) else {
            return Err(wrong(&header, "alg", "RS*, PS*, ES256, ES384 or EdDSA"));
        };
        if !header["crit"].is_null() {
            return Err(wrong(&header, "crit", "none"));
        }
        let key_id = header["kid"].as_str().map(str::to_owned);
        Ok(Self { algorithm, key_id, signed: signed.to_owned(), signature: signature.to_owned() })
    }

    /// The login that the claims grant, if the signature is right.
    ///
    /// # Errors
    /// [`LoginError::Refused`].
    pub fn login(&self, options: &OauthOptions, now: TimestampMs) -> Result<Login, LoginError> {
        let claims = object(self.signed.split_once('.').ok_or_else(no_jwt)?.1)?;
        if claims["iss"].as_str() != Some(&options.issuer) {
            return Err(wrong(&claims, "iss", "that of oauth.issuer"));
        }
        let audience = &claims["aud"];
        let audiences = audience.as_array().map_or(std::slice::from_ref(audience), Vec::as_slice);
        let is_ours = |name: &str| options.audiences.iter().any(|ours| ours == name);
        if !audiences.iter().filter_map(Value::as_str).any(is_ours) {
            return Err(wrong(&claims, "aud", "one of oauth.audience"));
        }
        let time = |name: &str| claims[name].as_f64().map(|seconds| (seconds * 1e3) as i64);
        let Some(expires) = time("exp").filter(|expires| *expires > now.0) else {
            return Err(wrong(&claims, "exp", "a time in the future"));
        };
        let latest_start = now.0.saturating_add(limits::CLOCK_SKEW_MAX.as_millis() as i64);
        if !claims["nbf"].is_null() && time("nbf").is_none_or(|start| start > latest_start) {
            return Err(wrong(&claims, "nbf", "a time in the past"));
        }
        let is_name = |name: &&str| {
            (1..=limits::PRINCIPAL_BYTES_MAX).contains(&name.len())
                && !name.contains(char::is_control)
        };
        let claim = options.principal_claim.as_str();
        let Some(name) = claims[claim].as_str().filter(is_name) else {
            return Err(wrong(&claims, claim, "a name; see oauth.principal_claim"));
        };
        let expires = Some(TimestampMs(expires));
        Ok(Login { principal: Principal::user(name), expires, source: LoginSource::Bearer })
    }
}

fn no_jwt() -> LoginError {
    LoginError::refused("the token is not a signed JWT")
}

fn object(part: &str) -> Result<Value, LoginError> {
    let bytes = BASE64_URL_SAFE_NO_PAD.decode(part).map_err(|_| no_jwt())?;
    serde_json::from_slice(&bytes).ok().filter(Value::is_object).ok_or_else(no_jwt)
}

fn wrong(object: &Value, name: &str, expected: &str) -> LoginError {
    let shown: String = object[name].to_string().chars().take(SHOWN_CHARS_MAX).collect();
    LoginError::Refused(format!("the token's {name} is {shown}; expected {expected}"))
}

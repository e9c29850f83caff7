//! OAUTHBEARER (RFC 7628) with signed JWTs (RFC 7519), whose keys the issuer publishes as a JWKS (RFC 7517).
//!
//! Keys come only from the URL or file in the settings. A token's own `jku`, `jwk` and `x5u` are ignored, and redirects are
//! not followed.

mod code_flow;
mod issuer;
mod jwt;
mod keys;
mod message;
mod options;

pub use code_flow::{AuthorizationCode, OidcClient, OidcLogin};
pub(crate) use issuer::TokenIssuer;
pub use jwt::Jwt;
pub use keys::SigningKeys;
pub use message::BearerMessage;
pub use options::{OauthOptions, OauthSetupError};

//! Credentials in the `Authorization` header of HTTP: Basic (RFC 7617) and Bearer (RFC 6750).

use base64::prelude::{BASE64_STANDARD, Engine};

use crate::{ClientCredentials, LoginError};

impl ClientCredentials {
    /// The value of the `Authorization` header. `None` for a delegation token, which only SCRAM can present.
    pub fn http_header(&self) -> Option<String> {
        match self {
            Self::Password { user, password } => {
                Some(format!("Basic {}", BASE64_STANDARD.encode(format!("{user}:{password}"))))
            }
            Self::Bearer { token, .. } => Some(format!("Bearer {token}")),
            Self::DelegationToken { .. } => None,
        }
    }

    /// Parses the value of the `Authorization` header.
    ///
    /// # Errors
    /// [`LoginError::Malformed`].
    pub fn of_http_header(header: &str) -> Result<Self, LoginError> {
        let (scheme, value) = header.trim().split_once(' ').unwrap_or_default();
        let value = value.trim_start();
        if scheme.eq_ignore_ascii_case("Bearer") {
            return Ok(Self::Bearer { token: value.to_owned(), extensions: Vec::new() });
        }
        if !scheme.eq_ignore_ascii_case("Basic") {
            return Err(LoginError::Malformed("expected Basic or Bearer credentials"));
        }
        let text = BASE64_STANDARD.decode(value).ok().and_then(|pair| String::from_utf8(pair).ok());
        match text.as_deref().and_then(|text| text.split_once(':')) {
            Some((user, password)) => {
                Ok(Self::Password { user: user.to_owned(), password: password.to_owned() })
            }
            None => Err(LoginError::Malformed("expected user:password in base 64")),
        }
    }
}

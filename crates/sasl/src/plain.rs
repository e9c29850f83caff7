//! The message of PLAIN (RFC 4616). The texts of errors are Kafka's.

use crate::LoginError;

/// The only message of PLAIN.
pub struct PlainMessage<'a> {
    /// The user's name.
    pub user: &'a str,
    /// The password.
    pub password: &'a str,
}

impl<'a> PlainMessage<'a> {
    /// Parses `[authzid] NUL user NUL password`.
    ///
    /// # Errors
    /// [`LoginError::Malformed`], also when the client wants to act as another user.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, LoginError> {
        let malformed = |reason| Err(LoginError::Malformed(reason));
        let Ok(text) = str::from_utf8(bytes) else { return malformed("the message is not UTF-8") };
        let mut parts = text.split('\0');
        let (Some(authzid), Some(user), Some(password), None) =
            (parts.next(), parts.next(), parts.next(), parts.next())
        else {
            return malformed("Invalid SASL/PLAIN response: expected 3 tokens");
        };
        if user.is_empty() {
            return malformed("username not specified");
        }
        if password.is_empty() {
            return malformed("password not specified");
        }
        check_authzid(authzid, user)?;
        Ok(Self { user, password })
    }
}

/// Checks the identity that a client wants to act as: none, or its own.
pub(crate) fn check_authzid(authzid: &str, user: &str) -> Result<(), LoginError> {
    match authzid.is_empty() || authzid == user {
        true => Ok(()),
        false => Err(LoginError::Malformed(
            "Client requested an authorization id that is different from username",
        )),
    }
}

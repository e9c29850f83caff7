//! The client's message of OAUTHBEARER (RFC 7628, section 3.1).

use crate::LoginError;
use crate::scram::gs2_header;

/// The client's message. Its extensions (KIP-342) are ignored.
pub struct BearerMessage<'a> {
    /// The identity that the client wants to act as; empty for that of the token.
    pub authzid: String,
    /// The token.
    pub token: &'a str,
}

impl<'a> BearerMessage<'a> {
    /// Parses `n,[a=authzid],^Aauth=Bearer token^A[name=value^A]…^A`.
    ///
    /// # Errors
    /// [`LoginError::Malformed`].
    pub fn parse(bytes: &'a [u8]) -> Result<Self, LoginError> {
        let parse = || {
            let (authzid, rest) = gs2_header(str::from_utf8(bytes).ok()?)?;
            let pairs = rest.strip_prefix('\x01')?.strip_suffix("\x01\x01")?;
            let mut auth = None;
            for pair in pairs.split('\x01') {
                let (name, value) = pair.split_once('=')?;
                if name == "auth" && auth.replace(value).is_some() {
                    return None;
                }
            }
            let (scheme, token) = auth?.split_once(' ')?;
            scheme.eq_ignore_ascii_case("Bearer").then(|| Self { authzid, token: token.trim() })
        };
        parse().ok_or(LoginError::Malformed("invalid OAUTHBEARER message"))
    }
}

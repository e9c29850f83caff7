//! The messages of SCRAM (RFC 5802, section 7).

use base64::prelude::{BASE64_STANDARD, Engine};

use crate::LoginError;
use crate::plain::check_authzid;

/// The client's first message.
#[derive(Debug)]
pub struct ScramClientFirst<'a> {
    /// The GS2 header, which the final message repeats.
    pub header: &'a str,
    /// The rest, which the proof signs.
    pub bare: &'a str,
    /// The name of a user, or the id of a delegation token.
    pub user: String,
    /// The client's nonce.
    pub nonce: &'a str,
    /// Whether it has the extension `tokenauth=true` (KIP-48). Other extensions are ignored.
    pub is_token: bool,
}

impl<'a> ScramClientFirst<'a> {
    /// Parses `n,[a=authzid],n=user,r=nonce[,name=value]…`.
    ///
    /// # Errors
    /// [`LoginError::Malformed`].
    pub fn parse(bytes: &'a [u8]) -> Result<Self, LoginError> {
        let invalid = || LoginError::Malformed("invalid SCRAM client-first message");
        let text = str::from_utf8(bytes).map_err(|_| invalid())?;
        let (authzid, bare) = gs2_header(text).ok_or_else(invalid)?;
        let mut parts = bare.split(',');
        // A mandatory extension (`m=`) would stand here. None is supported.
        let user = attribute(parts.next(), "n=").and_then(unescaped).ok_or_else(invalid)?;
        if user.is_empty() {
            return Err(LoginError::Malformed("username not specified"));
        }
        let nonce = attribute(parts.next(), "r=").filter(is_nonce).ok_or_else(invalid)?;
        let mut is_token = false;
        for part in parts {
            let (name, value) = extension(part).ok_or_else(invalid)?;
            is_token |= name == "tokenauth" && value.eq_ignore_ascii_case("true");
        }
        check_authzid(&authzid, &user)?;
        Ok(Self { header: &text[..text.len() - bare.len()], bare, user, nonce, is_token })
    }
}

/// The server's first message.
#[derive(Debug)]
pub struct ScramServerFirst<'a> {
    /// The client's nonce, and the server's behind it.
    pub nonce: &'a str,
    /// The salt of the password.
    pub salt: Vec<u8>,
    /// The iterations of its hash.
    pub iterations: u32,
}

impl<'a> ScramServerFirst<'a> {
    /// Parses `r=nonce,s=salt,i=iterations[,name=value]…`.
    pub fn parse(text: &'a str) -> Option<Self> {
        let mut parts = text.split(',');
        let nonce = attribute(parts.next(), "r=").filter(is_nonce)?;
        let salt = BASE64_STANDARD.decode(attribute(parts.next(), "s=")?).ok()?;
        let iterations = attribute(parts.next(), "i=")?.parse().ok()?;
        parts.all(|part| extension(part).is_some()).then_some(Self { nonce, salt, iterations })
    }
}

/// The client's final message.
pub struct ScramClientFinal<'a> {
    /// The GS2 header of the first message.
    pub header: Vec<u8>,
    /// The nonce of the server's message.
    pub nonce: &'a str,
    /// The message up to the proof, which signs it.
    pub without_proof: &'a str,
    /// The proof that the client knows the password.
    pub proof: Vec<u8>,
}

impl<'a> ScramClientFinal<'a> {
    /// Parses `c=header,r=nonce[,name=value]…,p=proof`.
    ///
    /// # Errors
    /// [`LoginError::Malformed`].
    pub fn parse(bytes: &'a [u8]) -> Result<Self, LoginError> {
        let parse = || {
            let (without_proof, proof) = str::from_utf8(bytes).ok()?.rsplit_once(",p=")?;
            let proof = BASE64_STANDARD.decode(proof).ok()?;
            let mut parts = without_proof.split(',');
            let header = BASE64_STANDARD.decode(attribute(parts.next(), "c=")?).ok()?;
            let nonce = attribute(parts.next(), "r=").filter(is_nonce)?;
            let is_valid = parts.all(|part| extension(part).is_some());
            is_valid.then_some(Self { header, nonce, without_proof, proof })
        };
        parse().ok_or(LoginError::Malformed("invalid SCRAM client-final message"))
    }
}

/// The authorization id of a GS2 header (RFC 5801), and the text behind the header. `None` also when the client
/// requires channel binding.
pub(crate) fn gs2_header(text: &str) -> Option<(String, &str)> {
    let rest = text.strip_prefix("n,").or_else(|| text.strip_prefix("y,"))?;
    let (authzid, rest) = rest.split_once(',')?;
    let authzid = if authzid.is_empty() { authzid } else { authzid.strip_prefix("a=")? };
    Some((unescaped(authzid)?, rest))
}

/// A name as it stands in a message.
pub(crate) fn escaped(name: &str) -> String {
    name.replace('=', "=3D").replace(',', "=2C")
}

fn unescaped(text: &str) -> Option<String> {
    let mut parts = text.split('=');
    let mut name = parts.next()?.to_owned();
    for part in parts {
        let (code, rest) = part.split_at_checked(2)?;
        name.push(match code {
            "2C" => ',',
            "3D" => '=',
            _ => return None,
        });
        name.push_str(rest);
    }
    (!name.contains('\0')).then_some(name)
}

fn attribute<'a>(part: Option<&'a str>, prefix: &str) -> Option<&'a str> {
    part?.strip_prefix(prefix)
}

fn is_nonce(text: &&str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic())
}

/// Kafka allows names of several letters, which the RFC does not.
fn extension(part: &str) -> Option<(&str, &str)> {
    part.split_once('=').filter(|(name, value)| {
        !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphabetic()) && !value.is_empty()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn extensions_are_no_part_of_the_nonce() {
        let first = ScramClientFirst::parse(b"n,a=a=2Cb=3D,n=a=2Cb=3D,r=x=y,lc=1,tokenauth=true");
        let first = first.unwrap();
        assert_eq!((first.user.as_str(), first.nonce, first.is_token), ("a,b=", "x=y", true));
        assert_eq!(first.header, "n,a=a=2Cb=3D,");
        assert_eq!(escaped(&first.user), "a=2Cb=3D");
        assert!(!ScramClientFirst::parse(b"y,,n=a,r=x,tokenauth=false").unwrap().is_token);
        let last = ScramClientFinal::parse(b"c=biws,r=xy,lc=1,p=AAEC").unwrap();
        assert_eq!((last.nonce, last.without_proof), ("xy", "c=biws,r=xy,lc=1"));
        assert_eq!((last.header, last.proof), (b"n,,".to_vec(), vec![0, 1, 2]));
    }

    #[test]
    fn messages_outside_the_grammar_are_malformed() {
        for first in [
            "",
            "n,,n=,r=x",
            "n,,n=a",
            "n,,n=a,r=",
            "n,,n=a=,r=x",
            "n,,n=a=2é,r=x",
            "n,,n=a,r=x,",
            "n,,n=a,r=x,1=2",
            "n,,m=must,n=a,r=x",
            "n,a=b,n=a,r=x",
            "p=tls-unique,,n=a,r=x",
        ] {
            let parsed = ScramClientFirst::parse(first.as_bytes());
            assert!(matches!(parsed, Err(LoginError::Malformed(_))), "{first}");
        }
        for last in ["", "c=biws,r=x", "c=biws,r=x,p=*", "r=x,p=AA==", "c=biws,r=x,p=AA==,a=b"] {
            assert!(ScramClientFinal::parse(last.as_bytes()).is_err(), "{last}");
        }
    }
}

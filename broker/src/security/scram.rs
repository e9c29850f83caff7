//! SCRAM credentials, which are configs of their users. Shared by DescribeUserScramCredentials and
//! AlterUserScramCredentials.
//!
//! A credential is stored as Kafka stores it: the salt, the number of iterations, and two keys that follow from the
//! salted password. The keys check a password, and whoever reads them cannot log in with them. No listener has
//! authentication yet, so nothing else reads them.
//!
//! Sources: RFC 5802, section 3; `ScramFormatter`, `ScramControlManager`.

use hmac::{Hmac, KeyInit, Mac};
use ottla_format::command::{ConfigEntity, EntityKind};
use sha2::{Digest, Sha256, Sha512};

use crate::service_error::{ServiceError, ServiceErrorKind as Kind};

/// Kafka's numbers of the mechanisms, and their names, which are those of the configs.
pub(crate) const MECHANISMS: [(i8, &str); 2] = [(1, "SCRAM-SHA-256"), (2, "SCRAM-SHA-512")];

/// Kafka's bounds, for both mechanisms.
const ITERATIONS_MIN: i32 = 4_096;
const ITERATIONS_MAX: i32 = 16_384;

/// The user whose configs have the credentials.
pub(crate) fn entity(user: &str) -> ConfigEntity {
    [(EntityKind::User, Some(user.to_owned()))].into()
}

/// Checks the name of a user, and returns the name of the mechanism.
pub(crate) fn mechanism(user: &str, number: i8) -> Result<&'static str, ServiceError> {
    if user.is_empty() {
        return Err(ServiceError::new(Kind::UnacceptableCredential, "Username must not be empty"));
    }
    let known = MECHANISMS.iter().find(|(known, _)| *known == number);
    let unknown = || ServiceError::new(Kind::UnsupportedMechanism, "Unknown SCRAM mechanism");
    known.map(|(_, name)| *name).ok_or_else(unknown)
}

/// A credential as it is stored.
pub(crate) fn credential(
    mechanism: &str,
    iterations: i32,
    salt: &[u8],
    salted_password: &[u8],
) -> Result<String, ServiceError> {
    let refuse = |message| Err(ServiceError::new(Kind::UnacceptableCredential, message));
    if iterations < ITERATIONS_MIN {
        return refuse("Too few iterations");
    }
    if iterations > ITERATIONS_MAX {
        return refuse("Too many iterations");
    }
    if salted_password.is_empty() {
        return refuse("The salted password must not be empty");
    }
    let (client_key, server_key, stored_key);
    if mechanism == MECHANISMS[0].1 {
        client_key = sign::<Hmac<Sha256>>(salted_password, b"Client Key");
        server_key = sign::<Hmac<Sha256>>(salted_password, b"Server Key");
        stored_key = Sha256::digest(&client_key).to_vec();
    } else {
        client_key = sign::<Hmac<Sha512>>(salted_password, b"Client Key");
        server_key = sign::<Hmac<Sha512>>(salted_password, b"Server Key");
        stored_key = Sha512::digest(&client_key).to_vec();
    }
    let [salt, stored_key, server_key] = [salt, &stored_key, &server_key].map(hexadecimal);
    Ok(format!(
        "iterations={iterations},salt={salt},stored_key={stored_key},server_key={server_key}"
    ))
}

/// The number of iterations of a stored credential.
pub(crate) fn iterations(credential: &str) -> Option<i32> {
    credential.strip_prefix("iterations=")?.split(',').next()?.parse().ok()
}

fn sign<M: Mac + KeyInit>(key: &[u8], message: &[u8]) -> Vec<u8> {
    let mac = <M as KeyInit>::new_from_slice(key).expect("HMAC takes keys of any length");
    mac.chain_update(message).finalize().into_bytes().to_vec()
}

fn hexadecimal(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The salted password of the example in RFC 7677: "pencil", 4,096 iterations.
    const SALTED_PASSWORD: [u8; 32] = [
        0xc4, 0xa4, 0x95, 0x10, 0x32, 0x3a, 0xb4, 0xf9, 0x52, 0xca, 0xc1, 0xfa, 0x99, 0x44, 0x19,
        0x39, 0xe7, 0x8e, 0xa7, 0x4d, 0x6b, 0xe8, 0x1d, 0xdf, 0x70, 0x96, 0xe8, 0x75, 0x13, 0xdc,
        0x61, 0x5d,
    ];

    /// Computed with Python's `hmac`; the server key signs the example as the RFC says.
    const EXPECTED: &str = "iterations=4096,salt=73616c74,\
        stored_key=586e5df283e6dceb5c3e791d8b8528ec191e664045ce971792e2e6b5bb13e2a6,\
        server_key=c1f3cbc1c13a9d35a14c0990eed97629ea225863e566a4314ab99f3f00e5d9d5";

    #[test]
    fn a_stored_credential_has_keys_and_no_password() {
        let stored = credential("SCRAM-SHA-256", 4_096, b"salt", &SALTED_PASSWORD).unwrap();
        assert_eq!(iterations(&stored), Some(4_096));
        assert!(!stored.contains(&hexadecimal(&SALTED_PASSWORD)));
        assert_eq!(stored, EXPECTED);
        let longer = credential("SCRAM-SHA-512", 16_384, b"salt", &SALTED_PASSWORD).unwrap();
        assert_eq!(iterations(&longer), Some(16_384));
        assert_eq!(longer.len(), stored.len() + 1 + 2 * 2 * 32);
    }

    #[test]
    fn names_mechanisms_and_iterations_are_in_kafkas_bounds() {
        assert_eq!(mechanism("", 1).unwrap_err().kind, Kind::UnacceptableCredential);
        for number in [-1, 0, 3] {
            let refused = mechanism("bob", number).unwrap_err();
            assert_eq!(refused.kind, Kind::UnsupportedMechanism);
        }
        for (iterations, password) in [(4_095, "p"), (16_385, "p"), (4_096, "")] {
            let refused = credential("SCRAM-SHA-256", iterations, b"", password.as_bytes());
            assert_eq!(refused.unwrap_err().kind, Kind::UnacceptableCredential);
        }
    }
}

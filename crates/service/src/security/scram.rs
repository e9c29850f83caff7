//! The rules for new SCRAM credentials.
//!
//! A credential is stored as Kafka stores it: the salt, the number of iterations, and two keys that follow from the
//! salted password. The keys check a password, and whoever reads them cannot log in with them.
//!
//! Sources: RFC 5802, section 3; `ScramFormatter`, `ScramControlManager`.

use bytes::Bytes;
use ottla_control_api::security::ScramCredential;
use ottla_model::ScramMechanism;
use ottla_sasl::ScramKeys;
use ottla_sasl::limits::{ITERATIONS_MAX, ITERATIONS_MIN};

use crate::service_error::{ServiceError, ServiceErrorKind as Kind};

/// Checks the name of a user, and returns the mechanism with Kafka's number.
pub fn mechanism(user: &str, number: i8) -> Result<ScramMechanism, ServiceError> {
    if user.is_empty() {
        return Err(ServiceError::fixed(
            Kind::UnacceptableCredential,
            "Username must not be empty",
        ));
    }
    let unknown = || ServiceError::fixed(Kind::UnsupportedMechanism, "Unknown SCRAM mechanism");
    ScramMechanism::of_code(number).ok_or_else(unknown)
}

/// A credential as it is stored.
pub fn credential(
    mechanism: ScramMechanism,
    iterations: i32,
    salt: &[u8],
    salted_password: &[u8],
) -> Result<ScramCredential, ServiceError> {
    let refuse = |message| Err(ServiceError::fixed(Kind::UnacceptableCredential, message));
    let iterations = u32::try_from(iterations).unwrap_or(0);
    if iterations < ITERATIONS_MIN {
        return refuse("Too few iterations");
    }
    if iterations > ITERATIONS_MAX {
        return refuse("Too many iterations");
    }
    if salted_password.is_empty() {
        return refuse("The salted password must not be empty");
    }
    let keys = ScramKeys::of_salted_password(mechanism, salted_password);
    Ok(ScramCredential {
        iterations,
        // A slice would keep the request in memory.
        salt: Bytes::copy_from_slice(salt),
        stored_key: keys.stored_key.into(),
        server_key: keys.server_key.into(),
    })
}

#[cfg(test)]
mod tests {
    use ScramMechanism::{Sha256, Sha512};

    use super::*;

    /// The salted password of the example in RFC 7677: "pencil", 4,096 iterations.
    const SALTED_PASSWORD: [u8; 32] = [
        0xc4, 0xa4, 0x95, 0x10, 0x32, 0x3a, 0xb4, 0xf9, 0x52, 0xca, 0xc1, 0xfa, 0x99, 0x44, 0x19,
        0x39, 0xe7, 0x8e, 0xa7, 0x4d, 0x6b, 0xe8, 0x1d, 0xdf, 0x70, 0x96, 0xe8, 0x75, 0x13, 0xdc,
        0x61, 0x5d,
    ];

    /// Computed with Python's `hmac`; the server key signs the example as the RFC says.
    const EXPECTED: [&str; 2] = [
        "586e5df283e6dceb5c3e791d8b8528ec191e664045ce971792e2e6b5bb13e2a6",
        "c1f3cbc1c13a9d35a14c0990eed97629ea225863e566a4314ab99f3f00e5d9d5",
    ];

    #[test]
    fn a_stored_credential_has_keys_and_no_password() {
        let stored = credential(Sha256, 4_096, b"salt", &SALTED_PASSWORD).unwrap();
        assert_eq!((stored.iterations, &stored.salt[..]), (4_096, &b"salt"[..]));
        assert_eq!([stored.stored_key, stored.server_key].map(|key| format!("{key:x}")), EXPECTED);
        let longer = credential(Sha512, 16_384, b"salt", &SALTED_PASSWORD).unwrap();
        let lengths = (longer.stored_key.len(), longer.server_key.len());
        assert_eq!((longer.iterations, lengths), (16_384, (64, 64)));
    }

    #[test]
    fn names_mechanisms_and_iterations_are_in_kafkas_bounds() {
        assert_eq!(mechanism("", 1).unwrap_err().kind, Kind::UnacceptableCredential);
        for number in [-1, 0, 3] {
            let refused = mechanism("bob", number).unwrap_err();
            assert_eq!(refused.kind, Kind::UnsupportedMechanism);
        }
        for (iterations, password) in [(4_095, "p"), (16_385, "p"), (4_096, "")] {
            let refused = credential(Sha256, iterations, b"", password.as_bytes());
            assert_eq!(refused.unwrap_err().kind, Kind::UnacceptableCredential);
        }
    }
}

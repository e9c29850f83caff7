//! The computations of SCRAM (RFC 5802, section 3).

use std::num::NonZeroU32;

use aws_lc_rs::{digest, hmac, pbkdf2};
use ottla_model::ScramMechanism;

use crate::{are_equal, secret_bytes};

/// The keys that a server stores.
#[derive(Clone)]
pub struct ScramKeys {
    /// It checks the client's proof.
    pub stored_key: Vec<u8>,
    /// It signs the server's response.
    pub server_key: Vec<u8>,
}

impl ScramKeys {
    /// The keys that follow from [`salted_password`].
    pub fn of_salted_password(mechanism: ScramMechanism, salted: &[u8]) -> Self {
        Self {
            stored_key: hash(mechanism, &sign(mechanism, salted, b"Client Key")),
            server_key: sign(mechanism, salted, b"Server Key"),
        }
    }

    /// The keys of a password. It takes some milliseconds.
    pub fn of_password(
        mechanism: ScramMechanism,
        password: &str,
        salt: &[u8],
        iterations: u32,
    ) -> Self {
        Self::of_salted_password(mechanism, &salted_password(mechanism, password, salt, iterations))
    }

    /// Whether the client knows the password.
    pub(crate) fn accepts(&self, mechanism: ScramMechanism, signed: &str, proof: &[u8]) -> bool {
        let signature = sign(mechanism, &self.stored_key, signed.as_bytes());
        proof.len() == signature.len()
            && are_equal(&hash(mechanism, &xor(proof, &signature)), &self.stored_key)
    }

    /// The server's proof that it has the credential.
    pub(crate) fn server_signature(&self, mechanism: ScramMechanism, signed: &str) -> Vec<u8> {
        sign(mechanism, &self.server_key, signed.as_bytes())
    }
}

/// The hash of a password, as AlterUserScramCredentials carries it. It takes some milliseconds.
pub fn salted_password(
    mechanism: ScramMechanism,
    password: &str,
    salt: &[u8],
    iterations: u32,
) -> Vec<u8> {
    let (algorithm, length) = match mechanism {
        ScramMechanism::Sha256 => (pbkdf2::PBKDF2_HMAC_SHA256, 32),
        ScramMechanism::Sha512 => (pbkdf2::PBKDF2_HMAC_SHA512, 64),
    };
    let iterations = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
    let mut salted = vec![0; length];
    pbkdf2::derive(algorithm, iterations, salt, password.as_bytes(), &mut salted);
    salted
}

/// The client's proof that it knows the password.
pub(crate) fn client_proof(mechanism: ScramMechanism, salted: &[u8], signed: &str) -> Vec<u8> {
    let client_key = sign(mechanism, salted, b"Client Key");
    xor(&client_key, &sign(mechanism, &hash(mechanism, &client_key), signed.as_bytes()))
}

/// A salt for a new credential. It looks like those of Kafka's tools, and like a decoy.
pub fn new_salt() -> Vec<u8> {
    salt_of(secret_bytes())
}

/// The salt of a name without a stored one. All brokers with the same key show the same.
pub(super) fn decoy_salt(key: &[u8], mechanism: ScramMechanism, name: &str) -> Vec<u8> {
    let mut bytes = [0; 17];
    bytes.copy_from_slice(&sign(mechanism, key, name.as_bytes())[..17]);
    salt_of(bytes)
}

/// A number of 130 bits in base 36, as Kafka's `ScramFormatter` draws it.
fn salt_of(mut number: [u8; 17]) -> Vec<u8> {
    number[0] &= 3;
    let mut digits = Vec::new();
    while number != [0; 17] {
        let mut rest = 0;
        for byte in &mut number {
            let value = rest << 8 | usize::from(*byte);
            (*byte, rest) = ((value / 36) as u8, value % 36);
        }
        digits.push(b"0123456789abcdefghijklmnopqrstuvwxyz"[rest]);
    }
    digits.reverse();
    digits
}

/// A nonce of 128 bits.
pub(crate) fn new_nonce() -> String {
    format!("{:032x}", u128::from_be_bytes(secret_bytes()))
}

fn sign(mechanism: ScramMechanism, key: &[u8], message: &[u8]) -> Vec<u8> {
    let algorithm = match mechanism {
        ScramMechanism::Sha256 => hmac::HMAC_SHA256,
        ScramMechanism::Sha512 => hmac::HMAC_SHA512,
    };
    hmac::sign(&hmac::Key::new(algorithm, key), message).as_ref().to_vec()
}

fn hash(mechanism: ScramMechanism, bytes: &[u8]) -> Vec<u8> {
    let algorithm = match mechanism {
        ScramMechanism::Sha256 => &digest::SHA256,
        ScramMechanism::Sha512 => &digest::SHA512,
    };
    digest::digest(algorithm, bytes).as_ref().to_vec()
}

fn xor(one: &[u8], other: &[u8]) -> Vec<u8> {
    one.iter().zip(other).map(|(one, other)| one ^ other).collect()
}

#[cfg(test)]
mod tests {
    use base64::prelude::{BASE64_STANDARD, Engine};

    use super::*;

    #[test]
    fn the_example_of_rfc_7677_has_its_proof_and_signature() {
        let bytes = |text| BASE64_STANDARD.decode(text).unwrap();
        let nonce = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
        let signed = format!(
            "n=user,r=rOprNGfwEbeRWgbNEkqO,r={nonce},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096,c=biws,r={nonce}"
        );
        let mechanism = ScramMechanism::Sha256;
        let salted = salted_password(mechanism, "pencil", &bytes("W22ZaJ0SNY7soEsUEjb6gQ=="), 4096);
        let mut proof = client_proof(mechanism, &salted, &signed);
        assert_eq!(proof, bytes("dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="));
        let keys = ScramKeys::of_salted_password(mechanism, &salted);
        assert!(keys.accepts(mechanism, &signed, &proof));
        let signature = bytes("6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
        assert_eq!(keys.server_signature(mechanism, &signed), signature);
        proof.push(0);
        assert!(!keys.accepts(mechanism, &signed, &proof));
        assert!(!keys.accepts(mechanism, &signed, &[]));
    }

    #[test]
    fn a_salt_is_a_number_of_130_bits_in_base_36() {
        let mut number = [0; 17];
        number[15..].copy_from_slice(&(36_u16 * 36 * 10 + 35).to_be_bytes());
        assert_eq!(salt_of(number), b"a0z");
        assert_eq!(salt_of([0xff; 17]).len(), 26);
    }
}

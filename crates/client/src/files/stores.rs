//! Certificates and keys in PEM, PKCS#12 and JKS. The first bytes of a file name its format.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockModeDecrypt as _, KeyIvInit as _};
use des::TdesEde3;
use ottla_model::decode_text;
use ottla_tls::pem;
use p12_keystore::Pkcs12Archive;
use p12_keystore::error::Error as Pkcs12Error;
use pkcs5::EncryptionScheme;
use pkcs5::pbes2::ScryptParams;
use pkcs12::kdf::{Pkcs12KeyType, derive_key_utf8};
use sha1::Sha1;

use crate::files::jks;

pub(crate) const WRONG_PASSWORD: &str = "the password is wrong or missing; check ssl.truststore.password, \
                                  ssl.keystore.password and ssl.key.password";

const CONVERT: &str =
    "convert a copy with `openssl pkcs8 -topk8 -v1 PBE-SHA1-3DES`, which Java reads too";

/// The object identifier 1.2.840.113549.1.12.1.3.
const PBE_SHA1_3DES: [u8; 10] = [0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x0c, 0x01, 0x03];

/// Java's bound on the rounds of a key's derivation. OpenSSL takes 2,048. For scrypt it counts blocks of 128 bytes.
const ROUNDS_MAX: i32 = 5_000_000;

const DER_SEQUENCE: u8 = 0x30;
const CERTIFICATE: &str = "CERTIFICATE";

/// The contents of a store in DER.
#[derive(Default)]
pub(crate) struct KeyMaterial {
    /// The chain of the key, or the trusted certificates.
    pub certificates: Vec<Vec<u8>>,
    /// A key in PKCS#8.
    pub key: Option<Vec<u8>>,
}

/// The passwords of a store.
#[derive(Clone, Copy, Default)]
pub struct StorePasswords<'a> {
    /// `None`: the checksum of a JKS store is not verified.
    pub store: Option<&'a str>,
    /// `None`: a trust store, whose keys are not read.
    pub key: Option<&'a str>,
}

/// Converts a store of any format to PEM, with its key decrypted.
///
/// # Errors
/// The reason, for a sentence that has named the file.
pub fn as_pem(bytes: &[u8], passwords: StorePasswords<'_>) -> Result<Vec<u8>, String> {
    let material = match decode_text(bytes) {
        _ if bytes.starts_with(&jks::MAGIC) => jks::read(bytes, passwords.store, passwords.key)?,
        Ok(text) if text.contains("-----BEGIN ") => return normal_pem(&text, passwords.key),
        _ if bytes.first() == Some(&DER_SEQUENCE) => of_der(bytes, passwords.store)?,
        _ => return Err("expected certificates or a key in PEM, PKCS#12 or JKS".to_owned()),
    };
    let certificates = material.certificates.iter().map(|der| pem(CERTIFICATE, der));
    let key = material.key.filter(|_| passwords.key.is_some()).map(|der| pem("PRIVATE KEY", &der));
    Ok(certificates.chain(key).flatten().collect())
}

/// Reads a PKCS#12 store, or one certificate.
fn of_der(bytes: &[u8], password: Option<&str>) -> Result<KeyMaterial, String> {
    if p12_keystore::Certificate::from_der(bytes).is_ok() {
        return Ok(KeyMaterial { certificates: vec![bytes.to_vec()], key: None });
    }
    let mut archive = match Pkcs12Archive::from_pkcs12(bytes, password.unwrap_or_default()) {
        Ok(archive) => archive,
        Err(Pkcs12Error::MacError(_)) => return Err(WRONG_PASSWORD.to_owned()),
        Err(error) => return Err(format!("cannot read the PKCS#12 store: {error}")),
    };
    let key = archive.keys.first();
    let id = key.and_then(|key| key.local_key_id.as_ref()).map(|id| &id.0);
    archive.certs.sort_by_key(|bag| id.is_none() || bag.local_key_id.as_ref() != id);
    Ok(KeyMaterial {
        certificates: archive.certs.iter().map(|bag| bag.cert.as_der().to_vec()).collect(),
        key: key.map(|bag| bag.key.as_der().to_vec()),
    })
}

/// Writes the blocks of a text again. In a properties file, a block is one line.
fn normal_pem(text: &str, key_password: Option<&str>) -> Result<Vec<u8>, String> {
    let mut normal = Vec::new();
    for block in text.split("-----BEGIN ").skip(1) {
        let parts = block.split_once("-----");
        let parts = parts.and_then(|(label, rest)| Some((label, rest.split_once("-----END ")?.0)));
        let (label, body) = parts.ok_or("a PEM block has no end")?;
        if label != CERTIFICATE && key_password.is_none() {
            continue;
        }
        if body.contains("Proc-Type") {
            return Err(format!("the key has a legacy encryption; {CONVERT}"));
        }
        let der = BASE64_STANDARD.decode(body.split_whitespace().collect::<String>());
        let der = der.map_err(|_| "a PEM block is damaged")?;
        normal.extend(match (label, key_password) {
            ("ENCRYPTED PRIVATE KEY", Some(password)) => {
                pem("PRIVATE KEY", &decrypted(&der, password)?)
            }
            _ => pem(label, &der),
        });
    }
    Ok(normal)
}

fn decrypted(der: &[u8], password: &str) -> Result<Vec<u8>, String> {
    let (algorithm, hidden) = encrypted_key_parts(der).ok_or("the encrypted key is damaged")?;
    let scheme = EncryptionScheme::try_from(algorithm).ok().filter(|one| one.pbes2().is_some());
    let too_costly = || format!("the key's password takes too much work to check; {CONVERT}");
    let key = match (scheme, triple_des_parameters(algorithm)) {
        (Some(scheme), _) if is_too_costly(&scheme) => return Err(too_costly()),
        (Some(scheme), _) => scheme.decrypt(password, hidden).ok(),
        (None, Some((_, rounds))) if rounds > ROUNDS_MAX => return Err(too_costly()),
        (None, Some((salt, rounds))) => triple_des_decrypted(hidden, password, salt, rounds),
        (None, None) => {
            return Err(format!("the key's cipher is neither PBES2 nor PBE-SHA1-3DES; {CONVERT}"));
        }
    };
    // The padding alone accepts one wrong password in 256.
    let key = key.filter(|key| der_value(key).is_some_and(|(_, rest)| rest.is_empty()));
    key.ok_or_else(|| WRONG_PASSWORD.to_owned())
}

fn is_too_costly(scheme: &EncryptionScheme) -> bool {
    let Some(kdf) = scheme.pbes2().map(|parameters| &parameters.kdf) else { return false };
    let blocks = |scrypt: &ScryptParams| {
        let per_round = u64::from(scrypt.block_size) * u64::from(scrypt.parallelization);
        scrypt.cost_parameter.saturating_mul(per_round)
    };
    let rounds = kdf.pbkdf2().map(|one| u64::from(one.iteration_count));
    rounds.or(kdf.scrypt().map(blocks)).is_some_and(|work| work > ROUNDS_MAX.unsigned_abs().into())
}

/// The salt and the rounds, if the algorithm is PBE-SHA1-3DES (RFC 7292, appendix C). Kafka on Java 17 reads such keys,
/// and none under PBES2.
fn triple_des_parameters(algorithm: &[u8]) -> Option<(&[u8], i32)> {
    let (oid, parameters) = der_value(der_value(algorithm)?.0)?;
    let (salt, rest) = der_value(der_value(parameters)?.0)?;
    let add = |sum: i32, byte: &u8| sum.saturating_mul(256).saturating_add(i32::from(*byte));
    (oid == PBE_SHA1_3DES).then_some((salt, der_value(rest)?.0.iter().fold(0, add)))
}

fn triple_des_decrypted(
    hidden: &[u8],
    password: &str,
    salt: &[u8],
    rounds: i32,
) -> Option<Vec<u8>> {
    let derive = |kind, bytes| derive_key_utf8::<Sha1>(password, salt, kind, rounds, bytes).ok();
    let key = derive(Pkcs12KeyType::EncryptionKey, 24)?;
    let vector = derive(Pkcs12KeyType::Iv, 8)?;
    let cipher = cbc::Decryptor::<TdesEde3>::new_from_slices(&key, &vector).ok()?;
    cipher.decrypt_padded_vec::<Pkcs7>(hidden).ok()
}

/// The algorithm, in DER, and the encrypted bytes of an `EncryptedPrivateKeyInfo` (RFC 5958).
pub(crate) fn encrypted_key_parts(der: &[u8]) -> Option<(&[u8], &[u8])> {
    let (both, _) = der_value(der)?;
    let (_, rest) = der_value(both)?;
    Some((&both[..both.len() - rest.len()], der_value(rest)?.0))
}

/// The content of the first value, and the bytes after it.
fn der_value(der: &[u8]) -> Option<(&[u8], &[u8])> {
    match *der {
        [_, length @ 0..=0x7f, ref rest @ ..] | [_, 0x81, length, ref rest @ ..] => {
            rest.split_at_checked(length.into())
        }
        [_, 0x82, high, low, ref rest @ ..] => {
            rest.split_at_checked(u16::from_be_bytes([high, low]).into())
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One key and its certificate, as OpenSSL and `keytool` write them. `samples/README.md` has the commands.
    const PLAIN: &str = include_str!("samples/plain.pem");
    const ENCRYPTED: &[u8] = include_bytes!("samples/encrypted.pem");
    const TRIPLE_DES: &[u8] = include_bytes!("samples/triple-des.pem");
    const PKCS12: &[u8] = include_bytes!("samples/store.p12");
    const JKS: &[u8] = include_bytes!("samples/store.jks");

    const RIGHT: StorePasswords<'_> =
        StorePasswords { store: Some("changeit"), key: Some("key-secret") };

    #[test]
    fn every_format_gives_the_same_certificate_and_key() {
        let expected = as_pem(PLAIN.as_bytes(), RIGHT).unwrap();
        let (trust, one_line) = (StorePasswords { key: None, ..RIGHT }, PLAIN.replace('\n', " "));
        let certificate = as_pem(PLAIN.as_bytes(), trust).unwrap();
        assert!(!certificate.is_empty() && certificate.len() < expected.len());
        for bytes in [ENCRYPTED, TRIPLE_DES, PKCS12, JKS, one_line.as_bytes()] {
            assert_eq!(as_pem(bytes, RIGHT).unwrap(), expected);
            assert_eq!(as_pem(bytes, trust).unwrap(), certificate);
        }
        assert_eq!(as_pem(JKS, StorePasswords::default()).unwrap(), certificate);
    }

    #[test]
    fn a_wrong_password_is_named() {
        let of_store = StorePasswords { store: Some("wrong"), ..RIGHT };
        let of_key = StorePasswords { key: Some("wrong"), ..RIGHT };
        for (bytes, wrong) in [
            (PKCS12, of_store),
            (JKS, of_store),
            (JKS, of_key),
            (ENCRYPTED, of_key),
            (TRIPLE_DES, of_key),
        ] {
            assert_eq!(as_pem(bytes, wrong).unwrap_err(), WRONG_PASSWORD);
        }
    }

    #[test]
    fn a_damaged_store_is_an_error_and_no_panic() {
        let unchecked = StorePasswords { store: None, ..RIGHT };
        for at in 0..JKS.len() {
            let mut flipped = JKS.to_vec();
            flipped[at] ^= 0xff;
            assert!(as_pem(&flipped, RIGHT).is_err() && as_pem(&JKS[..at], unchecked).is_err());
            drop(as_pem(&flipped, unchecked));
        }
    }
}

//! Java's own key store format, JKS.
//!
//! Sources: OpenJDK's `JavaKeyStore` and `KeyProtector`.

use bytes::Buf;
use sha1::{Digest, Sha1};

use crate::files::stores::{KeyMaterial, WRONG_PASSWORD, encrypted_key_parts};

/// The first bytes of a store.
pub const MAGIC: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];

const DIGEST_BYTES: usize = 20;
const KEY_ENTRY: u32 = 1;
const CERTIFICATE_ENTRY: u32 = 2;
const DAMAGED: &str = "the JKS store is damaged";

/// Reads the first key with its chain if `key_password` is given, and all trusted certificates otherwise. Without
/// `password` the checksum is not verified, as in Java.
pub fn read(
    store: &[u8],
    password: Option<&str>,
    key_password: Option<&str>,
) -> Result<KeyMaterial, String> {
    let (body, digest) = store.split_last_chunk::<DIGEST_BYTES>().ok_or(DAMAGED)?;
    if password.is_some_and(|password| hash(password, &[b"Mighty Aphrodite", body]) != *digest) {
        return Err(WRONG_PASSWORD.to_owned());
    }
    let mut material = KeyMaterial::default();
    for (key, chain) in store_entries(body).ok_or(DAMAGED)? {
        match (key, key_password) {
            (Some(key), Some(password)) => {
                let key = Some(unprotected(key, password).ok_or(WRONG_PASSWORD)?);
                return Ok(KeyMaterial { certificates: chain, key });
            }
            (_, None) => material.certificates.extend(chain.into_iter().next()),
            (None, Some(_)) => {}
        }
    }
    Ok(material)
}

/// A protected key, if the entry has one, and its certificates.
type JksEntry<'a> = (Option<&'a [u8]>, Vec<Vec<u8>>);

fn store_entries(body: &[u8]) -> Option<Vec<JksEntry<'_>>> {
    let rest = &mut body.get(MAGIC.len()..)?;
    let has_types = rest.try_get_u32().ok()? == 2;
    let mut entries = Vec::new();
    for _ in 0..rest.try_get_u32().ok()? {
        let kind = rest.try_get_u32().ok()?;
        let (_alias, _date) = (field(rest, 2)?, rest.try_get_u64().ok()?);
        let (key, count) = match kind {
            KEY_ENTRY => (Some(field(rest, 4)?), rest.try_get_u32().ok()?),
            CERTIFICATE_ENTRY => (None, 1),
            _ => return None,
        };
        let mut chain = Vec::new();
        for _ in 0..count {
            if has_types {
                field(rest, 2)?;
            }
            chain.push(field(rest, 4)?.to_vec());
        }
        entries.push((key, chain));
    }
    Some(entries)
}

/// The bytes after a length of this width.
fn field<'a>(rest: &mut &'a [u8], width: usize) -> Option<&'a [u8]> {
    let length = rest.try_get_uint(width).ok()?;
    rest.split_off(..usize::try_from(length).ok()?)
}

/// The key in PKCS#8. It is stored between a salt and a checksum, XORed with a chain of hashes.
fn unprotected(protected: &[u8], password: &str) -> Option<Vec<u8>> {
    let (_, bytes) = encrypted_key_parts(protected)?;
    let (salt, rest) = bytes.split_first_chunk::<DIGEST_BYTES>()?;
    let (hidden, checksum) = rest.split_last_chunk::<DIGEST_BYTES>()?;
    let pads = std::iter::successors(Some(*salt), |pad| Some(hash(password, &[pad])));
    let key: Vec<u8> = hidden.iter().zip(pads.skip(1).flatten()).map(|(a, b)| a ^ b).collect();
    (hash(password, &[&key]) == *checksum).then_some(key)
}

fn hash(password: &str, parts: &[&[u8]]) -> [u8; DIGEST_BYTES] {
    let mut hash = Sha1::new();
    password.encode_utf16().for_each(|unit| hash.update(unit.to_be_bytes()));
    parts.iter().for_each(|part| hash.update(part));
    hash.finalize().into()
}

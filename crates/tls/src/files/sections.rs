//! The sections of a PEM file (RFC 7468), as tools, editors and templates leave them.
//!
//! Text between sections is ignored, and so is all white space inside them. A file in UTF-16 or with a byte order
//! mark is decoded.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ottla_model::decode_text;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

/// The width of a line that [`pem`] writes.
const LINE_BYTES: usize = 64;

/// Writes DER as a PEM section with a label such as `CERTIFICATE` or `PRIVATE KEY`.
pub fn pem(label: &str, der: &[u8]) -> Vec<u8> {
    let mut text = format!("-----BEGIN {label}-----\n").into_bytes();
    for line in STANDARD.encode(der).as_bytes().chunks(LINE_BYTES) {
        text.extend(line);
        text.push(b'\n');
    }
    text.extend(format!("-----END {label}-----\n").bytes());
    text
}

struct PemSection {
    label: String,
    body: String,
}

impl PemSection {
    fn der(&self) -> Result<Vec<u8>, String> {
        let base64: String = self.body.split_whitespace().collect();
        // The decoder's error would quote a byte of a key.
        STANDARD.decode(base64).map_err(|_| format!("its {} is not valid base64", self.label))
    }
}

fn sections(bytes: &[u8]) -> Result<Vec<PemSection>, String> {
    let text = decode_text(bytes).unwrap_or_else(|_| String::from_utf8_lossy(bytes).into_owned());
    let mut found = Vec::new();
    for section in text.split("-----BEGIN ").skip(1) {
        let whole = section.split_once("-----").and_then(|(label, rest)| {
            let (body, _) = rest.split_once(&format!("-----END {label}-----"))?;
            Some(PemSection { label: label.to_owned(), body: body.to_owned() })
        });
        found.push(whole.ok_or("a PEM section has no END line; the file is incomplete")?);
    }
    match bytes {
        _ if !found.is_empty() => Ok(found),
        [] => Err("the file is empty".to_owned()),
        [0xfe, 0xed, 0xfe, 0xed, ..] => {
            Err("this is a Java key store; export it as PEM".to_owned())
        }
        [0x30, 0x80..=0x84, ..] => {
            Err("this is DER or PKCS#12; convert it to PEM with openssl".to_owned())
        }
        _ => Err("expected PEM, but no line starts with -----BEGIN".to_owned()),
    }
}

/// The sections whose label passes the test; at least one.
fn labelled(bytes: &[u8], wanted: &str, test: fn(&str) -> bool) -> Result<Vec<PemSection>, String> {
    let (found, others): (Vec<_>, Vec<_>) =
        sections(bytes)?.into_iter().partition(|section| test(&section.label));
    match others.first() {
        Some(other) if found.is_empty() => {
            Err(format!("expected a {wanted}, but found {:?}", other.label))
        }
        _ => Ok(found),
    }
}

pub(super) fn certificates(bytes: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    let found = labelled(bytes, "CERTIFICATE", |label| {
        matches!(label, "CERTIFICATE" | "X509 CERTIFICATE")
    })?;
    found.iter().map(|section| section.der().map(CertificateDer::from)).collect()
}

pub(super) fn revocation_lists(bytes: &[u8]) -> Result<Vec<Vec<u8>>, String> {
    let found = labelled(bytes, "list with the label X509 CRL", |label| label == "X509 CRL")?;
    found.iter().map(PemSection::der).collect()
}

pub(super) fn private_key(bytes: &[u8]) -> Result<PrivateKeyDer<'static>, String> {
    let found = labelled(bytes, "PRIVATE KEY", |label| label.ends_with("PRIVATE KEY"))?;
    let [key] = &found[..] else {
        return Err(format!("expected one private key, but found {}", found.len()));
    };
    if key.label.starts_with("ENCRYPTED") || key.body.contains("Proc-Type:") {
        return Err(
            "the key is encrypted; decrypt it with `openssl pkey -in KEY -out NEW_KEY`".to_owned()
        );
    }
    // The content decides the form: some tools write PKCS#8 under the label of PKCS#1.
    PrivateKeyDer::try_from(key.der()?)
        .map_err(|_| format!("its {} is not in PKCS#8, PKCS#1 or SEC1 form", key.label))
}

//! A certificate in the form that webpki reads.
//!
//! webpki validates every path, but refuses some certificates that RFC 5280 and Java accept. It therefore gets a copy
//! without these parts:
//!
//! | Part | Why it can go |
//! | --- | --- |
//! | version 1 | It equals version 3 without extensions. |
//! | the basic constraints of the peer's own certificate | That one signs nothing in its path. |
//! | an extended key usage with `anyExtendedKeyUsage` | It restricts nothing. |
//! | policies, their mappings and inhibitions | They restrict nothing unless an authority requires an explicit policy. |
//! | constraints on directory names and URIs | `constraints` checks them. |
//!
//! The signature of a copy is that of its original, and [`OriginalSignatures`] verifies it there. A copy's serial number
//! is its position in the chain, so no two originals have the same copy.

use rustls::pki_types::{
    AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm,
};
use x509_parser::asn1_rs::Any;
use x509_parser::prelude::{FromDer, ParsedExtension, X509Certificate, X509Extension};

const INTEGER: u8 = 0x02;
const OCTET_STRING: u8 = 0x04;
const SEQUENCE: u8 = 0x30;
const VERSION: u8 = 0xa0;
const EXTENSIONS: u8 = 0xa3;
/// The tags of two kinds of `GeneralName`.
const DIRECTORY_NAME: u8 = 0xa4;
const URI: u8 = 0x86;

/// See the module.
#[derive(Debug)]
pub(super) struct ReducedCertificate {
    pub der: CertificateDer<'static>,
    /// The signed part of the copy.
    content: Vec<u8>,
    /// The signed part of the original.
    original_content: Vec<u8>,
}

impl ReducedCertificate {
    /// The copy of a certificate. Position 0 is the peer's own. `None`: it is malformed.
    pub fn new(der: &[u8], position: usize) -> Option<Self> {
        let (_, x509) = X509Certificate::from_der(der).ok()?;
        let [original_content, algorithm, signature] = children(der)?[..] else { return None };
        let mut fields = children(original_content)?;
        fields.retain(|field| field[0] != VERSION);
        // The algorithm, the issuer, the validity, the subject and the key.
        let unchanged = fields.get(1..6)?.concat();
        let mut extensions = Vec::new();
        if let Some(field) = fields.iter().find(|field| field[0] == EXTENSIONS) {
            let encoded = children(children(field)?.first()?)?;
            if encoded.len() != x509.extensions().len() {
                return None;
            }
            for (encoded, parsed) in encoded.into_iter().zip(x509.extensions()) {
                extensions.extend(reduced_extension(encoded, parsed, position == 0)?);
            }
        }
        if !extensions.is_empty() {
            extensions = element(EXTENSIONS, &element(SEQUENCE, &extensions));
        }
        let version = element(VERSION, &element(INTEGER, &[2]));
        let serial = element(INTEGER, &[&[1][..], &position.to_be_bytes()].concat());
        let content = element(SEQUENCE, &[version, serial, unchanged, extensions].concat());
        let der = element(SEQUENCE, &[&content, algorithm, signature].concat()).into();
        Some(Self { der, content, original_content: original_content.to_vec() })
    }
}

/// The bytes of an extension in the copy; empty if it is left out.
fn reduced_extension(encoded: &[u8], parsed: &X509Extension<'_>, is_own: bool) -> Option<Vec<u8>> {
    let is_left_out = match parsed.parsed_extension() {
        ParsedExtension::NameConstraints(_) => return reduced_constraints(encoded, parsed.value),
        ParsedExtension::BasicConstraints(_) => is_own,
        ParsedExtension::ExtendedKeyUsage(usage) => usage.any,
        ParsedExtension::PolicyConstraints(policy) => policy.require_explicit_policy.is_none(),
        ParsedExtension::CertificatePolicies(_)
        | ParsedExtension::PolicyMappings(_)
        | ParsedExtension::InhibitAnyPolicy(_) => true,
        _ => false,
    };
    Some(if is_left_out { Vec::new() } else { encoded.to_vec() })
}

/// The extension with name constraints, without those on directory names and URIs.
fn reduced_constraints(encoded: &[u8], value: &[u8]) -> Option<Vec<u8>> {
    let mut lists = Vec::new();
    for list in children(value)? {
        let mut kept = Vec::new();
        for subtree in children(list)? {
            if !matches!(children(subtree)?.first()?[0], DIRECTORY_NAME | URI) {
                kept.extend_from_slice(subtree);
            }
        }
        if !kept.is_empty() {
            lists.extend(element(list[0], &kept));
        }
    }
    if lists.is_empty() {
        return Some(Vec::new());
    }
    let fields = children(encoded)?;
    let (_, id_and_flag) = fields.split_last()?;
    let value = element(OCTET_STRING, &element(SEQUENCE, &lists));
    Some(element(SEQUENCE, &[id_and_flag.concat(), value].concat()))
}

/// The elements inside a DER element, each with its header. None is empty.
fn children(parent: &[u8]) -> Option<Vec<&[u8]>> {
    let mut rest = Any::from_der(parent).ok()?.1.data;
    let mut found = Vec::new();
    while !rest.is_empty() {
        let (after, _) = Any::from_der(rest).ok()?;
        found.push(&rest[..rest.len() - after.len()]);
        rest = after;
    }
    Some(found)
}

fn element(tag: u8, content: &[u8]) -> Vec<u8> {
    let mut encoded = vec![tag];
    if content.len() < 0x80 {
        encoded.push(content.len() as u8);
    } else {
        let length = content.len().to_be_bytes();
        let digits = &length[content.len().leading_zeros() as usize / 8..];
        encoded.push(0x80 | digits.len() as u8);
        encoded.extend_from_slice(digits);
    }
    encoded.extend_from_slice(content);
    encoded
}

/// An algorithm that verifies the signatures of copies on their originals.
#[derive(Debug)]
pub(super) struct OriginalSignatures<'a> {
    pub algorithm: &'a dyn SignatureVerificationAlgorithm,
    pub chain: &'a [ReducedCertificate],
}

impl SignatureVerificationAlgorithm for OriginalSignatures<'_> {
    fn verify_signature(
        &self,
        public_key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let copy =
            self.chain.iter().find(|copy| copy.content == message).ok_or(InvalidSignature)?;
        self.algorithm.verify_signature(public_key, &copy.original_content, signature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.signature_alg_id()
    }
}

//! The chains that are trusted, by the extensions of their certificates.

use ottla_model::TimestampMs;
use rcgen::{
    BasicConstraints, CertificateParams, CustomExtension, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose, GeneralSubtree, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    NameConstraints, SanType, date_time_ymd,
};
use rustls::pki_types::{CertificateDer, UnixTime};

use crate::x509::{RevokedSerials, TrustedPeers};
use crate::{HandshakeError, PeerCertificate, PeerUsage};

/// A second of 2023.
const NOW: u64 = 1_700_000_000;

type Edit = fn(&mut CertificateParams);

fn params(name: &str, is_ca: IsCa, edit: Edit) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::OrganizationName, "Shop");
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = is_ca;
    edit(&mut params);
    params
}

/// A listed root, an intermediate and a client.
fn chain([root, middle, client]: [Edit; 3]) -> [CertificateDer<'static>; 3] {
    let authority = IsCa::Ca(BasicConstraints::Unconstrained);
    let root = params("root", authority, root);
    let middle = params("middle", authority, middle);
    let client = params("client", IsCa::NoCa, client);
    let [root_key, middle_key, client_key] = [(); 3].map(|()| KeyPair::generate().unwrap());
    [
        root.self_signed(&root_key),
        middle.signed_by(&middle_key, &Issuer::from_params(&root, &root_key)),
        client.signed_by(&client_key, &Issuer::from_params(&middle, &middle_key)),
    ]
    .map(|certificate| certificate.unwrap().der().clone())
}

/// `ok`, or the refusal.
fn verdict([root, middle, client]: [CertificateDer<'static>; 3]) -> String {
    let trusted =
        TrustedPeers::new(vec![root], &[], RevokedSerials::default(), TimestampMs(0)).unwrap();
    let rest = [middle];
    let peer = PeerCertificate::parse_chain(&client, &rest).unwrap();
    let now = UnixTime::since_unix_epoch(std::time::Duration::from_secs(NOW));
    match trusted.verify(&peer, &rest, PeerUsage::Client, now) {
        Ok(()) => "ok".to_owned(),
        Err(error) => HandshakeError::of(error.into(), Some(&peer)).to_string(),
    }
}

fn plain(_: &mut CertificateParams) {}

fn critical(params: &mut CertificateParams, id: u64, value: &[u8]) {
    let mut extension = CustomExtension::from_oid_content(&[2, 5, 29, id], value.to_vec());
    extension.set_criticality(true);
    params.custom_extensions.push(extension);
}

/// Name constraints with one subtree: list 0 permits it, and list 1 excludes it.
fn constrain(params: &mut CertificateParams, list: u8, tag: u8, base: &[u8]) {
    let wrap = |tag: u8, content: &[u8]| [&[tag, content.len() as u8], content].concat();
    critical(params, 30, &wrap(0x30, &wrap(0xa0 + list, &wrap(0x30, &wrap(tag, base)))));
}

/// The directory `O=` with four letters.
fn organization(name: &[u8; 4]) -> Vec<u8> {
    [&[0x30, 15, 0x31, 13, 0x30, 11, 6, 3, 0x55, 4, 10, 0x13, 4][..], name].concat()
}

fn with_uri(params: &mut CertificateParams) {
    params.subject_alt_names = vec![SanType::URI("spiffe://example.org/shop".try_into().unwrap())];
}

#[test]
fn only_an_authority_signs() {
    let cases: [([Edit; 3], &str); 8] = [
        ([plain, plain, plain], "ok"),
        ([|root| root.is_ca = IsCa::NoCa, plain, plain], "is listed, but is no authority"),
        ([|root| root.is_ca = IsCa::ExplicitNoCa, plain, plain], "is listed, but is no authority"),
        (
            [|root| root.key_usages = vec![KeyUsagePurpose::DigitalSignature], plain, plain],
            "is listed, but is no authority",
        ),
        ([plain, |middle| middle.is_ca = IsCa::NoCa, plain], "in its chain is no authority"),
        (
            [plain, |middle| middle.key_usages = vec![KeyUsagePurpose::CrlSign], plain],
            "in its chain is no authority",
        ),
        (
            [|root| root.is_ca = IsCa::Ca(BasicConstraints::Constrained(0)), plain, plain],
            "path length",
        ),
        ([|root| root.not_after = date_time_ymd(2020, 1, 1), plain, plain], "has expired"),
    ];
    for (number, (edits, expected)) in cases.into_iter().enumerate() {
        let verdict = verdict(chain(edits));
        assert!(verdict.contains(expected), "case {number}: {verdict}");
    }
}

#[test]
fn extensions_that_java_accepts_are_checked_or_named() {
    let with_host: Edit = |client| {
        client.subject_alt_names = vec![SanType::DnsName("b.example".try_into().unwrap())];
    };
    let only_one_host: Edit = |middle| {
        let permitted_subtrees = vec![GeneralSubtree::DnsName("a.example".to_owned())];
        middle.name_constraints =
            Some(NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() });
    };
    let cases: [([Edit; 3], &str); 14] = [
        ([plain, plain, |own| own.extended_key_usages = vec![ExtendedKeyUsagePurpose::Any]], "ok"),
        ([plain, plain, |own| own.is_ca = IsCa::Ca(BasicConstraints::Unconstrained)], "ok"),
        ([plain, plain, |own| critical(own, 32, &[0x30, 7, 0x30, 5, 6, 3, 42, 3, 4])], "ok"),
        ([plain, |middle| critical(middle, 54, &[2, 1, 0]), plain], "ok"),
        (
            [plain, |middle| critical(middle, 36, &[0x30, 3, 0x80, 1, 0]), plain],
            "requireExplicitPolicy",
        ),
        ([plain, plain, |own| critical(own, 99, &[5, 0])], "critical extension"),
        ([plain, |middle| constrain(middle, 0, 0xa4, &organization(b"SHOP")), plain], "ok"),
        (
            [plain, |middle| constrain(middle, 0, 0xa4, &organization(b"Bank")), plain],
            "name constraints",
        ),
        (
            [|root| constrain(root, 1, 0xa4, &organization(b"shop")), plain, plain],
            "name constraints",
        ),
        ([|root| constrain(root, 1, 0xa4, &organization(b"Bank")), plain, plain], "ok"),
        ([plain, |middle| constrain(middle, 0, 0x86, b"example.org"), with_uri], "ok"),
        (
            [plain, |middle| constrain(middle, 0, 0x86, b".example.org"), with_uri],
            "name constraints",
        ),
        ([plain, |middle| constrain(middle, 1, 0x86, b".org"), with_uri], "name constraints"),
        ([plain, only_one_host, with_host], "name constraints"),
    ];
    for (number, (edits, expected)) in cases.into_iter().enumerate() {
        let verdict = verdict(chain(edits));
        assert!(verdict.contains(expected), "case {number}: {verdict}");
    }
}

#[test]
fn the_signature_covers_the_parts_that_webpki_does_not_see() {
    let [root, middle, client] =
        chain([plain, |middle| constrain(middle, 0, 0xa4, &organization(b"Bank")), plain]);
    let mut forged = middle.to_vec();
    let at = forged.windows(4).position(|bytes| bytes == b"Bank").unwrap();
    forged[at..at + 4].copy_from_slice(b"Shop");
    let verdict = verdict([root, forged.into(), client]);
    assert!(verdict.contains("a signature does not match"), "{verdict}");
}

//! The forms of PEM files, and the errors about them.

use ottla_env::Clock;
use ottla_model::TimestampMs;

use super::{acceptor, meet};
use crate::testing::{TestAuthority, TestSubject};
use crate::{Certificates, ClientAuth, PeerCertificate, TlsFiles, TlsPem, pem};

#[tokio::test]
async fn a_chain_is_read_as_editors_and_tools_leave_it() {
    let root = TestAuthority::new("root");
    let below = root.intermediate("below");
    let own = below.server(&["localhost"]);
    let both = format!("Bag Attributes\n{}{}", own.key, own.certificate);
    let utf16: Vec<u8> =
        format!("\u{feff}{both}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    for content in [
        format!("\u{feff}{}", both.replace('\n', "\r\n")).into_bytes(),
        both.replace('\n', " ").into_bytes(),
        both.replace('\n', "\n    ").into_bytes(),
        format!("{}{both}", root.pem()).into_bytes(),
        utf16,
    ] {
        let pem =
            TlsPem { certificate: Some(content.clone()), key: Some(content), ..TlsPem::default() };
        let server =
            acceptor(Certificates::from_pem(pem, Clock::system()).unwrap(), ClientAuth::None);
        assert_eq!(
            meet(&server, root.trusted()).await.1.unwrap().peer.unwrap().subject(),
            "CN=localhost"
        );
    }
}

#[test]
fn an_unusable_file_is_refused_with_its_setting_and_its_flaw() {
    let authority = TestAuthority::new("root");
    let (own, other) = (authority.server(&["a"]), authority.server(&["a"]));
    let not_after = Some(TimestampMs(86_400_000));
    let expired = authority.issue(&TestSubject {
        name: &[("CN", "old")],
        not_after,
        ..TestSubject::default()
    });
    let folder = tempfile::tempdir().unwrap();
    let error = |files: TlsFiles| {
        Certificates::load("tls", files, Clock::system()).unwrap_err().to_string()
    };
    let legacy = own.key.replacen("-----\n", "-----\nProc-Type: 4,ENCRYPTED\n", 1);
    for (file, content, setting, flaw) in [
        (
            "a.key",
            other.key.clone().into_bytes(),
            "key",
            "does not match a certificate in tls.certificate_file",
        ),
        ("a.key", pem("ENCRYPTED PRIVATE KEY", b"x"), "key", "is encrypted"),
        ("a.key", legacy.into_bytes(), "key", "is encrypted"),
        ("a.key", own.key.repeat(2).into_bytes(), "key", "found 2"),
        ("a.key", own.certificate.clone().into_bytes(), "key", "expected a PRIVATE KEY"),
        ("a.crt", own.certificate.as_bytes()[..200].to_vec(), "certificate", "incomplete"),
        ("a.crt", pem("CERTIFICATE", b"x"), "certificate", "certificate 1 is not valid X.509"),
        ("a.crt", vec![0x30, 0x82, 1, 2], "certificate", "DER or PKCS#12"),
        ("a-ca.crt", Vec::new(), "ca", "is empty"),
        ("a-ca.crt", expired.certificate.clone().into_bytes(), "ca", "no certificate is valid"),
    ] {
        let files = authority.write(&own, folder.path(), "a").unwrap();
        std::fs::write(folder.path().join(file), content).unwrap();
        let error = error(files);
        assert!(
            error.starts_with(&format!("tls.{setting}_file (")) && error.contains(flaw),
            "{error}"
        );
    }
    let files = authority.write(&expired, folder.path(), "a").unwrap();
    assert!(error(files.clone()).contains("2 Jan 1970"));
    assert!(
        error(TlsFiles { key: Some(folder.path().join("none")), ..files }).contains("cannot read")
    );
}

#[test]
fn a_subject_is_written_as_in_java() {
    let authority = TestAuthority::new("root");
    for (name, expected) in [
        (&[("C", "DE"), ("O", "Käse, Inc."), ("CN", "ann")][..], r"CN=ann,O=Käse\, Inc.,C=DE"),
        (&[("CN", " a=b+#<c>;\"\\ ")], r#"CN=\ a\=b\+\#\<c\>\;\"\\\ "#),
        (
            &[("0.9.2342.19200300.100.1.25", "org"), ("1.2.840.113549.1.9.1", "a@b")],
            "1.2.840.113549.1.9.1=#0c03614062,DC=org",
        ),
    ] {
        let own = authority.with(&authority.issue(&TestSubject { name, ..TestSubject::default() }));
        assert_eq!(own.own().unwrap().subject(), expected);
    }
}

#[test]
fn a_damaged_certificate_is_read_without_a_panic() {
    let authority = TestAuthority::ed25519("root");
    let own = authority.with(&authority.server(&["*.example.com", "::1"])).own().unwrap();
    assert!(
        own.is_valid_for("a.example.com")
            && own.is_valid_for("[::1]")
            && !own.is_valid_for("example.com")
    );
    for at in 0..own.der().len() {
        assert!(PeerCertificate::parse(&own.der()[..at]).is_none());
        for bit in 0..8 {
            let mut damaged = own.der().to_vec();
            damaged[at] ^= 1 << bit;
            assert!(PeerCertificate::parse(&damaged).is_none_or(|parsed| parsed.der() == damaged));
        }
    }
}

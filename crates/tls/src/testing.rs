//! Authorities and certificates for tests. They are valid from 1970 to 2100, so any simulated clock accepts them.
#![allow(clippy::unwrap_used, reason = "a failure here is a defect of the test")]

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use std::{fs, io};

use ottla_env::Clock;
use ottla_model::TimestampMs;
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DistinguishedName,
    DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose,
    RevokedCertParams, SanType, SignatureAlgorithm, date_time_ymd,
};

use crate::{Certificates, TlsFiles, TlsPem};

/// A certificate with its key, in PEM.
#[derive(Clone, Debug)]
pub struct TestCertificate {
    /// The certificate, followed by its intermediate authorities.
    pub certificate: String,
    /// The key, in PKCS#8.
    pub key: String,
    serial: u64,
}

/// The extended key usage of a certificate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TestUsage {
    /// The extension is absent.
    #[default]
    Any,
    /// `serverAuth`.
    Server,
    /// `clientAuth`.
    Client,
    /// Both.
    Both,
}

/// The content of a certificate.
#[derive(Clone, Copy, Debug, Default)]
pub struct TestSubject<'a> {
    /// Its attributes, in the order of the certificate: `CN`, `O`, `OU`, `C`, `L`, `ST`, or an OID.
    pub name: &'a [(&'a str, &'a str)],
    /// Host names and addresses.
    pub hosts: &'a [&'a str],
    /// URIs among its alternative names.
    pub uris: &'a [&'a str],
    /// Its extended key usage.
    pub usage: TestUsage,
    /// The beginning of its validity.
    pub not_before: Option<TimestampMs>,
    /// Its expiry.
    pub not_after: Option<TimestampMs>,
}

/// A certificate authority.
#[derive(Debug)]
pub struct TestAuthority {
    issuer: Issuer<'static, KeyPair>,
    root: String,
    /// The intermediate authorities, from this one upwards.
    chain: String,
    own: TestCertificate,
    last_serial: AtomicU64,
}

impl TestAuthority {
    /// A root with ECDSA keys on P-256, which every client supports.
    pub fn new(name: &str) -> Self {
        Self::root(name, &rcgen::PKCS_ECDSA_P256_SHA256)
    }

    /// A root with Ed25519 keys. Its handshakes have the same length in every run, which a simulation needs.
    pub fn ed25519(name: &str) -> Self {
        Self::root(name, &rcgen::PKCS_ED25519)
    }

    fn root(name: &str, algorithm: &'static SignatureAlgorithm) -> Self {
        let (params, key) = (authority_params(name, 1), KeyPair::generate_for(algorithm).unwrap());
        let root = params.self_signed(&key).unwrap().pem();
        let own =
            TestCertificate { certificate: root.clone(), key: key.serialize_pem(), serial: 1 };
        Self {
            issuer: Issuer::new(params, key),
            root,
            chain: String::new(),
            own,
            last_serial: 1.into(),
        }
    }

    /// An authority below this one. Its certificates come with their chain.
    pub fn intermediate(&self, name: &str) -> Self {
        let serial = self.next_serial();
        let params = authority_params(name, serial);
        let (own, key) = self.sign(&params, serial);
        let (root, chain) = (self.root.clone(), own.certificate.clone());
        Self { issuer: Issuer::new(params, key), root, chain, own, last_serial: 1.into() }
    }

    /// The root's certificate: the content of a CA file.
    pub fn pem(&self) -> String {
        self.root.clone()
    }

    /// This authority's own certificate.
    pub fn certificate(&self) -> &TestCertificate {
        &self.own
    }

    /// A certificate for servers and clients with these hosts. The first is its common name.
    pub fn server(&self, hosts: &[&str]) -> TestCertificate {
        let name = &[("CN", hosts[0])];
        self.issue(&TestSubject { name, hosts, usage: TestUsage::Both, ..TestSubject::default() })
    }

    /// A certificate for clients only, with the subject `CN=name`.
    pub fn client(&self, name: &str) -> TestCertificate {
        self.issue(&TestSubject {
            name: &[("CN", name)],
            usage: TestUsage::Client,
            ..TestSubject::default()
        })
    }

    /// Any certificate.
    pub fn issue(&self, subject: &TestSubject<'_>) -> TestCertificate {
        let serial = self.next_serial();
        let mut params = params(subject, serial);
        params.use_authority_key_identifier_extension = true;
        params.is_ca = IsCa::ExplicitNoCa;
        self.sign(&params, serial).0
    }

    /// A revocation list with these certificates of this authority, in PEM.
    pub fn revoke(&self, certificates: &[&TestCertificate]) -> String {
        let revoked = certificates.iter().map(|certificate| RevokedCertParams {
            serial_number: certificate.serial.into(),
            revocation_time: date_time_ymd(1970, 1, 1),
            reason_code: None,
            invalidity_date: None,
        });
        let list = CertificateRevocationListParams {
            this_update: date_time_ymd(1970, 1, 1),
            next_update: date_time_ymd(2100, 1, 1),
            crl_number: self.next_serial().into(),
            issuing_distribution_point: None,
            revoked_certs: revoked.collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        list.signed_by(&self.issuer).unwrap().pem().unwrap()
    }

    /// An end that trusts the root and has no certificate.
    pub fn trusted(&self) -> Arc<Certificates> {
        let pem = TlsPem { authorities: Some(self.pem().into()), ..TlsPem::default() };
        Certificates::from_pem(pem, Clock::system()).unwrap()
    }

    /// An end that trusts the root and presents `own`.
    pub fn with(&self, own: &TestCertificate) -> Arc<Certificates> {
        Certificates::from_pem(self.pem_with(own), Clock::system()).unwrap()
    }

    /// The content of the files of such an end.
    pub fn pem_with(&self, own: &TestCertificate) -> TlsPem {
        TlsPem {
            certificate: Some(own.certificate.clone().into()),
            key: Some(own.key.clone().into()),
            authorities: Some(self.pem().into()),
            ..TlsPem::default()
        }
    }

    /// Writes `<stem>.crt`, `<stem>.key` and `<stem>-ca.crt`.
    pub fn write(&self, own: &TestCertificate, folder: &Path, stem: &str) -> io::Result<TlsFiles> {
        let write = |ending: &str, content: &str| {
            let path = folder.join(format!("{stem}{ending}"));
            fs::write(&path, content).map(|()| Some(path))
        };
        Ok(TlsFiles {
            certificate: write(".crt", &own.certificate)?,
            key: write(".key", &own.key)?,
            authorities: write("-ca.crt", &self.root)?,
            ..TlsFiles::default()
        })
    }

    fn next_serial(&self) -> u64 {
        self.last_serial.fetch_add(1, Ordering::Relaxed) + 1
    }

    fn sign(&self, params: &CertificateParams, serial: u64) -> (TestCertificate, KeyPair) {
        let key = KeyPair::generate_for(self.issuer.key().algorithm()).unwrap();
        let certificate = params.signed_by(&key, &self.issuer).unwrap().pem() + &self.chain;
        (TestCertificate { certificate, key: key.serialize_pem(), serial }, key)
    }
}

fn authority_params(name: &str, serial: u64) -> CertificateParams {
    let mut params =
        params(&TestSubject { name: &[("CN", name)], ..TestSubject::default() }, serial);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params.use_authority_key_identifier_extension = true;
    params
}

fn params(subject: &TestSubject<'_>, serial: u64) -> CertificateParams {
    let hosts: Vec<String> = subject.hosts.iter().map(ToString::to_string).collect();
    let mut params = CertificateParams::new(hosts).unwrap();
    params.serial_number = Some(serial.into());
    let uris = subject.uris.iter().map(|uri| SanType::URI((*uri).try_into().unwrap()));
    params.subject_alt_names.extend(uris);
    params.distinguished_name = DistinguishedName::new();
    for (attribute, value) in subject.name {
        let attribute = match *attribute {
            "CN" => DnType::CommonName,
            "O" => DnType::OrganizationName,
            "OU" => DnType::OrganizationalUnitName,
            "C" => DnType::CountryName,
            "L" => DnType::LocalityName,
            "ST" => DnType::StateOrProvinceName,
            oid => DnType::CustomDnType(oid.split('.').map(|arc| arc.parse().unwrap()).collect()),
        };
        params.distinguished_name.push(attribute, *value);
    }
    let (server, client) =
        (ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth);
    params.extended_key_usages = match subject.usage {
        TestUsage::Any => vec![],
        TestUsage::Server => vec![server],
        TestUsage::Client => vec![client],
        TestUsage::Both => vec![server, client],
    };
    let date = |time: TimestampMs| {
        date_time_ymd(1970, 1, 1) + Duration::from_secs(time.0.unsigned_abs() / 1000)
    };
    params.not_before = subject.not_before.map_or(date_time_ymd(1970, 1, 1), date);
    params.not_after = subject.not_after.map_or(date_time_ymd(2100, 1, 1), date);
    params
}

//! The settings of SASL_SSL.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Result, bail};
use rskafka::client::{ClientBuilder, Credentials, OauthBearerCredentials, SaslConfig};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

/// Adds the settings of a login file.
pub fn apply(builder: ClientBuilder, file: &str) -> Result<ClientBuilder> {
    let settings: BTreeMap<_, _> = file.lines().filter_map(|line| line.split_once('=')).collect();
    let mut roots = rustls::RootCertStore::empty();
    for certificate in CertificateDer::pem_file_iter(settings["ssl.ca.location"])? {
        roots.add(certificate?)?;
    }
    let tls = rustls::ClientConfig::builder().with_root_certificates(roots).with_no_client_auth();
    let password = settings["sasl.password"].to_owned();
    let credentials = Credentials::new(settings["sasl.username"].to_owned(), password.clone());
    let sasl = match settings["sasl.mechanism"] {
        "PLAIN" => SaslConfig::Plain(credentials),
        "SCRAM-SHA-256" => SaslConfig::ScramSha256(credentials),
        "SCRAM-SHA-512" => SaslConfig::ScramSha512(credentials),
        "OAUTHBEARER" => SaslConfig::Oauthbearer(OauthBearerCredentials {
            callback: Arc::new(move || Box::pin(std::future::ready(Ok(password.clone())))),
            authz_id: None,
            bearer_kvs: Vec::new(),
        }),
        other => bail!("unknown mechanism {other}"),
    };
    Ok(builder.tls_config(Arc::new(tls)).sasl_config(sasl))
}

//! Listeners with TLS, with the certificates that `openssl` makes by default and OpenSSL's client in kcat.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use ottla_env::{Clock, net};
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::RawClient;
use ottla_tests::wait::within;
use ottla_tests::{Scratch, kcat, ports, process, script, tool};
use ottla_tls::{Certificates, Connector, Secured, ServerCheck, TlsFiles};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::Command;

const WITHIN: Duration = Duration::from_secs(60);

/// An RSA authority, a server with a PKCS#1 key, its successor with a SEC1 key, a client of X.509 version 1, and a
/// revocation list without and with that client.
const CERTIFICATES: &str = r#"
set -e
printf '[ca]\ndefault_ca=d\n[d]\ndatabase=index\ndefault_md=sha256\ndefault_crl_days=2\n' > ca.cnf
printf 'certificate=ca.crt\nprivate_key=ca.key\n[p]\n' >> ca.cnf
printf '[req]\ndistinguished_name=p\n[root]\nbasicConstraints=critical,CA:TRUE\n' >> ca.cnf
touch index; export OPENSSL_CONF=ca.cnf
hosts=subjectAltName=DNS:localhost,IP:127.0.0.1
$0 req -x509 -newkey rsa:2048 -nodes -keyout ca.key -subj /CN=root -extensions root -out ca.crt
$0 genrsa -traditional -out tls.key 2048
$0 req -x509 -CA ca.crt -CAkey ca.key -key tls.key -subj /CN=first -addext $hosts -out tls.crt
$0 ecparam -name prime256v1 -genkey -out next.key
$0 req -x509 -CA ca.crt -CAkey ca.key -key next.key -subj /CN=second -extensions root -addext $hosts -out next.crt
$0 ecparam -name prime256v1 -genkey -out ann.key
version_1=$($0 req -help 2>&1 | grep -o -- -x509v1 || echo -x509)
$0 req $version_1 -CA ca.crt -CAkey ca.key -key ann.key -subj /O=Lab/CN=Ann -out ann.crt
$0 ca -gencrl -out crl.pem
$0 ca -revoke ann.crt
$0 ca -gencrl -out revoked.pem
"#;

async fn connect(folder: &Path, port: u16, own: Option<&str>) -> Result<Secured> {
    let file = |ending: &str| own.map(|own| folder.join(format!("{own}.{ending}")));
    let authorities = Some(folder.join("ca.crt"));
    let files =
        TlsFiles { certificate: file("crt"), key: file("key"), authorities, ..TlsFiles::default() };
    let connector =
        Connector::new(Certificates::load("tls", files, Clock::system())?, ServerCheck::Name, &[]);
    Ok(connector.connect(net::connect_host("127.0.0.1", port).await?, "127.0.0.1").await?)
}

/// Sends ApiVersions 0, and reads the response.
async fn call(connection: &mut Secured) -> Result<()> {
    let socket = &mut connection.socket;
    socket.write_all(&[0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 7, 0xff, 0xff]).await?;
    let length = within("a response", WITHIN, socket.read_u32()).await??;
    socket.read_exact(&mut vec![0; length as usize]).await?;
    Ok(())
}

/// Writes and reads 3 MB with Ann's certificate: over TLS 1.3, and then over TLS 1.2.
async fn round_trip(folder: &Path, port: u16) -> Result<()> {
    let records: String = (0..3_000).map(|number| format!("{number:0>1000}\n")).collect();
    let old = "openssl_conf=a\n[a]\nssl_conf=b\n[b]\nsystem_default=c\n[c]\nMaxProtocol=TLSv1.2\n";
    fs::write(folder.join("old.cnf"), old)?;
    let login = "-X security.protocol=SSL -X ssl.ca.location=ca.crt -X ssl.certificate.location=ann.crt \
                 -X ssl.key.location=ann.key";
    let command = |mode: &str| {
        let mut command = kcat::command()?;
        command
            .current_dir(folder)
            .args(format!("-b 127.0.0.1:{port} -t t -p 0 {login} {mode}").split(' '));
        anyhow::Ok(command)
    };
    let written = process::output(command("-P")?, records.as_bytes(), WITHIN).await?;
    ensure!(written.status.success(), "{}", String::from_utf8_lossy(&written.stderr));
    let mut read = command("-C -e -q")?;
    read.env("OPENSSL_CONF", "old.cnf");
    ensure!(process::run(read, WITHIN).await?.trim() == records.trim(), "other records came back");
    Ok(())
}

#[tokio::test]
async fn certificates_of_openssl_are_served_renewed_and_revoked() -> Result<()> {
    ottla_tests::isolate!(Light, "kcat", "librdkafka");
    let scratch = Scratch::new("tls")?;
    let folder = scratch.path();
    let mut script = Command::new("sh");
    script.current_dir(folder).args(["-c", CERTIFICATES]).arg(tool("librdkafka/bin/openssl")?);
    process::run(script, WITHIN).await?;
    let (port, path) = (ports::free()?, |name: &str| folder.join(name).display().to_string());
    let mut node = Ottla::new(&scratch, "ottla")?
        .env("OTTLA__KAFKA__LISTENERS", &format!("SSL://127.0.0.1:{port}"))
        .env("OTTLA__TLS__CERTIFICATE_FILE", &path("tls.crt"))
        .env("OTTLA__TLS__KEY_FILE", &path("next.key"))
        .env("OTTLA__TLS__CA_FILE", &path("ca.crt"))
        .env("OTTLA__TLS__CRL_FILE", &path("crl.pem"));
    let (status, _, errors) = node.run("config check").await?;
    ensure!(status.code() == Some(1) && errors.contains("does not match"), "{errors}");
    node.set_env("OTTLA__TLS__KEY_FILE", &path("tls.key"));
    node.start().await?;
    round_trip(folder, port).await?;

    let mut plaintext = RawClient::connect(&format!("127.0.0.1:{port}")).await?;
    ensure!(plaintext.brokers().await.is_err());
    node.until_logged(&["the client speaks plaintext", "security.protocol=SSL"]).await?;
    let main_port = node.bootstrap().parse::<std::net::SocketAddr>()?.port();
    ensure!(connect(folder, main_port, None).await.is_err());
    node.until_logged(&["the client speaks TLS"]).await?;

    let (mut anonymous, mut ann) =
        (connect(folder, port, None).await?, connect(folder, port, Some("ann")).await?);
    fs::rename(path("next.key"), path("tls.key"))?;
    fs::rename(path("next.crt"), path("tls.crt"))?;
    node.until_logged(&["renewed certificate", "CN=second"]).await?;
    ensure!(
        connect(folder, port, None).await?.peer.is_some_and(|peer| peer.subject() == "CN=second")
    );
    call(&mut ann).await?;
    let labels = [("certificate", "tls.certificate_file")];
    let expiry =
        node.scrape().await?.sum("ottla_tls_certificate_not_after_timestamp_seconds", &labels);
    ensure!(expiry * 1000.0 > Clock::system().now().0 as f64, "{expiry}");

    fs::rename(path("revoked.pem"), path("crl.pem"))?;
    node.until_logged(&["CN=Ann,O=Lab", "is revoked"]).await?;
    ensure!(call(&mut ann).await.is_err());
    ensure!(call(&mut connect(folder, port, Some("ann")).await?).await.is_err());
    call(&mut anonymous).await?;
    node.stop().await?;

    node.set_env("OTTLA__KAFKA__ADVERTISED_LISTENERS", "SSL://127.0.0.2:1");
    let (status, _, warnings) = node.run("config check").await?;
    ensure!(status.success() && warnings.contains("alternative name 127.0.0.2"), "{warnings}");
    scratch.done();
    Ok(())
}

/// A root of version 1 with a server and a client. A second client of version 1 is listed itself, and signs a third.
const VERSION_1_CERTIFICATES: &str = r#"
set -e
printf '[req]\ndistinguished_name=p\n[p]\n' > ca.cnf; export OPENSSL_CONF=ca.cnf
version_1=$($0 req -help 2>&1 | grep -o -- -x509v1 || echo -x509)
for name in root tls ann pinned forged; do $0 ecparam -name prime256v1 -genkey -out $name.key; done
for name in root pinned; do $0 req $version_1 -key $name.key -subj /CN=$name -out $name.crt; done
$0 req -x509 -CA root.crt -CAkey root.key -key tls.key -subj /CN=node -addext subjectAltName=IP:127.0.0.1 -out tls.crt
$0 req $version_1 -CA root.crt -CAkey root.key -key ann.key -subj /CN=ann -out ann.crt
$0 req $version_1 -CA pinned.crt -CAkey pinned.key -key forged.key -subj /CN=ann -out forged.crt
cat root.crt pinned.crt > ca.crt
"#;

#[tokio::test]
async fn a_root_of_version_1_signs_once_a_setting_names_it() -> Result<()> {
    ottla_tests::isolate!(Light, "librdkafka");
    let scratch = Scratch::new("tls-version-1")?;
    let folder = scratch.path();
    let mut openssl = Command::new("sh");
    openssl.current_dir(folder).args(["-c", VERSION_1_CERTIFICATES]);
    openssl.arg(tool("librdkafka/bin/openssl")?);
    process::run(openssl, WITHIN).await?;
    let port = ports::free()?;
    let path = |name: &str| folder.join(name).display().to_string();
    let list_topics = async |client: &str, flags: &str| {
        let mut shell = script::shell(&format!(
            "ottla topic list -b 127.0.0.1:{port} --tls-cert {client}.crt \
             --tls-key {client}.key {flags}"
        ))?;
        shell.current_dir(folder);
        process::output(shell, &[], WITHIN).await
    };
    let mut node = Ottla::new(&scratch, "ottla")?
        .env("OTTLA__KAFKA__LISTENERS", &format!("SSL://127.0.0.1:{port}"))
        .env("OTTLA__TLS__CERTIFICATE_FILE", &path("tls.crt"))
        .env("OTTLA__TLS__KEY_FILE", &path("tls.key"))
        .env("OTTLA__TLS__CA_FILE", &path("ca.crt"))
        .env("OTTLA__TLS__CLIENT_AUTH", "required");
    node.start().await?;
    let refused = String::from_utf8(list_topics("ann", "--tls-ca root.crt").await?.stderr)?;
    ensure!(refused.contains("version 1") && refused.contains("--tls-v1-ca"), "{refused}");
    ensure!(!list_topics("ann", "--tls-v1-ca root.crt").await?.status.success());
    node.stop().await?;
    ensure!(node.output().contains("tls.v1_ca_file"), "the log does not name the setting");

    node.set_env("OTTLA__TLS__V1_CA_FILE", &path("tls.crt"));
    let (status, _, errors) = node.run("config check").await?;
    ensure!(!status.success() && errors.contains("no self-signed certificate"), "{errors}");
    node.set_env("OTTLA__TLS__V1_CA_FILE", &path("root.crt"));
    node.start().await?;
    for (client, is_trusted) in [("ann", true), ("pinned", true), ("forged", false)] {
        for flags in ["--tls-v1-ca root.crt", "--tls-ca root.crt --tls-v1-ca root.crt"] {
            let listed = list_topics(client, flags).await?;
            ensure!(listed.status.success() == is_trusted, "{client}: {listed:?}");
        }
    }
    node.succeed("cluster status").await?;
    node.stop().await?;
    scratch.done();
    Ok(())
}

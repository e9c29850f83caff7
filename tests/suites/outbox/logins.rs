//! TLS and passwords towards the database, and a login at the cluster.

use std::fs;

use anyhow::{Result, ensure};
use ottla_tests::Scratch;
use ottla_tests::ottla::Ottla;
use ottla_tests::postgres::Postgres;
use ottla_tests::process::run;
use ottla_tests::relay::{OUTBOX_TABLE, OutboxRelay};
use ottla_tests::wait::SOON;
use ottla_tls::testing::TestAuthority;

use super::set_up::refusal;
use super::{ORDERS, OutboxRig, insert_order};

const ACCESS: &str = "\
    host all postgres 127.0.0.1/32 trust\n\
    hostssl all scram 127.0.0.1/32 scram-sha-256\n\
    hostnossl all hashed 127.0.0.1/32 md5\n\
    hostssl all plain 127.0.0.1/32 password\n\
    hostssl all certified 127.0.0.1/32 cert\n";

const ROLES: &str = "CREATE ROLE scram LOGIN SUPERUSER PASSWORD 'secret/é';
    CREATE ROLE plain LOGIN SUPERUSER PASSWORD 'secret'; CREATE ROLE certified LOGIN SUPERUSER;
    SET password_encryption = md5; CREATE ROLE hashed LOGIN SUPERUSER PASSWORD 'secret'";

#[tokio::test]
async fn every_login_and_sslmode_connects_or_says_why_not() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let mut rig = OutboxRig::start("logins", &[]).await?;
    let port = rig.database.port();
    let folder = rig.scratch.path().display().to_string();
    let bootstrap = rig.server.bootstrap();
    let relay = |login: &str, host: &str, query: &str| {
        let url =
            format!("postgres://{login}@{host}:{port}/postgres?{}", query.replace('~', &folder));
        OutboxRelay::new(&rig.scratch, &url, &bootstrap, &[])
    };
    refusal(&relay("postgres", "127.0.0.1", "sslmode=require"), &["offers no TLS"]).await?;

    let authority = TestAuthority::new("database");
    let server = authority.server(&["127.0.0.1"]);
    authority.write(&authority.client("certified"), rig.scratch.path(), "client")?;
    fs::write(rig.scratch.path().join("other.crt"), TestAuthority::new("other").pem())?;
    fs::write(rig.scratch.path().join("passwords"), "*:*:*:plain:secret\n")?;
    rig.database.write_file("server.crt", &server.certificate)?;
    rig.database.write_file("server.key", &server.key)?;
    rig.database.write_file("root.crt", &authority.pem())?;
    rig.database.write_file("pg_hba.conf", ACCESS)?;
    rig.database.sql(ROLES).await?;
    rig.database.settings = ["ssl=on", "ssl_ca_file=root.crt"].map(str::to_owned).into();
    rig.database.restart().await?;

    let scram = "scram:secret%2F%C3%A9";
    let verified = "sslmode=verify-full&sslrootcert=~/client-ca.crt";
    for (login, host, query) in [
        (scram, "127.0.0.1", "sslmode=allow"),
        (scram, "127.0.0.1", "sslmode=require&channel_binding=require"),
        (scram, "localhost", "sslmode=verify-ca&sslrootcert=~/client-ca.crt"),
        ("hashed:secret", "127.0.0.1", ""),
        ("plain", "127.0.0.1", "passfile=~/passwords"),
        ("certified", "127.0.0.1", "sslcert=~/client.crt&sslkey=~/client.key"),
    ] {
        run(relay(login, host, query).command("check")?, SOON).await?;
    }
    for (login, host, query, text) in [
        ("scram:secret", "127.0.0.1", "", "password authentication failed"),
        ("scram", "127.0.0.1", "", "PGPASSWORD"),
        (scram, "127.0.0.1", "sslmode=disable", "pg_hba.conf"),
        (scram, "localhost", verified, "not valid for localhost"),
        (scram, "127.0.0.1", "sslmode=require&sslrootcert=~/other.crt", "check sslrootcert"),
        ("plain:secret", "127.0.0.1", "channel_binding=require", "no channel binding"),
        ("certified", "127.0.0.1", verified, "certificate"),
    ] {
        let errors = refusal(&relay(login, host, query), &[text]).await?;
        ensure!(!errors.contains("secret"), "{errors}");
    }

    let mut relay = relay(scram, "127.0.0.1", verified);
    relay.start().await?;
    rig.insert(&["a"]).await?;
    rig.expect(&["a"]).await?;
    relay.stop().await?;
    ensure!(!relay.output().contains("secret"), "{}", relay.output());
    rig.done();
    Ok(())
}

#[tokio::test]
async fn a_relay_logs_in_to_the_cluster_and_stays_in_its_namespace() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let scratch = Scratch::new("outbox-namespace")?;
    let password = scratch.path().join("admin.password").display().to_string();
    fs::write(&password, "admin-secret")?;
    let mut server = Ottla::new(&scratch, "ottla")?
        .env("OTTLA__KAFKA__SECURITY_PROTOCOL", "SASL_PLAINTEXT")
        .env("OTTLA__SECURITY__AUTHORIZATION", "true")
        .env("OTTLA__SECURITY__BOOTSTRAP_USER", "admin")
        .env("OTTLA__SECURITY__BOOTSTRAP_PASSWORD_FILE", &password);
    let (_, database) = tokio::try_join!(server.start(), Postgres::start(&scratch))?;
    let as_admin = async |command: &str| {
        server.ask_as_client(&format!("{command} --user admin --password-file {password}")).await
    };
    as_admin("namespace create shop").await?;
    database.sql(&format!("{OUTBOX_TABLE}; {}", insert_order("a"))).await?;

    let flags = ["--user=admin", "--password-file", &password, "--namespace=shop", "--delete"];
    let mut relay = OutboxRelay::new(&scratch, &database.url(), &server.bootstrap(), &flags);
    relay.start().await?;
    assert_eq!(database.sql("SELECT count(*) FROM outbox").await?, "0\n");
    assert!(as_admin("topic list --namespace shop").await?.contains(ORDERS));
    relay.stop().await?;
    // The source of that name is another one outside the namespace.
    relay.flags.retain(|flag| flag != "--namespace=shop");
    relay.start_refused("has no position").await?;
    drop((server, database));
    scratch.done();
    Ok(())
}

//! A relay that lacks a right, or loses its source or its namespace.

use anyhow::Result;
use ottla_tests::ottla::Ottla;
use ottla_tests::postgres::Postgres;
use ottla_tests::relay::{OUTBOX_TABLE, OutboxRelay};
use ottla_tests::{Scratch, ports};

use super::OutboxRig;
use super::set_up::refusal;

#[tokio::test]
async fn a_missing_right_is_told_from_a_missing_topic() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let scratch = Scratch::new("outbox-rights")?;
    let guarded = format!("127.0.0.1:{}", ports::free()?);
    let mut server = Ottla::new(&scratch, "node")?
        .env("OTTLA__KAFKA__LISTENERS", &format!("SASL_PLAINTEXT://{guarded}"))
        .env("OTTLA__SECURITY__AUTHORIZATION", "true")
        .env("OTTLA__SECURITY__SUPER_USERS", "User:ANONYMOUS")
        .env("OTTLA__ADMIN__AUTHENTICATION", "false");
    let (_, database) = tokio::try_join!(server.start(), Postgres::start(&scratch))?;
    database.sql(OUTBOX_TABLE).await?;
    let rig = OutboxRig { server, database, scratch };
    let password = rig.scratch.path().join("password");
    std::fs::write(&password, "a long password")?;
    let password = password.display().to_string();
    rig.server.ask_as_client(&format!("user create app --new-password-file {password}")).await?;
    let grant = "acl create --allow-principal User:app --operation write";
    let describe = grant.replace("write", "describe");
    rig.server.ask_as_client(&format!("{describe} --transactional-id outbox")).await?;
    let login = ["--user=app", "--password-file", &password, "--security-protocol=SASL_PLAINTEXT"];
    let flags = [&login[..], &["--topic=orders"]].concat();
    let mut relay = OutboxRelay::new(&rig.scratch, &rig.database.url(), &guarded, &flags);

    refusal(&relay, &["lacks WRITE on transactional id outbox"]).await?;
    rig.server.ask_as_client(&format!("{grant} --transactional-id outbox")).await?;
    refusal(&relay, &["lacks WRITE on topic orders"]).await?;
    rig.server.ask_as_client(&format!("{grant} --topic orders")).await?;
    refusal(&relay, &["topic orders does not exist"]).await?;
    relay.start().await?;
    rig.insert(&["a"]).await?;
    relay.until_failed("topic orders does not exist").await?;
    assert!(!relay.output().contains("remove record"), "{}", relay.output());

    rig.create_topic("orders", &[]).await?;
    relay.start().await?;
    rig.read("orders", 1).await?;
    relay.stop().await?;
    relay.start().await?;
    ottla::connect(&rig.server.bootstrap()).await?.delete_source("outbox").await?;
    rig.insert(&["b"]).await?;
    relay.until_failed("--adopt-slot").await?;
    assert!(!relay.output().contains("taken over"), "{}", relay.output());
    rig.done();
    Ok(())
}

#[tokio::test]
#[ignore = "make test-long"]
async fn a_deleted_namespace_stops_the_relay() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let rig = OutboxRig::start("namespace", &[]).await?;
    rig.server.ask("namespace create red").await?;
    let mut relay = rig.relay(&["--namespace=red"]);
    relay.start().await?;
    rig.server.ask("namespace delete red --yes").await?;
    relay.until_failed("there is no namespace red").await?;
    rig.done();
    Ok(())
}

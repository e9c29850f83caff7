//! Each fault of the database's set-up is named, with its remedy.

use anyhow::{Result, ensure};
use ottla_tests::process::{output, run};
use ottla_tests::relay::{OUTBOX_TABLE, OutboxRelay};
use ottla_tests::wait::SOON;

use super::OutboxRig;

/// Runs `ottla outbox check`, which must fail with all these texts. Returns its errors.
pub(super) async fn refusal(relay: &OutboxRelay, texts: &[&str]) -> Result<String> {
    let checked = output(relay.command("check")?, b"", SOON).await?;
    let errors = String::from_utf8(checked.stderr)?;
    let has_all = texts.iter().all(|text| errors.contains(text));
    ensure!(!checked.status.success() && has_all, "expected {texts:?}: {errors}");
    Ok(errors)
}

/// Expects `check`, `status` and `run` to fail with a text.
pub(super) async fn refused_by_all(relay: &mut OutboxRelay, text: &str) -> Result<()> {
    refusal(relay, &[text]).await?;
    let status = output(relay.command("status")?, b"", SOON).await?;
    let errors = String::from_utf8(status.stderr)?;
    ensure!(!status.status.success() && errors.contains(text), "expected {text:?}: {errors}");
    relay.start_refused(text).await
}

/// Runs `ottla outbox check`, which must succeed. Returns its warnings.
pub(super) async fn warnings(relay: &OutboxRelay) -> Result<String> {
    let checked = output(relay.command("check")?, b"", SOON).await?;
    let errors = String::from_utf8(checked.stderr)?;
    ensure!(checked.status.success(), "{errors}");
    Ok(errors)
}

#[tokio::test]
async fn the_remedies_of_the_check_lead_to_a_relay_with_the_least_rights() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let mut rig =
        OutboxRig::start("set-up", &["wal_level=replica", "max_replication_slots=0"]).await?;
    let tables = "CREATE ROLE relay LOGIN; CREATE UNLOGGED TABLE odd (id int); CREATE TABLE heir () INHERITS (odd)";
    rig.database.sql(tables).await?;
    let guards = "ALTER TABLE outbox ENABLE ROW LEVEL SECURITY; \
        ALTER ROLE relay SET default_transaction_read_only = on";
    rig.database.sql(guards).await?;
    refusal(&rig.relay(&["--table=missing"]), &["has no table missing"]).await?;
    let faults = ["--key-column", "--payload-column", "SET LOGGED", "inherit", "primary key"];
    refusal(&rig.relay(&["--table=odd", "--delete"]), &faults).await?;

    let url = rig.database.url().replace("postgres@", "relay@");
    let mut relay = OutboxRelay::new(&rig.scratch, &url, &rig.server.bootstrap(), &["--delete"]);
    refusal(&relay, &["SET wal_level = logical", "max_replication_slots"]).await?;
    relay.start_refused("wal_level").await?;
    rig.database.settings.clear();
    rig.database.restart().await?;
    let statements = [
        "GRANT ",
        "CREATE PUBLICATION ",
        "ALTER ROLE relay SET",
        "ALTER ROLE relay BYPASSRLS",
        "ALTER ROLE \"relay\" REPLICATION",
    ];
    for statement in statements {
        let errors = refusal(&relay, &[statement]).await?;
        let remedy = errors.lines().find_map(|line| Some(&line[line.find(statement)?..]));
        rig.database.sql(remedy.unwrap()).await?;
    }
    assert!(output(relay.command("check")?, b"", SOON).await?.status.success());
    assert_eq!(rig.database.sql("SELECT count(*) FROM pg_replication_slots").await?, "0\n");

    rig.insert(&["old"]).await?;
    relay.start().await?;
    rig.insert(&["new"]).await?;
    rig.expect(&["old", "new"]).await?;
    rig.database.until_true("SELECT count(*) = 0 FROM outbox").await?;

    rig.database.sql("CREATE DATABASE other").await?;
    let mut create = rig.database.client("psql")?;
    create.args(["-d", "other", "-c", OUTBOX_TABLE]);
    run(create, SOON).await?;
    let url = format!("postgres://postgres@127.0.0.1:{}/other", rig.database.port());
    let neighbour = OutboxRelay::new(&rig.scratch, &url, &rig.server.bootstrap(), &[]);
    assert!(!refusal(&neighbour, &["another database"]).await?.contains("drop"));
    rig.done();
    Ok(())
}

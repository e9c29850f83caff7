//! Users and quotas outlast an upgrade to feature level 10, restarts, and a backup that becomes a new cluster.
//!
//! The nodes begin with their feature level capped at 9, and as the release that `OTTLA_OLD_BIN` names, if it is set.

use std::path::PathBuf;

use anyhow::{Result, ensure};
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kafka_protocol::messages::{
    AlterClientQuotasRequest, AlterUserScramCredentialsRequest, DescribeClientQuotasRequest,
    DescribeUserScramCredentialsRequest,
};
use ottla_tests::Scratch;
use ottla_tests::cluster::Cluster;
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::RawClient;

const LEVEL_MAX: &str = "OTTLA__NODE__FEATURE_LEVEL_MAX";
/// More than the record of earlier levels holds, and than one piece of a watch.
const QUOTAS: usize = 2_500;

/// Stores a credential for one user, and deletes that of another.
async fn alter_users(
    broker: &Ottla,
    added: &'static str,
    deleted: Option<&'static str>,
) -> Result<()> {
    let upsertion = ScramCredentialUpsertion::default()
        .with_name(added.into())
        .with_mechanism(1)
        .with_iterations(4_096)
        .with_salt("salt".into())
        .with_salted_password(vec![7; 32].into());
    let deletion = |user: &'static str| {
        ScramCredentialDeletion::default().with_name(user.into()).with_mechanism(1)
    };
    let request = AlterUserScramCredentialsRequest::default()
        .with_upsertions(vec![upsertion])
        .with_deletions(deleted.into_iter().map(deletion).collect());
    let response = RawClient::connect(&broker.bootstrap()).await?.call(0, &request).await?;
    ensure!(response.results.iter().all(|result| result.error_code == 0), "{response:?}");
    Ok(())
}

/// Gives each of these client ids a quota of its number plus one.
async fn set_quotas(broker: &Ottla, clients: std::ops::Range<usize>) -> Result<()> {
    let entry = |client: usize| {
        let name = Some(format!("{client:0100}").into());
        let entity =
            EntityData::default().with_entity_type("client-id".into()).with_entity_name(name);
        let rate =
            OpData::default().with_key("producer_byte_rate".into()).with_value(client as f64 + 1.0);
        EntryData::default().with_entity(vec![entity]).with_ops(vec![rate])
    };
    let request = AlterClientQuotasRequest::default().with_entries(clients.map(entry).collect());
    let response = RawClient::connect(&broker.bootstrap()).await?.call(1, &request).await?;
    let refused = response.entries.iter().find(|entry| entry.error_code != 0);
    ensure!(refused.is_none(), "{refused:?}");
    Ok(())
}

/// Checks that a broker describes exactly these users, and the quotas of the first client ids.
async fn check(broker: &Ottla, users: &[&str], quotas: usize) -> Result<()> {
    let mut client = RawClient::connect(&broker.bootstrap()).await?;
    let described =
        client.call(0, &DescribeUserScramCredentialsRequest::default().with_users(None)).await?;
    ensure!(
        described.results.iter().map(|one| one.user.as_str()).eq(users.iter().copied()),
        "{described:?}"
    );
    let described = client.call(1, &DescribeClientQuotasRequest::default()).await?;
    let entries = described.entries.unwrap_or_default();
    let mut rates: Vec<_> =
        entries.iter().flat_map(|entry| &entry.values).map(|rate| rate.value as usize).collect();
    rates.sort_unstable();
    ensure!(rates.iter().copied().eq(1..=quotas), "{} quotas instead of {quotas}", rates.len());
    Ok(())
}

async fn upgrade(node: &mut Ottla) -> Result<()> {
    node.stop().await?;
    node.set_binary(None);
    node.remove_env(LEVEL_MAX);
    node.start().await.map(drop)
}

#[tokio::test]
async fn users_and_quotas_outlast_an_upgrade_restarts_and_a_backup() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("security-state")?;
    let mut cluster = Cluster::new(&scratch, 1, &["a"], None)?;
    for node in cluster.nodes() {
        node.set_binary(std::env::var_os("OTTLA_OLD_BIN").map(PathBuf::from));
        node.set_env(LEVEL_MAX, "9");
    }
    cluster.start().await?;
    let (controller, broker) = (&mut cluster.controllers[0], &mut cluster.brokers[0]);
    alter_users(broker, "alice", None).await?;
    alter_users(broker, "bob", None).await?;
    set_quotas(broker, 0..2).await?;

    upgrade(broker).await?;
    alter_users(broker, "carol", Some("bob")).await?;
    check(broker, &["alice", "carol"], 2).await?;
    upgrade(controller).await?;
    controller.ask("cluster upgrade finalize").await?;
    check(broker, &["alice", "carol"], 2).await?;

    alter_users(broker, "dave", Some("alice")).await?;
    set_quotas(broker, 2..QUOTAS).await?;
    let counted = controller.scrape().await?.sum("ottla_state_entries", &[("kind", "quota")]);
    ensure!(counted as usize == QUOTAS, "{counted} quotas are counted");
    broker.stop().await?;
    controller.stop().await?;
    controller.start().await?;
    broker.start().await?;
    check(broker, &["carol", "dave"], QUOTAS).await?;
    broker.stop().await?;
    controller.stop().await?;

    let backups = scratch.path().join("backups");
    controller.succeed(&format!("controller backup {}", backups.display())).await?;
    let objects = scratch.path().join("objects");
    let mut new = Ottla::new(&scratch, "new")?;
    let source = format!("--from file://{} --backup {}", objects.display(), backups.display());
    new.succeed(&format!("controller restore {source} --at 0s")).await?;
    new.start().await?;
    check(&new, &["carol", "dave"], QUOTAS).await?;
    new.stop().await?;
    scratch.done();
    Ok(())
}

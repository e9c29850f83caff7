//! Every route acts as its caller.

use std::time::Duration;

use anyhow::{Result, ensure};
use ottla_tests::Scratch;
use ottla_tests::api_client::ApiClient;
use ottla_tests::ottla::Ottla;
use ottla_tests::security::{ADMIN, PASSWORD, SecurityFiles};
use ottla_tests::wait::{SOON, Wait};
use serde_json::json;

use super::{
    SeparatedStream, acknowledge, create_instance, fetch, poll, produce, produce_numbers, subscribe,
};

#[tokio::test]
async fn a_user_reaches_only_its_topics_groups_and_instances() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("rest-rights")?;
    let files = SecurityFiles::new(&scratch)?;
    let mut server = files.secure(Ottla::new(&scratch, "server")?.with_http()?);
    server.start().await?;
    files.create_user(&server, "ada").await?;
    files.allow(&server, "ada", "ada-").await?;
    let secured = server.rest().over_tls(files.authority.trusted());
    let admin = &secured.basic(ADMIN, PASSWORD);
    let ada = &secured.basic("ada", PASSWORD);
    produce_numbers(admin, "secret", 0..1, 1).await?;
    produce_numbers(ada, "ada-1", 0..1, 1).await?;
    produce_numbers(ada, "ada-2", 0..1, 1).await?;
    ensure!(ada.get("/topics").await?.json(200)? == json!(["ada-1", "ada-2"]));
    fetch(admin, "ada-queue", "secret", 1, 0).await?;
    produce_numbers(admin, "secret", 1..2, 1).await?;
    let locked = fetch(admin, "ada-queue", "secret", 1, 60_000).await?;
    let instance = create_instance(ada, "ada-group", "a", json!({})).await?;
    let secret_partition = json!({"partitions": [{"topic": "secret", "partition": 0}]});
    for refused in [
        produce(ada, "json", "secret", &json!({"records": [{"value": 1}]})).await?,
        ada.get("/topics/secret").await?,
        ada.get("/topics/secret/partitions/0/records").await?,
        ada.get("/topics/secret/partitions/0/events/0").await?,
        ada.get("/topics/secret/tail").await?,
        ada.post("/consumers/other", &json!({})).await?,
        ada.post(&format!("{instance}/subscription"), &json!({"topics": ["secret"]})).await?,
        ada.post(&format!("{instance}/assignments"), &secret_partition).await?,
        ada.post("/queues/ada-queue/fetch", &json!({"topics": ["secret"]})).await?,
        ada.post("/queues/other/fetch", &json!({"topics": ["ada-1"]})).await?,
        acknowledge(ada, "ada-queue", &[(&locked[0], "accept")]).await?,
    ] {
        refused.error(40301)?;
    }
    subscribe(ada, &instance, "ada-1").await?;
    admin.get(&format!("{instance}/records")).await?.error(40403)?;
    poll(ada, &instance, 1).await?;

    let mut denied = SeparatedStream::of_events(ada, "/topics/ada-1/tail").await?;
    let mut revoked = SeparatedStream::of_events(ada, "/topics/ada-2/tail").await?;
    files.ask(&server, "acl create --deny-principal ada --topic ada-1 --operation read").await?;
    ensure!(
        denied.next_event().await?["data"]["error_code"] == 40301 && denied.next().await?.is_none()
    );
    ada.get(&format!("{instance}/records")).await?.error(40301)?;
    ada.get("/topics/ada-1/tail").await?.error(40301)?;
    files
        .ask(&server, "acl create --deny-principal ada --topic ada-1 --operation describe")
        .await?;
    until_empty(admin, "ada-group").await?;
    subscribe(ada, &instance, "ada-2").await?;
    poll(ada, &instance, 1).await?;
    files.ask(&server, "user revoke ada").await?;
    revoked.connection.until_closed().await?;
    until_empty(admin, "ada-group").await?;

    files.create_user(&server, "bob").await?;
    files
        .ask(
            &server,
            "acl create --allow-principal User:bob --topic ada-2 --group bob --operation read",
        )
        .await?;
    let bob = &secured.basic("bob", PASSWORD);
    ensure!(bob.get("/topics/ada-2").await?.error(40301)?.contains("DescribeConfigs"));
    let instance = create_instance(bob, "bob", "a", json!({})).await?;
    files.ask(&server, "user delete bob --yes").await?;
    files.create_user(&server, "bob").await?;
    bob.get(&format!("{instance}/subscription")).await?.error(40403)?;
    scratch.done();
    Ok(())
}

/// Waits until a group has no member. That takes less than the 45 seconds after which a session ends.
async fn until_empty(admin: &ApiClient, group: &str) -> Result<()> {
    let clusters = admin.get("/v3/clusters").await?.json(200)?;
    let cluster = clusters["data"][0]["cluster_id"].as_str().unwrap_or_default();
    let path = format!("/v3/clusters/{cluster}/consumer-groups/{group}/consumers");
    let wait = Wait::new("the departure of an instance", SOON.min(Duration::from_secs(30)));
    loop {
        let members = admin.get(&path).await?;
        if members.status == 404 || members.json(200)?["data"] == json!([]) {
            return Ok(());
        }
        wait.pause().await?;
    }
}

//! ACLs, quotas and schemas follow on request, and the leader reports a link that does not follow.

use anyhow::{Context, Result, ensure};
use ottla_tests::api_client::ApiClient;
use ottla_tests::ottla::Ottla;
use ottla_tests::security::{ADMIN, PASSWORD};
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, topic};
use serde_json::{Value, json};

use super::{link, traffic, two_clusters, until_copied, until_status};

/// A node that authorizes its clients, and has a registry.
fn secured_node(scratch: &Scratch, name: &str) -> Result<Ottla> {
    let node = Ottla::new(scratch, name)?.with_http()?;
    Ok(node
        .with_acls()
        .env("OTTLA__SECURITY__SUPER_USERS", "User:ANONYMOUS")
        .env("OTTLA__SECURITY__LINK_SECRET", "a-secret-of-links-that-is-long-enough")
        .env("OTTLA_USER", ADMIN)
        .env("OTTLA_PASSWORD", PASSWORD))
}

/// Two clusters of one such node.
async fn secured_clusters(scratch: &Scratch) -> Result<(Ottla, Ottla)> {
    let mut east = secured_node(scratch, "east")?;
    let mut west = secured_node(scratch, "west")?;
    tokio::try_join!(east.start(), west.start())?;
    Ok((east, west))
}

async fn run_all(node: &Ottla, commands: &[&str]) -> Result<()> {
    for command in commands {
        node.ask_as_client(command).await?;
    }
    Ok(())
}

/// Waits until a text has all of the first words, and none of the second.
async fn until_text(
    read: impl AsyncFn() -> Result<String>,
    present: &[&str],
    absent: &[&str],
) -> Result<()> {
    let wait = Wait::new("a change at the mirror", SOON);
    loop {
        let text = read().await?;
        let has = |word: &&str| text.contains(word);
        if present.iter().all(has) && !absent.iter().any(has) {
            return Ok(());
        }
        wait.pause().await.with_context(|| format!("{present:?} without {absent:?} in {text}"))?;
    }
}

async fn rights(node: &Ottla) -> Result<String> {
    Ok(node.ask_as_client("acl list").await? + &node.ask_as_client("quota list -o json").await?)
}

#[tokio::test]
async fn acls_and_quotas_follow_and_those_of_the_mirror_stay() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("links-rights")?;
    let (east, west) = secured_clusters(&scratch).await?;
    let shared = "acl create --allow-principal both --operation read --topic orders";
    let at_source = [
        shared,
        "acl create --allow-principal alice --operation read --topic orders",
        "acl create --deny-principal mallory --operation all --topic orders",
        "quota set --name user=quinn producer_byte_rate=1111 consumer_byte_rate=2222",
        "quota set --name user=disputed producer_byte_rate=3333",
    ];
    run_all(&east, &at_source).await?;
    let at_mirror = [
        shared,
        "acl create --allow-principal wendy --operation read --topic orders",
        "quota set --name user=disputed producer_byte_rate=4444",
    ];
    run_all(&west, &at_mirror).await?;
    let create = format!("create east --source {} --acls --quotas", east.bootstrap());
    link(&west, &create).await?;
    let here = async || rights(&west).await;
    until_text(here, &["alice", "mallory", "1111", "2222", "4444"], &["3333"]).await?;
    let conflict = "quota producer_byte_rate of user disputed";
    until_status(&west, "east", |status| status["problems"].to_string().contains(conflict)).await?;

    // A link that replaces another knows its copies.
    link(&west, &format!("{create} --replace --rate 1GiB")).await?;
    let changes = [
        "acl delete --principal both --yes",
        "acl delete --principal alice --yes",
        "quota set --name user=quinn producer_byte_rate=5555",
        "quota delete --name user=quinn consumer_byte_rate",
        "quota delete --name user=disputed",
    ];
    run_all(&east, &changes).await?;
    let kept = ["both", "wendy", "mallory", "4444", "5555"];
    until_text(here, &kept, &["alice", "1111", "2222"]).await?;

    run_all(&east, &["acl create --allow-principal last --operation read --topic orders"]).await?;
    link(&west, "promote east --yes").await?;
    ensure!(here().await?.contains("User:last"));

    // A new link takes the copies of a deleted one for entries of this cluster.
    link(&west, "delete east --yes").await?;
    let changes = [
        "acl delete --principal mallory --yes",
        "acl create --allow-principal newer --operation read --topic orders",
    ];
    run_all(&east, &changes).await?;
    link(&west, &create).await?;
    link(&west, "promote east --yes").await?;
    let listed = here().await?;
    ensure!(listed.contains("newer") && listed.contains("mallory"), "{listed}");
    drop((east, west));
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_copied_grant_opens_no_topic_of_the_mirrors_own() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("links-confined")?;
    let (east, west) = secured_clusters(&scratch).await?;
    let at_source = [
        "topic create pay",
        "topic create parcels",
        "acl create --allow-principal named --operation read --topic pay",
        "acl create --allow-principal everywhere --operation read --topic *",
    ];
    run_all(&east, &at_source).await?;
    run_all(&west, &["topic create pay"]).await?;
    link(&west, &format!("create east --source {} --acls", east.bootstrap())).await?;
    let promoted = link(&west, "promote east --yes").await?;
    ensure!(promoted["may_be_missing"].to_string().contains("would open"), "{promoted}");
    let listed = west.ask_as_client("acl list").await?;
    let grants: Vec<&str> = listed.lines().filter(|line| line.contains("User:")).collect();
    ensure!(grants.len() == 1 && grants[0].contains("parcels"), "{listed}");
    drop((east, west));
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn an_application_that_has_moved_keeps_its_prefix_when_it_creates_a_topic() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("links-prefix")?;
    let (east, west) = secured_clusters(&scratch).await?;
    let grant = "acl create --allow-principal app --operation all --topic app- --resource-pattern-type prefixed";
    run_all(&east, &["topic create app-input", grant]).await?;
    link(&west, &format!("create east --source {} --acls", east.bootstrap())).await?;
    until_text(async || rights(&west).await, &["User:app"], &[]).await?;
    let before = rights(&west).await?;
    run_all(&west, &["topic create app-changelog"]).await?;
    link(&west, "promote east --yes").await?;
    assert_eq!(rights(&west).await?, before);
    drop((east, west));
    scratch.done();
    Ok(())
}

/// An Avro record with one field.
fn record(name: &str, field_type: &str) -> Value {
    let fields = json!([{ "name": "field", "type": field_type }]);
    json!({ "schema": json!({ "type": "record", "name": name, "fields": fields }).to_string() })
}

/// The same with a field whose type is version 1 of a subject.
fn referrer(name: &str, field_type: &str, subject: &str) -> Value {
    let mut schema = record(name, field_type);
    schema["references"] = json!([{ "name": field_type, "subject": subject, "version": 1 }]);
    schema
}

async fn register(registry: &ApiClient, subject: &str, schema: &Value) -> Result<i64> {
    let reply = registry.post(&format!("/subjects/{subject}/versions"), schema).await?;
    reply.json(200)?["id"].as_i64().context("no id")
}

async fn until_served(registry: &ApiClient, path: &str, text: &str) -> Result<()> {
    until_text(async || Ok(registry.get(path).await?.text()), &[text], &[]).await
}

#[tokio::test]
async fn schemas_follow_with_their_ids_and_overwrite_nothing() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("links-schemas")?;
    let (east, west) = secured_clusters(&scratch).await?;
    let source = east.registry().basic(ADMIN, PASSWORD);
    let mirror = west.registry().basic(ADMIN, PASSWORD);
    assert_eq!(register(&source, "disputed", &record("Theirs", "int")).await?, 1);
    assert_eq!(register(&mirror, "disputed", &record("Ours", "int")).await?, 1);
    register(&source, "dependent", &referrer("Dependent", "Theirs", "disputed")).await?;
    register(&source, "place", &record("Place", "string")).await?;
    let order = register(&source, "orders-value", &referrer("Order", "Place", "place")).await?;
    source.put("/config/orders-value", &json!({ "compatibility": "NONE" })).await?.json(200)?;
    let flags = format!(
        "--source {} --schema-registry {} --source-option basic.auth.user.info={ADMIN}:{PASSWORD}",
        east.bootstrap(),
        source.url()
    );
    link(&west, &format!("create east {flags}")).await?;
    until_served(&mirror, "/config/orders-value", "NONE").await?;
    for path in ["/subjects/orders-value/versions/1", "/subjects/place/versions/1"] {
        assert_eq!(mirror.get(path).await?.json(200)?, source.get(path).await?.json(200)?);
    }
    until_status(&west, "east", |status| {
        let problems = status["problems"].to_string();
        problems.contains("subject disputed: it has another schema here")
            && problems.contains("subject dependent: it refers to disputed")
    })
    .await?;
    ensure!(mirror.get("/schemas/ids/1").await?.text().contains("Ours"));

    // Under a prefix, the same ids mean the source's schemas in the context of the link.
    link(&west, &format!("create other {flags} --prefix east.")).await?;
    let of_topic = format!("/schemas/ids/{order}?subject=east.orders-value");
    until_served(&mirror, &of_topic, ":.other:east.orders-value").await?;
    until_served(&mirror, "/subjects/:.other:dependent/versions/1", "Theirs").await?;

    register(&source, "orders-value", &record("Order", "long")).await?;
    source.delete("/subjects/orders-value/versions/1").await?.json(200)?;
    source.delete("/subjects/place").await?.json(200)?;
    source.delete("/config/orders-value").await?.json(200)?;
    until_served(&mirror, "/subjects/place/versions", "40401").await?;
    until_served(&mirror, "/subjects/orders-value/versions", "[2]").await?;
    until_served(&mirror, "/config/orders-value", "40408").await?;

    let last = register(&source, "last", &record("Last", "int")).await?;
    link(&west, "promote east --yes").await?;
    assert_eq!(mirror.get("/subjects/last/versions/1").await?.json(200)?["id"], last);
    ensure!(register(&mirror, "last", &record("Last", "long")).await? > last);
    drop((east, west));
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_schema_precedes_its_records_and_no_id_is_assigned_at_both_sites() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("links-ids")?;
    let (east, west) = secured_clusters(&scratch).await?;
    let at_east = east.registry().basic(ADMIN, PASSWORD);
    let at_west = west.registry().basic(ADMIN, PASSWORD);
    let flags = |node: &Ottla, registry: &ApiClient| {
        let login = format!("--source-option basic.auth.user.info={ADMIN}:{PASSWORD}");
        format!("--source {} --schema-registry {} {login}", node.bootstrap(), registry.url())
    };
    topic::create(&east.bootstrap(), "refunds", 1).await?;
    register(&at_east, "clicks", &record("Click", "int")).await?;
    link(&west, &format!("create east {}", flags(&east, &at_east))).await?;
    until_served(&at_west, "/schemas/ids/1", "Click").await?;
    let copied = register(&at_east, "refunds-value", &record("Refund", "int")).await?;
    traffic::write(&east.bootstrap(), "refunds", 0, &["refund".to_owned()])?;
    until_copied(&west, "east").await?;
    at_west.get(&format!("/schemas/ids/{copied}")).await?.json(200)?;

    link(&west, "pause east").await?;
    let unseen = register(&at_east, "refunds-value", &record("Refund", "long")).await?;
    let in_new_context = register(&at_east, ":.new:late", &record("Late", "int")).await?;
    link(&west, "failover east --yes").await?;
    let own = register(&at_west, "refunds-value", &record("Refund", "double")).await?;
    ensure!(own > unseen + 1_000, "{own}");
    ensure!(
        register(&at_west, ":.new:other", &record("Other", "int")).await? > in_new_context + 1_000
    );

    // Both sites have a version 2, and the records of the west need its schema.
    link(&east, &format!("reverse back {} --yes", flags(&west, &at_west))).await?;
    until_served(&at_east, &format!("/schemas/ids/{own}"), "double").await?;
    until_served(&at_east, "/subjects/refunds-value/versions/latest", "double").await?;
    until_served(&at_east, &format!("/schemas/ids/{unseen}"), "long").await?;
    drop((east, west));
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_stopped_topic_and_a_deleted_link_are_findings() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("links-findings")?;
    let (east, west) = two_clusters(&scratch).await?;
    let source = east.bootstrap();
    topic::create(&source, "orders", 1).await?;
    link(&west, &format!("create east --source {source}")).await?;
    until_copied(&west, "east").await?;
    topic::delete(&source, "orders").await?;
    topic::create(&source, "orders", 1).await?;
    let admin = west.admin_api();
    let findings = async || Ok(admin.get("/v1/findings").await?.text());
    let metrics = async || Ok(west.scrape().await?.text().to_owned());
    let stopped = ["link_topic_stopped", "link east has stopped copying topic orders"];
    until_text(findings, &stopped, &["link_failing"]).await?;
    until_text(metrics, &["ottla_link_problems{link=\"east\"} 1"], &[]).await?;

    link(&west, "pause east").await?;
    until_text(metrics, &["ottla_link_paused{link=\"east\"} 1"], &[]).await?;
    until_text(findings, &[], &["link_"]).await?;

    link(&west, "delete east --yes").await?;
    until_text(findings, &["link_deleted"], &["link_topic_stopped"]).await?;
    until_text(metrics, &[], &["link=\"east\""]).await?;
    drop((east, west));
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn only_a_link_from_below_level_16_copies_quotas_without_its_owners_right() -> Result<()> {
    ottla_tests::isolate!(Light);
    const LEVEL_MAX: &str = "OTTLA__NODE__FEATURE_LEVEL_MAX";
    let scratch = Scratch::new("links-owner")?;
    let mut east = secured_node(&scratch, "east")?;
    let mut west = secured_node(&scratch, "west")?.env(LEVEL_MAX, "15");
    tokio::try_join!(east.start(), west.start())?;
    let password = scratch.path().join("password");
    std::fs::write(&password, PASSWORD)?;
    let user = format!("user create mover --new-password-file {}", password.display());
    run_all(&west, &[&user, "acl create --allow-principal mover --operation alter --cluster"])
        .await?;
    west.set_env("OTTLA_USER", "mover");
    let create = format!("create east --source {} --quotas", east.bootstrap());
    link(&west, &create).await?;

    west.stop().await?;
    west.remove_env(LEVEL_MAX);
    west.set_env("OTTLA__CONTROLLER__RAISE_FEATURE_LEVEL_TO", "16");
    run_all(&east, &["quota set --name user=quinn producer_byte_rate=1111"]).await?;
    west.start().await?;
    west.until_logged(&["the cluster has a new feature level"]).await?;
    until_text(async || rights(&west).await, &["1111"], &[]).await?;
    assert_eq!(link(&west, &create).await?["is_changed"], false);

    link(&west, &format!("{create} --replace --rate 1GiB")).await?;
    let is_refused = |status: &Value| status["problems"].to_string().contains("mover lacks");
    until_status(&west, "east", is_refused).await?;
    drop((east, west));
    scratch.done();
    Ok(())
}

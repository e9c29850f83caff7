//! `__ottla_events`: its contents, its rights, and its promise across failovers.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use ottla_tests::Scratch;
use ottla_tests::cluster::Cluster;
use ottla_tests::ottla::Ottla;
use serde_json::Value;

use super::{EVENTS, assert_protected, read_until, run_script, try_script, with_red_listener};

const PASSWORD: &str = "a-password-for-no-event";

/// `topic.created topics/orders`
fn summary(event: &Value) -> String {
    let text = |name| event[name].as_str().unwrap_or_default();
    format!("{} {}", text("type").trim_start_matches("io.ottla."), text("subject"))
}

/// The events of a namespace, once one has this summary.
async fn events_until(bootstrap: &str, last: &str) -> Result<Vec<Value>> {
    read_until(bootstrap, EVENTS, |events| events.iter().any(|event| summary(event) == last)).await
}

#[tokio::test]
async fn the_example_of_the_page_runs_as_typed_and_no_client_forges_an_event() -> Result<()> {
    ottla_tests::isolate!(Light, "kcat");
    let scratch = Scratch::new("events-manual")?;
    let node = Ottla::start_new(&scratch).await?;
    let bootstrap = node.bootstrap();
    let (_, printed) = try_script(&bootstrap, &format!("ottla topic create {EVENTS}")).await?;
    ensure!(printed.contains("ottla.events.enable"), "{printed}");
    let (has_topic, printed) =
        try_script(&bootstrap, "kcat -b localhost:9092 -C -t __ottla_events -e").await?;
    ensure!(!has_topic, "{printed}");

    let page = include_str!("../../../docs/operations/cluster-topics.md");
    let block = |start| page.split(start).nth(1).and_then(|rest| rest.split("```").next());
    let printed = run_script(&bootstrap, block("```sh\n").context("no example")?).await?;
    let mut event: Value = serde_json::from_str(printed.lines().last().unwrap_or_default())?;
    let shown: Value = serde_json::from_str(block("```json\n").context("no output")?)?;
    for varying in ["/source", "/time", "/data/id"] {
        let value = event.pointer_mut(varying).context(varying)?;
        *value = shown.pointer(varying).context(varying)?.clone();
    }
    assert_eq!(event, shown);

    assert_protected(&bootstrap, EVENTS).await?;
    run_script(
        &bootstrap,
        "ottla topic alter __ottla_events --set retention.ms=90d --set segment.ms=1d",
    )
    .await?;
    run_script(&bootstrap, "ottla cluster events off; ottla topic create unseen").await?;
    let events = events_until(&bootstrap, "events.stopped cluster").await?;
    let expected = [
        "topic.created topics/orders",
        "config.changed topics/__ottla_events",
        "config.changed brokers/*",
        "events.stopped cluster",
    ];
    assert_eq!(events.iter().skip(2).map(summary).collect::<Vec<_>>(), expected);
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_tenant_reads_its_own_changes_without_secrets() -> Result<()> {
    ottla_tests::isolate!(Light, "kcat");
    let scratch = Scratch::new("events-tenant")?;
    let (node, red) = with_red_listener(&scratch)?;
    let mut node = node.with_http()?;
    node.start().await?;
    let schema = scratch.path().join("order.avsc");
    std::fs::write(&schema, r#"{"type":"record","name":"Order","fields":[]}"#)?;
    let script = format!(
        "ottla cluster events on
        ottla namespace create red
        export OTTLA_NAMESPACE=red
        ottla topic create orders
        ottla topic alter orders --set ottla.tag.team=sales
        echo {PASSWORD} | ottla user create ada --mechanism SCRAM-SHA-512
        ottla quota set --name user=ada producer_byte_rate=1MiB
        ottla schema register orders-value --file {} --compatibility FULL
        ottla schema delete orders-value --yes
        ottla alias create sales orders
        unset OTTLA_NAMESPACE
        ottla topic create theirs",
        schema.display()
    );
    run_script(&node.bootstrap(), &script).await?;
    assert_protected(&red, EVENTS).await?;

    let events = events_until(&red, "alias.created aliases/sales").await?;
    let expected = [
        "events.started cluster",
        "namespace.created namespaces/red",
        "topic.created topics/orders",
        "config.changed topics/orders",
        "user.created users/ada",
        "quota.changed quotas/ada",
        "config.changed subjects/orders-value",
        "schema.registered subjects/orders-value",
        "schema.deleted subjects/orders-value",
        "alias.created aliases/sales",
    ];
    assert_eq!(events.iter().map(summary).collect::<Vec<_>>(), expected);
    assert_eq!(events[6]["data"]["changes"]["compatibility"]["new"], "FULL");
    assert_eq!(events[7]["data"]["id"], 1);
    let all = serde_json::to_string(&events)?;
    ensure!(!all.contains('~') && !all.contains(PASSWORD), "{all}");

    run_script(&node.bootstrap(), "ottla namespace delete red --yes").await?;
    let of_default = events_until(&node.bootstrap(), "namespace.deleted namespaces/red").await?;
    let expected = [
        "namespace.created namespaces/red",
        "topic.created topics/theirs",
        "namespace.deleting namespaces/red",
        "namespace.deleted namespaces/red",
    ];
    assert_eq!(of_default.iter().skip(2).map(summary).collect::<Vec<_>>(), expected);
    assert_ne!(of_default[0]["source"], events[0]["source"]);
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_link_and_its_mirror_have_events_that_do_not_name_the_source() -> Result<()> {
    ottla_tests::isolate!(Light, "kcat");
    let scratch = Scratch::new("events-link")?;
    let mut east = Ottla::new(&scratch, "east")?;
    let mut west = Ottla::new(&scratch, "west")?;
    tokio::try_join!(east.start(), west.start())?;
    east.ask("topic create orders --partitions 1").await?;
    let source = east.bootstrap();
    let bootstrap = west.bootstrap();
    let file = format!("{{events: true, links: [{{name: east, source: [\"{source}\"]}}]}}");
    run_script(&bootstrap, &format!("echo '{file}' | ottla apply -f -")).await?;
    events_until(&bootstrap, "topic.created topics/orders").await?;
    let script = "ottla link pause east; ottla link resume east; ottla link delete east --yes";
    run_script(&bootstrap, script).await?;
    let events = events_until(&bootstrap, "link.deleted links/east").await?;
    let of_link = events.iter().map(summary).filter(|summary| summary.starts_with("link."));
    let expected = ["created", "paused", "resumed", "deleted"];
    assert_eq!(Vec::from_iter(of_link), expected.map(|verb| format!("link.{verb} links/east")));
    let all = serde_json::to_string(&events)?;
    ensure!(!all.contains(&source), "{all}");
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_reader_needs_an_acl() -> Result<()> {
    ottla_tests::isolate!(Light, "kcat");
    let scratch = Scratch::new("events-acl")?;
    let password = scratch.path().join("password");
    std::fs::write(&password, PASSWORD)?;
    let mut node = Ottla::new(&scratch, "ottla")?
        .env("OTTLA__KAFKA__SECURITY_PROTOCOL", "SASL_PLAINTEXT")
        .env("OTTLA__SECURITY__AUTHORIZATION", "true")
        .env("OTTLA__SECURITY__BOOTSTRAP_USER", "admin")
        .env("OTTLA__SECURITY__BOOTSTRAP_PASSWORD_FILE", &password.display().to_string());
    node.start().await?;
    let bootstrap = node.bootstrap();
    let login = |user| {
        format!(
            "export OTTLA_USER={user} OTTLA_PASSWORD={PASSWORD} OTTLA_SECURITY_PROTOCOL=SASL_PLAINTEXT"
        )
    };
    let as_admin = login("admin");
    let create = format!("echo {PASSWORD} | ottla user create ada");
    run_script(&bootstrap, &format!("{as_admin}; ottla cluster events on; {create}")).await?;
    let read = format!(
        "kcat -b localhost:9092 -C -t {EVENTS} -e -X security.protocol=SASL_PLAINTEXT \
         -X sasl.mechanism=SCRAM-SHA-512 -X sasl.username=ada -X sasl.password={PASSWORD}"
    );
    let (has_read, printed) = try_script(&bootstrap, &read).await?;
    ensure!(!has_read && printed.contains("authorization failed"), "{printed}");
    let allow = format!("ottla acl create --allow-principal ada --operation read --topic {EVENTS}");
    let printed = run_script(&bootstrap, &format!("{as_admin}; {allow}; {read}")).await?;
    ensure!(printed.contains("io.ottla.acl.created"), "{printed}");
    let switch = format!("{}; ottla cluster events off", login("ada"));
    let (has_switched, printed) = try_script(&bootstrap, &switch).await?;
    ensure!(!has_switched, "{printed}");
    scratch.done();
    Ok(())
}

/// The leader is the writer of the events. The killed broker is one that moves them into the bucket.
#[tokio::test]
async fn each_change_has_one_event_in_order_while_the_leader_and_a_broker_are_killed() -> Result<()>
{
    ottla_tests::isolate!(Light, "kcat");
    const TOPICS: usize = 24;
    let scratch = Scratch::new("events-failover")?;
    let mut cluster = Cluster::start_new(&scratch, &["a", "b"]).await?;
    let bootstrap = cluster.brokers[1].bootstrap();
    run_script(&bootstrap, "ottla cluster events on").await?;
    let changes = async {
        for number in 0..TOPICS {
            // The outcome of a command can be unknown. Its repetition must add no event.
            let script = format!(
                "until ottla topic create t{number} --if-not-exists; do :; done
                until ottla topic alter t{number} --set retention.ms=60000; do :; done"
            );
            run_script(&bootstrap, &script).await?;
        }
        anyhow::Ok(())
    };
    let kills = async {
        events_until(&bootstrap, "topic.created topics/t2").await?;
        let leader = cluster.kill_leader().await?;
        cluster.brokers[0].kill().await?;
        cluster.controllers[leader].start().await?;
        cluster.brokers[0].start().await?;
        anyhow::Ok(())
    };
    tokio::try_join!(changes, kills)?;

    let last = format!("config.changed topics/t{}", TOPICS - 1);
    let events = events_until(&cluster.bootstrap(), &last).await?;
    let summaries: Vec<String> = events.iter().map(summary).collect();
    let expected = (0..TOPICS).flat_map(|number| {
        ["topic.created", "config.changed"].map(|kind| format!("{kind} topics/t{number}"))
    });
    let of_topics = summaries.iter().filter(|summary| summary.contains(" topics/"));
    ensure!(of_topics.cloned().eq(expected), "{summaries:#?}");
    ensure!(summaries.contains(&"node.joined nodes/11".to_owned()), "{summaries:#?}");
    let ids: BTreeSet<_> = events.iter().map(|event| event["id"].as_str()).collect();
    assert_eq!(ids.len(), events.len());
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_restore_from_the_bucket_keeps_the_events_and_adds_its_own() -> Result<()> {
    ottla_tests::isolate!(Light, "kcat");
    let scratch = Scratch::new("events-restore")?;
    let bucket = format!("file://{}", scratch.path().join("bucket").display());
    let mut node = Ottla::new(&scratch, "ottla")?.flag("--object-store", &bucket);
    node.start().await?;
    run_script(&node.bootstrap(), "ottla cluster events on; ottla topic create orders").await?;
    let before = events_until(&node.bootstrap(), "topic.created topics/orders").await?;
    node.stop().await?;
    std::fs::remove_dir_all(node.data())?;
    node.succeed("controller restore").await?;
    node.start().await?;
    let after = events_until(&node.bootstrap(), "cluster.restored cluster").await?;
    assert_eq!(after[..before.len()], before);
    scratch.done();
    Ok(())
}

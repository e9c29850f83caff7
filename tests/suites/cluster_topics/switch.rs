//! The switch of `__ottla_events` in `/v1` and in files, and the feature level that it shares with namespaces and policies.

use anyhow::{Result, ensure};
use ottla_tests::Scratch;
use ottla_tests::api_client::ApiClient;
use ottla_tests::ottla::Ottla;
use serde_json::json;

use super::{run_script, try_script};

const PASSWORD: &str = "correct-horse";
const ROUTE: &str = "/v1/events";

fn api(node: &Ottla) -> ApiClient {
    node.admin_api().header("ottla-command", "1")
}

/// Checks that a script fails for this reason.
async fn refused(node: &Ottla, script: &str, reason: &str) -> Result<()> {
    let (has_succeeded, printed) = try_script(&node.bootstrap(), script).await?;
    ensure!(!has_succeeded && printed.contains(reason), "{script}\n{printed}");
    Ok(())
}

fn as_user(user: &str, script: &str) -> String {
    let protocol = "OTTLA_SECURITY_PROTOCOL=SASL_PLAINTEXT";
    format!("export OTTLA_USER={user} OTTLA_PASSWORD={PASSWORD} {protocol}; {script}")
}

#[tokio::test]
async fn a_file_and_the_api_switch_the_events_with_the_rights_of_the_command() -> Result<()> {
    ottla_tests::isolate!(Light, "kcat");
    let scratch = Scratch::new("events-switch")?;
    let password = scratch.path().join("password");
    std::fs::write(&password, PASSWORD)?;
    let mut node = Ottla::new(&scratch, "ottla")?
        .env("OTTLA__KAFKA__SECURITY_PROTOCOL", "SASL_PLAINTEXT")
        .env("OTTLA__SECURITY__AUTHORIZATION", "true")
        .env("OTTLA__SECURITY__BOOTSTRAP_USER", "admin")
        .env("OTTLA__SECURITY__BOOTSTRAP_PASSWORD_FILE", &password.display().to_string());
    node.start().await?;
    let bootstrap = node.bootstrap();
    let run = async |user, script: &str| run_script(&bootstrap, &as_user(user, script)).await;
    let of_user = |user| api(&node).basic(user, PASSWORD);
    let is_on =
        async || anyhow::Ok(of_user("admin").get(ROUTE).await?.json(200)?["enabled"] == true);

    let file = "echo '{events: true, topics: [{name: orders}]}' | ottla apply -f -";
    let planned = run("admin", &format!("{file} --dry-run; ottla export")).await?;
    ensure!(planned.contains("ottla.events.enable: false -> true"), "{planned}");
    ensure!(!planned.contains("events:") && !is_on().await?, "{planned}");
    let read = "ottla topic consume __ottla_events --exit";
    let printed = run("admin", &format!("{file}; {read}")).await?;
    ensure!(printed.contains("topics/orders") && is_on().await?, "{printed}");
    let printed = run("admin", "ottla export; ottla export | ottla apply -f - --prune").await?;
    ensure!(printed.contains("events: true") && printed.contains("up to date"), "{printed}");

    let users = format!(
        "echo {PASSWORD} | ottla user create ada
        ottla acl create --allow-principal ada --operation describe_configs --cluster
        ottla namespace create red; export OTTLA_NAMESPACE=red
        echo {PASSWORD} | ottla user create rita
        ottla acl create --allow-principal rita --operation all --cluster
        ottla export"
    );
    ensure!(!run("admin", &users).await?.contains("events:"));
    ensure!(!run("rita", "ottla export").await?.contains("events:"));
    let off = "echo 'events: off' | ottla apply -f -";
    refused(&node, &as_user("admin", &format!("{off} --namespace red")), "all namespaces").await?;
    for user in ["ada", "rita"] {
        refused(&node, &as_user(user, off), "the events of the cluster").await?;
        of_user(user).put(ROUTE, &json!({"enabled": false})).await?.json(403)?;
    }
    of_user("rita").get(ROUTE).await?.json(403)?;
    assert_eq!(of_user("ada").get(ROUTE).await?.json(200)?, json!({"enabled": true}));

    of_user("admin").put(ROUTE, &json!({"enabled": "no"})).await?.json(400)?;
    for enabled in [false, true] {
        of_user("admin").put(ROUTE, &json!({"enabled": enabled})).await?.json(200)?;
        assert_eq!(is_on().await?, enabled);
    }
    node.until_logged(&["IncrementalAlterConfigs", "ottla.events.enable", "User:admin"]).await?;
    run("admin", off).await?;
    ensure!(!is_on().await?);
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn below_level_15_events_namespaces_aliases_and_policies_are_refused_with_advice()
-> Result<()> {
    ottla_tests::isolate!(Light, "kcat");
    const LEVEL_MAX: &str = "OTTLA__NODE__FEATURE_LEVEL_MAX";
    const ADVICE: &str = "run `ottla cluster upgrade finalize`";
    let scratch = Scratch::new("events-level")?;
    let mut node = Ottla::new(&scratch, "ottla")?.env(LEVEL_MAX, "14");
    node.start().await?;
    run_script(&node.bootstrap(), "ottla topic create orders --config retention.ms=-1").await?;
    let changes = [
        "ottla cluster events on",
        "echo '{events: true, topics: [{name: early}]}' | ottla apply -f -",
        "ottla namespace create red",
        "ottla alias create sales orders",
        "ottla topic alter orders --set ottla.tag.team=sales",
        "ottla topic alter orders --set ottla.storage.class=cold",
        "ottla topic create busy --partitions 1 --config ottla.partitions.max=8 --config \
         ottla.partitions.target.records.per.second=100",
    ];
    for change in changes {
        refused(&node, change, ADVICE).await?;
    }
    let reply = api(&node).put(ROUTE, &json!({"enabled": true})).await?;
    ensure!(reply.status == 400 && reply.text().contains(ADVICE), "{}", reply.text());
    refused(&node, "ottla topic describe early", "early").await?;

    node.stop().await?;
    node.remove_env(LEVEL_MAX);
    node.start().await?;
    let script = format!("ottla cluster upgrade finalize --yes; {}", changes.join("; "));
    run_script(&node.bootstrap(), &script).await?;
    scratch.done();
    Ok(())
}

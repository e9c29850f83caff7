//! `ottla cluster upgrade plan` on a running node that is held at the level of 0.2.0, and on one of an earlier release.

use anyhow::{Context, Result, ensure};
use ottla_format::feature_level::NEWEST;
use ottla_model::SOFTWARE_VERSION;
use ottla_tests::ottla::Ottla;
use ottla_tests::{Scratch, topic};
use serde_json::{Value, json};

const LEVEL_MAX: &str = "OTTLA__NODE__FEATURE_LEVEL_MAX";
/// The releases from level 7 on, with the newest level of each.
const RELEASES: [(&str, u16); 3] = [("0.2.0", 7), ("0.3.0", 14), ("0.4.0", 15)];

async fn ask_json(node: &Ottla, command: &str) -> Result<Value> {
    Ok(serde_json::from_str(&node.ask(command).await?)?)
}

/// Whether the item of the checklist with this beginning applies.
fn applies<'a>(plan: &'a Value, beginning: &str) -> Result<&'a Value> {
    let mut items = plan["checklist"].as_array().into_iter().flatten();
    let item =
        items.find(|item| item["change"].as_str().is_some_and(|text| text.starts_with(beginning)));
    Ok(&item.with_context(|| format!("no item begins with {beginning:?}: {plan:#}"))?["applies"])
}

/// The text of a plan from level 7 names exactly the releases that the newest level rules out.
fn check_excluded_releases(text: &str) -> Result<()> {
    let line = text.lines().find(|line| line.contains("can no longer start"));
    let line = line.with_context(|| format!("no release is ruled out:\n{text}"))?;
    for (release, level) in RELEASES {
        ensure!(line.contains(release) == (level < NEWEST.0), "{release}: {line}");
    }
    ensure!(!line.contains(SOFTWARE_VERSION), "{line}");
    Ok(())
}

#[tokio::test]
async fn a_plan_names_steps_consequences_and_prices_and_changes_nothing() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("cluster-upgrade-plan")?;
    let mut node = Ottla::new(&scratch, "ottla")?.env(LEVEL_MAX, "7");
    node.start().await?;
    topic::create(&node.bootstrap(), "orders", 1).await?;
    for value in ["first", "second"] {
        let request =
            topic::produce_request("orders", 0, topic::batch(&[value.to_owned()], 0, None)?);
        ensure!(topic::produce_one(&node.bootstrap(), &request).await?.0 == 0);
    }
    node.ask("quota set --name user=alice producer_byte_rate=10MiB").await?;

    let plan =
        ask_json(&node, "cluster upgrade plan --json --price get=1000 --price put=3000").await?;
    let steps = json!([
        "Restart node 1 without node.feature_level_max, one at a time.",
        "Run `ottla cluster upgrade finalize`."
    ]);
    ensure!(plan["verdict"] == "compatible" && plan["steps"] == steps, "{plan:#}");
    let objects = ask_json(&node, "object ls -o json").await?;
    let objects = objects["items"].as_array().context("no objects")?;
    let bytes: u64 = objects.iter().filter_map(|object| object["neededBytes"].as_u64()).sum();
    let rewrite = &plan["rewrites"][0];
    let amounts = json!([rewrite["objects"], rewrite["bytes"], rewrite["gets"], rewrite["puts"]]);
    ensure!(amounts == json!([2, bytes, 2, 1]) && plan["cost"] == 5.0, "{plan:#}");
    ensure!(*applies(&plan, "Stored quotas")? == true, "{plan:#}");
    ensure!(*applies(&plan, "Dead letters")? == false, "{plan:#}");
    ensure!(applies(&plan, "Only a certificate")?.is_null(), "{plan:#}");

    let text = node.ask("cluster upgrade plan").await?;
    check_excluded_releases(&text)?;
    for part in [": compatible\n", "2 objects", "(unknown)"] {
        ensure!(text.contains(part), "{part:?} is missing:\n{text}");
    }
    let below = ask_json(&node, "cluster upgrade plan --level 12 -o json").await?;
    ensure!(below["items"][0]["rewrites"] == json!([]), "{below:#}");
    let (status, text, errors) = node.run_beside("cluster upgrade plan --level 6").await?;
    let is_refused = text.ends_with(": incompatible\n") && errors.contains("cannot be lowered");
    ensure!(status.code() == Some(10) && is_refused, "{status}: {text}{errors}");
    let status = ask_json(&node, "cluster upgrade status -o json").await?;
    ensure!(status["items"][0]["featureLevel"] == 7, "{status:#}");

    // Its steps finish the upgrade.
    node.remove_env(LEVEL_MAX);
    node.stop().await?;
    node.start().await?;
    node.ask("cluster upgrade finalize").await?;
    let plan = ask_json(&node, "cluster upgrade plan --json").await?;
    let rest =
        json!([plan["featureLevel"], plan["steps"], plan["irreversible"], plan["checklist"]]);
    ensure!(rest == json!([NEWEST.0, [], [], []]), "{plan:#}");
    node.stop().await?;
    scratch.done();
    Ok(())
}

/// With `OTTLA_OLD_BIN`, it tests another release.
#[tokio::test]
#[ignore = "make test-release"]
async fn an_earlier_release_has_the_same_plan_running_and_stopped_and_starts_after_it() -> Result<()>
{
    ottla_tests::isolate!(Light, "last-release");
    let scratch = Scratch::new("cluster-upgrade-plan-old")?;
    let old = super::upgrade::old_binary()?;
    let mut node = Ottla::new(&scratch, "ottla")?;
    node.set_binary(Some(old.clone()));
    node.start().await?;
    topic::create(&node.bootstrap(), "orders", 1).await?;
    node.set_binary(None);
    let running = ask_json(&node, "cluster upgrade plan --json").await?;
    ensure!(running["verdict"] == "compatible", "{running:#}");
    ensure!(running["nodes"][0]["featureLevelMax"] == running["featureLevel"], "{running:#}");
    node.stop().await?;
    let stopped: Value = serde_json::from_str(&node.succeed("cluster upgrade plan --json").await?)?;
    for part in ["verdict", "featureLevel", "adds", "irreversible", "checklist"] {
        ensure!(stopped[part] == running[part], "{stopped:#}\n{running:#}");
    }
    node.set_binary(Some(old));
    node.start().await?;
    node.stop().await?;

    let steps = json!([
        format!("Restart node 1 with {SOFTWARE_VERSION}, one at a time. You can still roll back."),
        "Run `ottla cluster upgrade finalize`."
    ]);
    ensure!(running["steps"] == steps && running["targetLevel"] == NEWEST.0, "{running:#}");
    let release = running["nodes"][0]["version"].as_str().context("no version")?;
    let effect = running["irreversible"][0].as_str().unwrap_or_default();
    ensure!(effect.contains(release) && effect.contains("can no longer start"), "{running:#}");
    scratch.done();
    Ok(())
}

//! `ottla pipeline` and `ottla source`, with their rights.

use anyhow::{Context, Result, ensure};
use ottla_tests::security::{ADMIN, PASSWORD};
use ottla_tests::{Scratch, root};
use serde_json::json;

use super::PipelineSite;

#[tokio::test]
async fn the_example_of_the_manual_retries_a_failed_instance() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipelines-manual")?;
    let site = PipelineSite::start(&scratch).await?;
    let page = std::fs::read_to_string(root().join("docs/operations/pipelines.md"))?;
    let script = page.split("```").nth(1).and_then(|block| block.strip_prefix("sh"));
    let parts = ["price error 1 no price list", "1 failed instance retried", "invoice price 0"];
    site.says(script.context("no example")?, 0, &parts).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn instances_are_listed_paused_retried_and_discarded() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipelines-commands")?;
    let site = PipelineSite::start(&scratch).await?;
    let setup = r#"ottla apply -f billing.yaml; seq 3 | ottla topic produce payments
        answer billing.price 3 '"outputs": {"total": 1}'
        answer billing.invoice 3 '"error": "no \\u001b[2J paper", "retry": false'"#;
    site.run(setup, 0).await?;
    site.until_counted("/counts/failed", 3).await?;
    site.says("ottla pipeline list", 0, &["billing running payments 1 0 0 3 0"]).await?;
    let listed = site.run("ottla pipeline instances billing --stage invoice", 0).await?;
    ensure!(listed.matches("paper").count() == 3 && !listed.contains('\u{1b}'), "{listed}");
    ensure!(site.items("ottla pipeline instances billing --limit 2").await?.len() == 2);
    ensure!(site.items("ottla pipeline instances billing --state running").await?.is_empty());

    site.says("ottla pipeline pause billing", 0, &["is paused"]).await?;
    ensure!(site.items("ottla pipeline pause billing").await?[0]["changed"] == false);
    site.says("ottla pipeline discard billing 0-0", 1, &["not confirmed"]).await?;
    site.says("ottla pipeline discard billing 0-0 --yes", 0, &["1 failed instance"]).await?;
    site.says("ottla pipeline retry billing 0-1 --from-stage price", 0, &["1 failed"]).await?;
    site.says("ottla pipeline retry billing", 0, &["1 failed instance retried"]).await?;
    site.says("ottla pipeline describe billing", 0, &["State: paused", "0 failed"]).await?;
    site.says("ottla pipeline resume billing", 0, &["is resumed"]).await?;
    site.until_counted("/stages/0/waiting", 1).await?;
    site.until_counted("/stages/1/waiting", 1).await?;
    let instance = site.items("ottla pipeline instances billing 0-1").await?.remove(0);
    ensure!(instance["run"] == 2 && instance["stages"][0]["state"] == "running", "{instance}");

    for (wrong, code) in [
        ("describe absent", 4),
        ("pause absent", 4),
        ("instances billing 0-9", 4),
        ("instances billing nonsense", 2),
        ("instances billing --limit 0", 2),
        ("retry billing 0-1", 4),
        ("describe a/b", 2),
    ] {
        site.run(&format!("ottla pipeline {wrong}"), code).await?;
    }
    site.says("ottla pipeline delete billing --dry-run", 0, &["with 2 running"]).await?;
    site.run("ottla pipeline delete billing --yes", 0).await?;
    ensure!(site.items("ottla pipeline list").await?.is_empty());
    site.says("ottla topic list", 0, &["pipeline.billing.price.out.total"]).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn pipelines_and_sources_need_their_rights_and_changes_are_audited() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipelines-rights")?;
    let site = PipelineSite::start_secured(&scratch).await?;
    let setup = "ottla apply -f billing.yaml
        for user in viewer stranger; do ottla user create $user --new-password-file password; done
        ottla acl create --allow-principal User:viewer --operation describe --transactional-id '*'";
    site.run(setup, 0).await?;
    let rest = site.node.rest().basic(ADMIN, PASSWORD);
    let append = json!({"records": [{"position": 7, "topic": "payments", "value": 1}]});
    for name in ["shop", "shop-db"] {
        rest.post(&format!("/sources/{name}/records"), &append).await?.json(200)?;
    }
    for noun in ["pipeline", "source"] {
        ensure!(site.items(&format!("OTTLA_USER=stranger ottla {noun} list")).await?.is_empty());
    }
    site.says("OTTLA_USER=viewer ottla pipeline describe billing", 0, &["User:admin"]).await?;
    site.says("OTTLA_USER=viewer ottla source describe shop-db", 0, &["shop-db source 7"]).await?;
    for denied in [
        "pipeline pause billing",
        "pipeline retry billing",
        "pipeline discard billing --yes",
        "pipeline fail billing 0-0",
        "pipeline rerun billing 0-0",
        "pipeline instances billing",
        "pipeline delete billing --yes",
        "source delete shop --yes",
    ] {
        site.run(&format!("OTTLA_USER=viewer ottla {denied}"), 5).await?;
    }
    site.node.until_logged(&["DeletePipeline", "viewer", "billing"]).await?;
    let without_header = site.api().header("ottla-command", "");
    let pause = json!({"pipeline": "billing"});
    ensure!(without_header.post("/v1/pipeline-pause", &pause).await?.status == 403);
    site.api().post("/v1/pipeline-pause", &pause).await?.json(200)?;
    site.node.until_logged(&["PausePipeline", ADMIN, "billing"]).await?;

    let engine = "ottla source delete pipeline.billing.engine --yes";
    site.says(engine, 1, &["belongs to a pipeline"]).await?;
    site.run("ottla source delete shop --yes", 0).await?;
    site.run("ottla source describe shop", 4).await?;
    site.run("ottla source delete shop --yes", 4).await?;
    let left = site.items("ottla source list").await?;
    ensure!(
        left.len() == 1 && left[0]["name"] == "shop-db" && left[0]["position"] == "7",
        "{left:?}"
    );
    scratch.done();
    Ok(())
}

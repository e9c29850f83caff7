//! Pipelines in the files of `ottla apply`.

use anyhow::{Result, ensure};
use ottla_tests::Scratch;

use super::PipelineSite;

/// A command that applies a text, with further flags.
fn applying(text: &str, flags: &str) -> String {
    format!("echo '{text}' > file.yaml; ottla apply -f file.yaml {flags}")
}

#[tokio::test]
async fn a_file_creates_changes_exports_and_prunes_a_pipeline() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipelines-apply")?;
    let site = PipelineSite::start(&scratch).await?;
    let created = "create pipeline billing 2 stages on topic payments";
    site.says("ottla apply -f billing.yaml --dry-run", 0, &[created, "2 changes planned"]).await?;
    ensure!(site.items("ottla topic list").await?.is_empty());
    site.says("ottla apply -f billing.yaml", 0, &[created, "2 changes applied"]).await?;
    site.says("ottla apply -f billing.yaml --prune --yes", 0, &["up to date"]).await?;
    site.says(&applying("topics: [{name: payments}]", "--prune --yes"), 0, &["up to date"]).await?;

    let change = "sed 's/total]}/total], timeout: 90s}/' billing.yaml | ottla apply -f -";
    let changed = "update pipeline billing stage price: timeout: (default) -> 90s";
    site.says(change, 0, &[changed]).await?;
    site.until_counted("/version", 2).await?;

    let exported = site.run("ottla export | tee state.yaml", 0).await?;
    ensure!(
        exported.contains("timeout: 90s") && exported.contains("price.out.total"),
        "{exported}"
    );
    ensure!(!exported.contains(".tasks") && !exported.contains("retries"), "{exported}");
    site.says("ottla apply -f state.yaml --prune --yes", 0, &["up to date"]).await?;
    let copy = "ottla namespace create copy; export OTTLA_NAMESPACE=copy
        ottla apply -f state.yaml; ottla export | cmp - state.yaml";
    site.run(copy, 0).await?;

    let without_source =
        "sed 's/^topics.*/topics: []/' billing.yaml | ottla apply -f - --prune --yes";
    site.says(without_source, 1, &["pipeline billing needs topic payments: declare it"]).await?;
    let prune = applying("{topics: [{name: payments}], pipelines: []}", "--prune --yes");
    site.says(&prune, 0, &["delete pipeline billing", "2 changes applied"]).await?;
    site.says(&prune, 0, &["up to date"]).await?;
    ensure!(site.items("ottla topic list").await?.len() == 1);
    ensure!(site.items("ottla pipeline list --namespace copy").await?.len() == 1);
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_faulty_pipeline_is_refused_with_its_path_before_any_change() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipelines-refused")?;
    let site = PipelineSite::start(&scratch).await?;
    for (stages, expected) in [
        ("{name: a, after: [z]}", "file.yaml: pipelines[0]: stages[0].after[0]: unknown stage"),
        ("{name: a, after: b}, {name: b, after: a}", "a -> b -> a"),
        ("{name: a, outputs: x}, {name: b, dependencies: a.y}", "dependencies[0]: unknown output"),
        ("{name: a, outputs: [{name: x, topic: absent}]}", "pipeline p needs topic absent"),
    ] {
        let lists = format!(
            "topics: [{{name: t}}], pipelines: [{{name: p, source: t, stages: [{stages}]}}]"
        );
        site.says(&applying(&format!("{{{lists}}}"), ""), 1, &[expected]).await?;
        let nested = applying(&format!("namespaces: [{{name: red, {lists}}}]"), "");
        site.says(&nested, 1, &[expected.trim_start_matches("file.yaml: ")]).await?;
    }
    ensure!(site.items("ottla topic list").await?.is_empty());
    ensure!(site.items("ottla namespace list").await?.len() == 1);
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_new_namespace_gets_chained_pipelines_on_an_alias() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipelines-namespace")?;
    let site = PipelineSite::start(&scratch).await?;
    let file = "
topics: [{name: payments}]
namespaces:
  - name: red
    aliases: [{name: shared, topic: payments, from: default}]
    pipelines:
      - {name: archive, source: pipeline.billing.price.out.total, stages: [{name: store}]}
      - {name: billing, source: shared, stages: [{name: price, outputs: [total]}]}";
    site.says(&applying(file, ""), 0, &["create pipeline red/archive"]).await?;
    site.says(&applying(file, "--prune --yes"), 0, &["up to date"]).await?;
    let again =
        "ottla export > state.yaml; ottla apply -f state.yaml --prune --yes; cat state.yaml";
    site.says(again, 0, &["up to date", "source: shared"]).await?;
    ensure!(site.items("ottla pipeline list").await?.is_empty());
    let chain = r#"echo 7 | ottla topic produce payments; export OTTLA_NAMESPACE=red
        answer billing.price 1 '"outputs": {"total": 49}'
        ottla topic consume pipeline.archive.store.tasks --count 1"#;
    site.says(chain, 0, &[r#""value":49"#]).await?;
    site.run("ottla namespace delete red --yes", 0).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn sources_and_aliases_on_the_topics_of_a_pipeline_are_exported_and_pruned() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipelines-own-topics")?;
    let site = PipelineSite::start(&scratch).await?;
    let readers = "
aliases: [{name: work, topic: pipeline.billing.price.tasks}]
pipelines:
  - {name: archive, source: pipeline.billing.history, stages: [{name: store}]}
  - {name: audit, source: work, stages: [{name: check}]}";
    site.run("ottla apply -f billing.yaml", 0).await?;
    site.run(&applying(readers, ""), 0).await?;
    let again = "ottla export > state.yaml; ottla apply -f state.yaml --prune --yes";
    site.says(again, 0, &["up to date"]).await?;
    let copy = "ottla namespace create copy; export OTTLA_NAMESPACE=copy
        ottla apply -f state.yaml; ottla export | cmp - state.yaml";
    site.run(copy, 0).await?;

    let topics = site.items("ottla topic list").await?.len();
    site.says("ottla pipeline delete billing --yes", 1, &["the topic has an alias"]).await?;
    ensure!(site.items("ottla topic list").await?.len() == topics);
    site.says("ottla apply -f state.yaml", 0, &["up to date"]).await?;

    let nothing = applying("{topics: [], aliases: [], pipelines: []}", "--prune --yes");
    site.run(&nothing, 0).await?;
    ensure!(site.items("ottla topic list").await?.is_empty());
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_state_topic_of_another_use_is_refused_before_any_change() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipelines-used-state")?;
    let site = PipelineSite::start(&scratch).await?;
    site.run("ottla topic create pipeline.billing.state", 0).await?;
    let topics = site.items("ottla topic list").await?;
    for command in ["ottla apply -f billing.yaml --dry-run", "ottla apply -f billing.yaml"] {
        site.says(command, 1, &["from another use", "nothing was changed"]).await?;
    }
    ensure!(site.items("ottla topic list").await? == topics);
    scratch.done();
    Ok(())
}

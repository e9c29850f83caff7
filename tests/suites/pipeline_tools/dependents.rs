//! Descriptions and previews of deletions name what uses a topic.

use anyhow::{Result, ensure};
use ottla_tests::Scratch;
use ottla_tests::ottla::Ottla;

use super::PipelineSite;

const SET_UP: &str = "
ottla apply -f billing.yaml
ottla alias create income payments
ottla topic alter payments ottla.retention.hold.groups=audit ottla.iceberg.mode=key_value
echo '{}' | ottla topic produce payments
ottla topic consume pipeline.billing.price.tasks --count 1
ottla cut create closing --topic payments --hold 1h
";

#[tokio::test]
async fn a_topic_names_its_dependents_to_those_who_may_see_them() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("topic-dependents")?;
    let site = PipelineSite::start_secured(&scratch).await?;
    site.run(SET_UP, 0).await?;
    let all = [
        "pipeline billing reads it as its source",
        "table payments gets its records",
        "alias income is another name",
        "cut closing keeps its records",
        "transactional id pipeline.billing.engine keeps its records",
        "group audit keeps its unconsumed records",
    ];
    for command in
        ["describe payments", "delete payments --dry-run", "trim payments --to end --dry-run"]
    {
        site.says(&format!("ottla topic {command}"), 0, &all).await?;
    }
    site.says("ottla topic describe income", 0, &all[..2]).await?;
    let state = ["pipeline billing keeps its running instances there"];
    site.says("ottla topic delete pipeline.billing.state --dry-run", 0, &state).await?;
    let prune = "echo 'topics: []' | ottla apply -f - --prune --dry-run 2>&1 || true";
    site.run("ottla alias delete income --yes", 0).await?;
    site.says(prune, 0, &["topic payments is in use: pipeline billing reads it"]).await?;

    let as_reader = "
ottla user create ada --new-password-file password >/dev/null
ottla acl create --allow-principal ada --topic payments --operation describe >/dev/null
OTTLA_USER=ada ottla topic describe payments -o json";
    let seen = site.run(as_reader, 0).await?;
    ensure!(seen.contains("transactional id") && seen.contains("closing"), "{seen}");
    ensure!(!seen.contains("billing") && !seen.contains("audit"), "{seen}");
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_change_of_a_mirror_names_the_link_that_undoes_it() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("mirror-dependents")?;
    let mut source = Ottla::new(&scratch, "source")?;
    source.start().await?;
    source.ask_as_client("topic create orders").await?;
    let site = PipelineSite::start(&scratch).await?;
    let mirror = format!(
        "ottla link create east --source {}\nuntil ottla topic describe orders; do sleep 0.2; done",
        source.bootstrap()
    );
    site.says(&mirror, 0, &["link east copies its records and configs"]).await?;
    site.says("ottla topic alter orders retention.ms=90d 2>&1", 0, &["link east undoes"]).await?;
    scratch.done();
    Ok(())
}

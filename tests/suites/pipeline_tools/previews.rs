//! A dry run is no change in the audit log, and a refusal names the missing right.

use anyhow::{Result, ensure};
use ottla_tests::Scratch;

use super::PipelineSite;

#[tokio::test]
async fn a_dry_run_is_not_audited_and_a_refused_pause_names_its_right() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipeline-previews")?;
    let site = PipelineSite::start_secured(&scratch).await?;
    let script = "
ottla topic create payments --partitions 1
ottla apply -f billing.yaml --dry-run
ottla user create ada --new-password-file password
ottla acl create --allow-principal ada --transactional-id pipeline.billing.engine --operation describe";
    site.run(script, 0).await?;
    site.node.until_logged(&["CreateAcls"]).await?;
    ensure!(!site.node.output().contains("ApplyPipeline"));
    site.run("ottla apply -f billing.yaml", 0).await?;
    site.node.until_logged(&["ApplyPipeline"]).await?;
    let pause = "OTTLA_USER=ada ottla pipeline pause billing 2>&1 || true";
    site.says(pause, 0, &["needs WRITE on the transactional id"]).await?;
    scratch.done();
    Ok(())
}

//! Whatever a release has stored opens whole, and the settings that it accepted work.

mod bucket_only;
mod data_set;
mod extensions;
mod features;
mod migration;
mod names;
mod plans;
mod responses;

use anyhow::{Result, ensure};
use ottla_format::feature_level::NEWEST;
use ottla_tests::Scratch;
use ottla_tests::ottla::Ottla;
use ottla_tests::versitygw::Versitygw;
use ottla_tests::wait::SOON;

use data_set::DataSet;

/// Raises the feature level to the newest, unless the cluster has it.
async fn finalize(node: &Ottla) -> Result<()> {
    let decision = node.ask("cluster upgrade finalize").await?;
    ensure!(decision == format!("the cluster has feature level {NEWEST}\n"), "{decision}");
    Ok(())
}

/// Opens both data sets of a release, writes to them, and opens them again.
async fn open_data_sets(release: &str, is_on_s3: bool) -> Result<()> {
    for ending in ["stopped", "killed"] {
        let scratch = Scratch::new(&format!("releases-{release}-{ending}-{is_on_s3}"))?;
        let (mut data, mut server) = DataSet::unpack(&scratch, release, ending).await?;
        let s3 = if is_on_s3 { Some(Versitygw::start_new(&scratch).await?) } else { None };
        if let Some(s3) = &s3 {
            server = DataSet::move_to_s3(&scratch, server, s3)?;
        }
        server.start_within(SOON).await?;
        data.check(&server).await?;
        data.continue_producers(&server).await?;
        server.stop().await?;
        server.succeed("fsck --deep").await?;
        server.start_within(SOON).await?;
        data.check(&server).await?;
        server.stop().await?;
        scratch.done();
    }
    Ok(())
}

#[tokio::test]
async fn the_data_of_0_1_0_opens_on_a_directory() -> Result<()> {
    ottla_tests::isolate!(Light);
    open_data_sets("0.1.0", false).await
}

#[tokio::test]
async fn the_data_of_0_1_0_opens_on_s3() -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw");
    open_data_sets("0.1.0", true).await
}

#[tokio::test]
async fn the_data_of_0_2_0_opens_on_a_directory() -> Result<()> {
    ottla_tests::isolate!(Light);
    open_data_sets("0.2.0", false).await
}

#[tokio::test]
async fn the_data_of_0_2_0_opens_on_s3() -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw");
    open_data_sets("0.2.0", true).await
}

#[tokio::test]
async fn the_settings_of_0_1_0_are_valid() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("releases-settings")?;
    let printed = ottla_tests::root().join("tests/fixtures/releases/0.1.0-settings.toml");
    let mut check = tokio::process::Command::new(ottla_tests::ottla::binary()?);
    check.args(["config", "check", "--rpc-listen", "0.0.0.0:9093", "--node-id", "2147483647"]);
    let checked = check.arg("--config").arg(printed).current_dir(scratch.path()).output().await?;
    ensure!(checked.status.success(), "{}", String::from_utf8_lossy(&checked.stderr));
    scratch.done();
    Ok(())
}

/// Commands register for their work under ids near the highest one.
#[tokio::test]
async fn commands_leave_a_node_with_one_of_the_highest_ids_running() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("releases-node-ids")?;
    for id in [i32::MAX, i32::MAX - 1].map(|id| id.to_string()) {
        let mut server = Ottla::new(&scratch, &id)?.flag("--node-id", &id);
        server.start_within(SOON).await?;
        ottla_tests::topic::create(&server.bootstrap(), "before", 1).await?;
        server.succeed("merge run").await?;
        server.succeed("sweep run").await?;
        let batch = ottla_tests::topic::batch(&["kept".to_owned()], 1, None)?;
        ensure!(data_set::produce(&server, "before", batch).await? == (0, 0));
        server.stop().await?;
    }
    scratch.done();
    Ok(())
}

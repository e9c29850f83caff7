//! `ottla cluster upgrade plan` on the stopped node of each release.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use ottla_tests::Scratch;
use ottla_tests::killed::files_below;
use ottla_tests::ottla::Ottla;
use ottla_tests::wait::SOON;
use serde_json::Value;

use super::data_set::{DataSet, unpack_archive};

fn contents(folder: &Path) -> Result<BTreeMap<PathBuf, Vec<u8>>> {
    let mut files = Vec::new();
    files_below(folder, &mut files)?;
    files.into_iter().map(|file| Ok((file.clone(), fs::read(file)?))).collect()
}

/// Plans the upgrade, which must leave every byte of the data directory as it is.
async fn plan(server: &Ottla) -> Result<Value> {
    let unchanged = server.data();
    let before = contents(unchanged)?;
    let plan: Value = serde_json::from_str(&server.succeed("cluster upgrade plan --json").await?)?;
    ensure!(contents(unchanged)? == before, "{} has changed", unchanged.display());
    ensure!(plan["verdict"] == "compatible", "{plan:#}");
    Ok(plan)
}

#[tokio::test]
async fn the_plans_for_0_1_0_and_0_2_0_price_the_rewrite_of_their_objects() -> Result<()> {
    ottla_tests::isolate!(Light);
    for (release, level, ending) in [("0.1.0", 1, "stopped"), ("0.2.0", 7, "killed")] {
        let scratch = Scratch::new(&format!("releases-plan-{release}"))?;
        let (data, mut server) = DataSet::unpack(&scratch, release, ending).await?;
        let plan = plan(&server).await?;
        let rewrite = &plan["rewrites"][0];
        let has_price = rewrite["objects"].as_u64() > Some(0) && plan["cost"].as_f64() > Some(0.0);
        ensure!(plan["featureLevel"] == level && has_price, "{plan:#}");
        ensure!(plan["irreversible"][0].as_str().is_some_and(|text| text.contains(release)));
        server.start_within(SOON).await?;
        data.check(&server).await?;
        server.stop().await?;
        scratch.done();
    }
    Ok(())
}

#[tokio::test]
async fn the_plan_for_0_3_0_rewrites_nothing() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("releases-plan-0.3.0")?;
    let server = unpack_archive(&scratch, "0.3.0-features").await?;
    let plan = plan(&server).await?;
    ensure!(plan["featureLevel"] == 14 && plan["rewrites"][0].is_null(), "{plan:#}");
    ensure!(plan["checklist"][0]["release"] == "0.3.0", "{plan:#}");
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn the_plan_for_0_4_0_rewrites_nothing() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("releases-plan-0.4.0")?;
    let server = unpack_archive(&scratch, "0.4.0-extensions").await?;
    let plan = plan(&server).await?;
    ensure!(plan["featureLevel"] == 15 && plan["rewrites"][0].is_null(), "{plan:#}");
    scratch.done();
    Ok(())
}

//! The administration of share groups in tests and benchmarks.

use anyhow::{Result, ensure};
use kafka_protocol::messages::IncrementalAlterConfigsRequest;
use ottla_test_kit::keyed::{self, KeyedRecord};
use ottla_test_kit::share::requests;

use crate::raw::{RawClient, version};
use crate::topic;

/// Sets configs of a group, and lets it start at the earliest offsets.
pub async fn configure(bootstrap: &str, group: &str, configs: &[(&str, &str)]) -> Result<()> {
    let all = [&[("share.auto.offset.reset", "earliest")], configs].concat();
    alter(bootstrap, &requests::configure(Some(group), &all)).await
}

pub(crate) async fn alter(bootstrap: &str, request: &IncrementalAlterConfigsRequest) -> Result<()> {
    let response = RawClient::connect(bootstrap)
        .await?
        .call(version::INCREMENTAL_ALTER_CONFIGS, request)
        .await?;
    ensure!(response.responses.iter().all(|one| one.error_code == 0), "{response:?}");
    Ok(())
}

/// The content of a dead-letter topic with one partition.
pub async fn letters(bootstrap: &str, name: &str) -> Result<Vec<(i64, KeyedRecord)>> {
    Ok(keyed::decode(&topic::read(bootstrap, name, 0).await?.bytes, &mut 0))
}

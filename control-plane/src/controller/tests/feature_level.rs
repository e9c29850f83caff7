//! The cluster's feature level over the starts of a controller.

use std::path::Path;

use ottla_format::command::CommandBody;
use ottla_format::feature_level::{FeatureLevel, NEWEST};

use super::harness::{options, start};
use crate::controller::StartError;

const BEYOND: FeatureLevel = FeatureLevel(NEWEST.0 + 1);

/// Starts with a requested level and returns the cluster's level afterwards.
async fn started(folder: &Path, wish: Option<FeatureLevel>) -> Result<FeatureLevel, StartError> {
    started_up_to(NEWEST, folder, wish).await
}

/// The same for a controller that knows levels up to `max`.
async fn started_up_to(
    max: FeatureLevel,
    folder: &Path,
    wish: Option<FeatureLevel>,
) -> Result<FeatureLevel, StartError> {
    let mut options = options(folder);
    options.feature_level_max = max;
    options.first_term.raise_feature_level_to = wish;
    let controller = start(options).await?;
    let level = controller.state().feature_level();
    controller.stop().await;
    Ok(level)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_cluster_has_the_newest_level_and_keeps_it() {
    let folder = tempfile::tempdir().unwrap();
    assert_eq!(started(folder.path(), None).await.unwrap(), NEWEST);
    assert_eq!(started(folder.path(), None).await.unwrap(), NEWEST);
    // Requests for the present level and for a lower one.
    assert_eq!(started(folder.path(), Some(NEWEST)).await.unwrap(), NEWEST);
    assert_eq!(started(folder.path(), Some(FeatureLevel::NONE)).await.unwrap(), NEWEST);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_level_that_this_version_does_not_know_is_not_asked_for() {
    let folder = tempfile::tempdir().unwrap();
    let error = started(folder.path(), Some(BEYOND)).await.unwrap_err();
    assert!(matches!(error, StartError::UnknownFeatureLevel { level, .. } if level == BEYOND));
    assert_eq!(started(folder.path(), None).await.unwrap(), NEWEST);
}

/// Simulates a leader of a newer version. This node receives the raise, stops, and cannot restart.
#[tokio::test(flavor = "multi_thread")]
async fn a_raise_beyond_what_this_version_knows_ends_the_node_for_good() {
    let folder = tempfile::tempdir().unwrap();
    let controller = start(options(folder.path())).await.unwrap();
    let raise = CommandBody::RaiseFeatureLevel { to: BEYOND };
    let answer = controller.propose_unchecked(raise).await;
    assert!(answer.is_err(), "{answer:?}");
    let reason = controller.failed().await;
    let line = format!("feature level {BEYOND}, and this is ottla ");
    assert!(reason.contains(&line), "{reason}");
    controller.stop().await;

    let error = started(folder.path(), None).await.unwrap_err().to_string();
    assert!(error.contains(&line) && error.contains("(written by ottla "), "{error}");
}

/// As if an older version ran there.
#[tokio::test(flavor = "multi_thread")]
async fn a_controller_takes_part_up_to_the_level_of_its_settings() {
    let folder = tempfile::tempdir().unwrap();
    let older = FeatureLevel(NEWEST.0 - 1);
    assert_eq!(started_up_to(older, folder.path(), None).await.unwrap(), older);
    let error = started_up_to(older, folder.path(), Some(NEWEST)).await.unwrap_err();
    assert!(matches!(error, StartError::UnknownFeatureLevel { max, .. } if max == older));
    assert_eq!(started(folder.path(), None).await.unwrap(), older);
    assert_eq!(started(folder.path(), Some(NEWEST)).await.unwrap(), NEWEST);

    let error = started_up_to(older, folder.path(), None).await.unwrap_err().to_string();
    assert!(error.contains("node.feature_level_max"), "{error}");
    assert_eq!(started(folder.path(), None).await.unwrap(), NEWEST);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_raise_beyond_the_level_of_its_settings_ends_a_controller() {
    let folder = tempfile::tempdir().unwrap();
    let mut options = options(folder.path());
    options.feature_level_max = FeatureLevel(NEWEST.0 - 1);
    let controller = start(options).await.unwrap();
    let answer = controller.propose_unchecked(CommandBody::RaiseFeatureLevel { to: NEWEST }).await;
    assert!(answer.is_err(), "{answer:?}");
    let reason = controller.failed().await;
    assert!(reason.contains("node.feature_level_max"), "{reason}");
    controller.stop().await;
}

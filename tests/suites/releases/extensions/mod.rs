//! The data set of `make_extensions.py`: each feature is whole, and continues its unfinished work.
//!
//! The objects are on S3, because a table stores the URL of its folder. That of a directory differs in each run.

mod cuts;
mod link;
mod namespaces;
mod pipeline;
mod schemas;
pub mod sources;
mod table;

use std::fs;

use anyhow::{Context, Result};
use ottla_tests::Scratch;
use ottla_tests::ottla::Ottla;
use ottla_tests::versitygw::Versitygw;

use self::link::LinkSource;
use super::data_set::{DataSet, unpack_archive};
use super::{finalize, responses};
use crate::tables::with_catalog;

#[tokio::test]
async fn the_work_of_0_4_0_continues_from_its_checkpoint_at_its_level() -> Result<()> {
    ottla_tests::isolate!(Light, "iceberg", "versitygw");
    let scratch = Scratch::new("releases-extensions")?;
    let mut site = UnpackedSite::new(&scratch).await?;
    site.node.start().await?;
    site.continue_work(&scratch).await?;
    site.finalize_and_compare().await?;
    site.node.succeed("fsck --deep").await?;
    drop(site);
    scratch.done();
    Ok(())
}

/// A start reads the snapshot and all the log behind it only when it has no checkpoint.
#[tokio::test]
async fn the_work_of_0_4_0_continues_from_its_snapshot_and_log_at_the_newest_level() -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw");
    let scratch = Scratch::new("releases-extensions-replayed")?;
    let mut site = UnpackedSite::new(&scratch).await?;
    fs::remove_dir_all(site.node.data().join("controller/checkpoint"))?;
    site.node.start().await?;
    finalize(&site.node).await?;
    site.continue_work(&scratch).await?;
    site.node.succeed("fsck --deep").await?;
    drop(site);
    scratch.done();
    Ok(())
}

/// The node of the data set, and the servers that it needs. The node is dropped first.
struct UnpackedSite {
    node: Ottla,
    source: LinkSource,
    _s3: Versitygw,
}

impl UnpackedSite {
    /// Starts all but the node.
    async fn new(scratch: &Scratch) -> Result<Self> {
        let node = unpack_archive(scratch, "0.4.0-extensions").await?;
        let source = LinkSource::start(scratch, &node).await?;
        let s3 = Versitygw::start_new(scratch).await?;
        let node = with_catalog(DataSet::move_to_s3(scratch, node, &s3)?.with_http()?)?;
        Ok(Self { node, source, _s3: s3 })
    }

    /// Compares the stored data, and then writes to each feature. The node is stopped afterwards.
    async fn continue_work(&mut self, scratch: &Scratch) -> Result<()> {
        let node = &mut self.node;
        responses::check(node).await?;
        cuts::check(node).await.context("cuts")?;
        schemas::register_next(node).await.context("schemas")?;
        table::add_row(node, "rice", 4).await.context("the table")?;
        namespaces::write_and_read(node).await.context("namespaces and aliases")?;
        cuts::create_next(node).await.context("cuts")?;
        sources::continue_both(node).await.context("ordered sources")?;
        pipeline::finish_instances(node).await.context("the pipeline")?;
        self.source.check_resumed(node).await.context("the link")?;
        node.stop().await?;
        namespaces::check_users(scratch, node).await.context("users")
    }

    /// Runs the stopped node once more. Compares the data again at the newest level, merged.
    async fn finalize_and_compare(&mut self) -> Result<()> {
        self.node.start().await?;
        finalize(&self.node).await?;
        self.source.move_to_other_port(&self.node).await.context("the link")?;
        table::add_row(&self.node, "salt", 5).await.context("the table")?;
        self.node.succeed("merge run").await?;
        responses::check(&self.node).await?;
        cuts::check(&self.node).await.context("cuts")?;
        pipeline::check_invoices(&self.node).await.context("the pipeline")?;
        table::check_rows(&self.node).await.context("the table")?;
        self.node.stop().await.map(drop)
    }
}

//! The bucket of a killed node without a disk, from `make_extensions.py`.

use anyhow::{Result, ensure};
use ottla_tests::Scratch;

use super::data_set::unpack_archive;
use super::{extensions, finalize, responses};

const ORDERS: &str = "/topics/orders";

#[tokio::test]
async fn the_bucket_of_0_4_0_serves_its_records_and_takes_new_ones() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("releases-bucket-only")?;
    let node = unpack_archive(&scratch, "0.4.0-bucket-only").await?.with_http()?;
    let bucket = format!("file://{}/objects", node.data().display());
    let mut node =
        node.flag("--object-store", &bucket).env("OTTLA__CONTROLLER__BUCKET_ONLY", "true");
    node.start().await?;
    responses::check(&node).await?;
    ensure!(responses::produce(&node, ORDERS, "at the old level").await? == 4);
    extensions::sources::continue_importer(&node).await?;
    finalize(&node).await?;
    ensure!(responses::produce(&node, ORDERS, "at the newest level").await? == 5);
    node.stop().await?;

    node.start().await?;
    responses::check(&node).await?;
    let orders = responses::values(&node, ORDERS).await?;
    ensure!(orders[4..] == ["at the old level", "at the newest level"], "{orders:?}");
    let lines = responses::values(&node, "/topics/lines").await?;
    ensure!(lines == ["importer 1", "importer 2", "importer 3"], "{lines:?}");
    // Without a data directory, the command needs a running node.
    node.ask(&format!("fsck --deep --object-store {bucket}")).await?;
    node.stop().await?;
    scratch.done();
    Ok(())
}

//! The checkpoint of format 1: a sled tree with the records of the state, and this head.
//!
//! ```text
//! key     00
//! value   magic "OTCP" · version u16 = 1 or 2 · cluster u128 · applied u64 · digest u128
//!         · meta bytes · CRC-32C u32
//! ```
//!
//! Snapshot and log make the same state. The checkpoint matters when they are damaged: it shows that
//! a log has lost its end, and replaces snapshots that cannot be read. Sled writes to a tree that it
//! opens, so it gets a copy.

use std::error::Error;
use std::panic::catch_unwind;
use std::path::Path;
use std::{fs, io};

use ottla_format::codec::DecodeError;
use ottla_model::ClusterId;

use crate::identity::open_header;
use crate::record::V1Loader;
use crate::state::V1State;

const HEAD_KEY: [u8; 1] = [0];

/// Sled's cache. Each page is read once.
const CACHE_BYTES: u64 = 16 << 20;

/// The state in the tree at `path`, read from a copy at `scratch`. `None` for a tree that is missing,
/// empty or damaged: 0.1.0 starts without it, too.
pub fn read_checkpoint(
    path: &Path,
    scratch: &Path,
    cluster: ClusterId,
) -> io::Result<Option<V1State>> {
    if !path.is_dir() {
        return Ok(None);
    }
    copy_tree(path, scratch)?;
    let read = catch_unwind(|| read_tree(scratch, cluster).map_err(|error| error.to_string()));
    let read = read.unwrap_or_else(|_| Err("sled panicked".to_owned()));
    Ok(read.unwrap_or_else(|error| {
        tracing::warn!(%error, "cannot read the checkpoint; using the snapshots and the log");
        None
    }))
}

fn copy_tree(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_tree(&entry.path(), &target)?;
        } else {
            fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}

fn read_tree(path: &Path, cluster: ClusterId) -> Result<Option<V1State>, Box<dyn Error>> {
    let config = sled::Config::new().path(path).cache_capacity(CACHE_BYTES).flush_every_ms(None);
    let tree = config.open()?;
    let Some(head) = tree.get(HEAD_KEY)? else { return Ok(None) };
    let (owner, applied, digest) = read_head(&head)?;
    if owner != cluster {
        return Err(format!("it belongs to cluster {owner}").into());
    }
    let mut loader = V1Loader::default();
    for entry in &*tree {
        let (key, value) = entry?;
        if *key != HEAD_KEY {
            loader.load(&key, &value)?;
        }
    }
    Ok(Some(loader.finish(applied, digest)?))
}

/// Cluster, applied index and digest.
fn read_head(bytes: &[u8]) -> Result<(ClusterId, u64, u128), DecodeError> {
    const WHAT: &str = "a checkpoint";
    let (_, mut r) = open_header(bytes, WHAT, *b"OTCP", 1..=2)?;
    Ok((ClusterId(r.u128(WHAT)?), r.u64(WHAT)?, r.u128(WHAT)?))
}

/// Reads the head of a checkpoint.
///
/// # Errors
/// When the bytes are not one.
pub fn check_head(bytes: &[u8]) -> Result<(), DecodeError> {
    read_head(bytes).map(drop)
}

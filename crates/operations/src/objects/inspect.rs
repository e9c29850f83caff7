//! `ottla object inspect`: what an object holds, by the object alone.

use std::io;
use std::path::Path;

use bytes::Bytes;
use ottla_config::Config;
use ottla_env::Random;
use ottla_format::codec::DecodeError;
use ottla_format::object::{ExtentIndex, ObjectHeader, Run, decode_object};
use ottla_format::staged::last_flush_in;
use ottla_model::{Attempt, ObjectName, ObjectOrigin};
use ottla_node::{OptionsError, object_store};
use ottla_object_io::{
    ClaimError, OpenError, Store, StoreError, StoreOptions, bucket_cluster, keys, listed_size,
};
use ottla_telemetry::Metrics;
use serde::Serialize;

/// The reason why an object cannot be inspected.
#[derive(Debug, thiserror::Error)]
pub enum InspectError {
    /// The file cannot be read.
    #[error("cannot read {0}: {1}")]
    File(String, io::Error),
    /// The settings of the object store are invalid.
    #[error(transparent)]
    Options(#[from] OptionsError),
    /// No such file exists, and the object store cannot be opened.
    #[error("no such file, and the object store cannot be opened (set it with --object-store)")]
    OpenStore(#[source] OpenError),
    /// The marker that names the store's cluster cannot be read.
    #[error(transparent)]
    Marker(#[from] ClaimError),
    /// A request to the object store failed.
    #[error("cannot {0}")]
    Store(&'static str, #[source] StoreError),
    /// Neither a file nor an object has this name.
    #[error("{object} is neither a local file nor an object in {url}")]
    NotFound {
        /// The name.
        object: String,
        /// The store.
        url: String,
    },
    /// The bytes do not begin with the header of an object.
    #[error("{0} is not an Ottla object: {1}")]
    NotAnObject(String, DecodeError),
}

/// Decodes an object, given as a file, a key or a name. Also returns its damage, if it has any.
///
/// # Errors
/// When the object cannot be read, or has no valid header.
pub async fn inspect(
    config: &Config,
    object: &str,
) -> Result<(ObjectReport, Option<DecodeError>), InspectError> {
    let bytes = match std::fs::read(object) {
        Ok(bytes) => Bytes::from(bytes),
        Err(_) if !Path::new(object).exists() => read_from_store(config, object).await?,
        Err(error) => return Err(InspectError::File(object.to_owned(), error)),
    };
    let header = ObjectHeader::decode(&bytes)
        .map_err(|error| InspectError::NotAnObject(object.to_owned(), error))?;
    let decoded = decode_object(&bytes);
    let runs = decoded.as_ref().map_or(&[][..], |(_, runs)| runs);
    let index = IndexReport::of(bytes.clone());
    let report = ObjectReport { index, ..ObjectReport::new(&header, bytes.len(), runs) };
    Ok((report, decoded.err()))
}

async fn read_from_store(config: &Config, object: &str) -> Result<Bytes, InspectError> {
    let (url, options) = object_store(config, None)?;
    let options = StoreOptions { read_only: true, ..options };
    let url = url.to_string();
    let store = ottla_object_io::open(&url, &options, Random::system(), Metrics::new())
        .map_err(InspectError::OpenStore)?;
    let key = key_of(&*store, object).await?;
    let listed = listed_size(&*store, &key).await;
    let listed = listed.map_err(|error| InspectError::Store("list the object store", error))?;
    let Some(size) = listed else {
        return Err(InspectError::NotFound { object: object.to_owned(), url });
    };
    let read = crate::object_copies::read_whole(&*store, &key, size).await;
    read.map_err(|error| InspectError::Store("read the object", error))
}

/// The key of an object that is given by its key or its name.
async fn key_of(store: &dyn Store, object: &str) -> Result<String, ClaimError> {
    let Some(name) = ObjectName::parse(object) else { return Ok(object.to_owned()) };
    let owner = bucket_cluster(store).await?;
    Ok(owner.map_or_else(|| object.to_owned(), |cluster| keys::object(cluster, &name)))
}

/// An object's content.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ObjectReport {
    /// The cluster that wrote it.
    pub cluster: String,
    /// The broker or the merge that wrote it.
    pub written_by: String,
    /// Its size.
    pub bytes: usize,
    /// Its runs. A damaged object shows none.
    pub runs: Vec<RunReport>,
    /// The content of an index object.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub index: Option<IndexReport>,
}

/// The content of an index object.
#[derive(Debug, Serialize)]
pub struct IndexReport {
    /// The number of its lists.
    pub lists: usize,
    /// The number of their extents.
    pub extents: usize,
    /// The names of the objects with these extents.
    pub objects: Vec<String>,
}

impl IndexReport {
    fn of(object: Bytes) -> Option<Self> {
        let index = ExtentIndex::decode(object).ok()?;
        let lists = index.lists().ok()?;
        Some(Self {
            lists: lists.len(),
            extents: lists.iter().map(Vec::len).sum(),
            objects: index.objects.iter().map(|object| object.name.to_string()).collect(),
        })
    }
}

/// The batches of a partition in the object.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RunReport {
    /// The id of the topic.
    pub topic_id: String,
    /// The index of the partition.
    pub partition: i32,
    /// The position of the first byte in the object.
    pub position: u64,
    /// The size of the run.
    pub bytes: u64,
    /// The number of batches.
    pub batches: u32,
    /// The number of records.
    pub records: u64,
    /// The number of idempotent producers.
    pub producers: usize,
}

impl ObjectReport {
    fn new(header: &ObjectHeader, bytes: usize, runs: &[Run]) -> Self {
        let written_by = match header.origin {
            ObjectOrigin::Wal { author, seq, .. } => {
                let name = ObjectName { origin: header.origin, attempt: Attempt(0) };
                let object = match last_flush_in(&name) {
                    Some(last) => format!("staged records up to flush {last}"),
                    None => format!("object {seq}"),
                };
                format!("broker {}, epoch {}, its {object}", author.broker, author.epoch)
            }
            ObjectOrigin::Merged { nonce, output, .. } => {
                format!("a merge, lease {nonce}, its object {output}")
            }
        };
        let run = |run: &Run| RunReport {
            topic_id: run.partition.topic.to_string(),
            partition: run.partition.index.0,
            position: run.position.0,
            bytes: run.length,
            batches: run.batches,
            records: run.records,
            producers: run.producers.len(),
        };
        let runs = runs.iter().map(run).collect();
        Self { cluster: header.cluster.to_string(), written_by, bytes, runs, index: None }
    }
}

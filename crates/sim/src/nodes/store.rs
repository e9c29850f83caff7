//! The object store: the bucket of the schedules behind the `Store` trait. The fault wrapper of
//! `ottla-object-io` around it adds delays and failures.

use std::ops::Range;

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use ottla_env::Random;
use ottla_object_io::{ListedObject, Payload, PutResult, ReadCause, Store, StoreError};

use super::defects::Defect;
use super::layout::FIRST_BROKER;
use super::lock;
use super::server::Surroundings;
use crate::protocol::bucket::Bucket;

/// See the module.
#[derive(Debug)]
pub struct BucketStore {
    pub random: Random,
    pub shared: Surroundings,
}

impl BucketStore {
    /// Stores an object with the planted defect. `false`: the defect does not apply to this object.
    fn put_with_defect(&self, bucket: &mut Bucket, key: &str, bytes: &Bytes) -> bool {
        let is_merged = key.contains("/merged/") && self.random.chance(0.3);
        let is_object = key.contains("/wal/") && self.random.chance(0.05);
        match self.shared.defect.filter(|_| is_object || is_merged) {
            Some(Defect::TruncatedMergeAccepted) if is_merged => {
                bucket.put(key, bytes.slice(..bytes.len() / 2));
            }
            _ if is_merged => return false,
            Some(Defect::TruncatedUploadAccepted) => {
                bucket.put(key, bytes.slice(..bytes.len() / 2))
            }
            Some(Defect::UploadAcknowledgedEarly) => {}
            Some(Defect::ObjectsExpire) => {
                let oldest = bucket.objects.keys().find(|key| key.contains("/wal/")).cloned();
                oldest.into_iter().for_each(|key| bucket.delete(&key));
                return false;
            }
            _ => return false,
        }
        true
    }
}

/// The error in the time of an object: those of the first broker seem to be later than all others. A restore puts records
/// of nearly the same time in order, so a smaller one would be no defect.
fn wrong_time_ms(key: &str) -> i64 {
    let (folder, name) = key.rsplit_once('/').unwrap_or_default();
    let broker = name.split('-').next().and_then(|broker| broker.parse::<usize>().ok());
    if folder.contains("/wal/") && broker == Some(FIRST_BROKER) { 20_000 } else { 0 }
}

fn missing(key: &str) -> StoreError {
    StoreError::NotFound { key: key.to_owned() }
}

#[async_trait]
impl Store for BucketStore {
    async fn put(&self, key: &str, payload: Payload) -> Result<PutResult, StoreError> {
        let mut bytes = BytesMut::with_capacity(payload.length as usize);
        payload.chunks.iter().for_each(|chunk| bytes.extend_from_slice(chunk));
        self.shared.trace.note(format_args!("put {key} {} {:08x}", bytes.len(), payload.crc32c));
        let (mut bucket, bytes) = (lock(&self.shared.bucket), bytes.freeze());
        if !self.put_with_defect(&mut bucket, key, &bytes) {
            bucket.put(key, bytes);
        }
        Ok(PutResult { bytes: payload.length })
    }

    async fn put_if_absent(&self, key: &str, body: Bytes) -> Result<bool, StoreError> {
        let mut bucket = lock(&self.shared.bucket);
        let is_absent = bucket.get(key).is_none();
        self.shared.trace.note(format_args!("put {key} if absent: {is_absent}"));
        if is_absent {
            bucket.put(key, body);
        }
        Ok(is_absent)
    }

    async fn get_range(
        &self,
        key: &str,
        range: Range<u64>,
        _: ReadCause,
    ) -> Result<Bytes, StoreError> {
        self.shared.trace.note(format_args!("get {key} {range:?}"));
        let bytes = lock(&self.shared.bucket).get(key).cloned().ok_or_else(|| missing(key))?;
        let end = bytes.len().min(range.end as usize);
        Ok(bytes.slice(end.min(range.start as usize)..end))
    }

    async fn get(&self, key: &str) -> Result<Bytes, StoreError> {
        self.shared.trace.note(format_args!("get {key}"));
        lock(&self.shared.bucket).get(key).cloned().ok_or_else(|| missing(key))
    }

    async fn list(&self, prefix: &str) -> Result<Vec<ListedObject>, StoreError> {
        let mut listed = lock(&self.shared.bucket).list(prefix, &self.random);
        if self.shared.defect == Some(Defect::RestoredOutOfOrder) {
            listed.iter_mut().for_each(|object| object.modified_ms += wrong_time_ms(&object.key));
        }
        Ok(listed)
    }

    async fn delete(&self, key: &str) -> Result<(), StoreError> {
        self.shared.trace.note(format_args!("delete {key}"));
        let is_kept = crc32c::crc32c(key.as_bytes()).is_multiple_of(8);
        if !(is_kept && self.shared.defect == Some(Defect::DeleteWithoutEffect)) {
            lock(&self.shared.bucket).delete(key);
        }
        Ok(())
    }

    async fn prepare(&self, _: &[String]) -> Result<(), StoreError> {
        Ok(())
    }

    fn charges_for_requests(&self) -> bool {
        true
    }
}

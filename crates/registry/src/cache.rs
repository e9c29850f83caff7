//! A broker's copies of schemas.
//!
//! A schema never changes, and a miss always asks the leader. So only a deletion or a restore makes an entry stale. Both
//! change the [`CacheEpoch`], which a broker reads again after [`CACHE_TRUST_TIME`]. A deletion waits for that long.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_model::AppliedIndex;
use ottla_schemas::Schema;
use ottla_service::{Caller, Service, ServiceError};
use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Instant, timeout};

use crate::limits::{CACHE_BYTES_MAX, CACHE_CHECK_PAUSE, CACHE_CHECK_TIME_MAX, CACHE_TRUST_TIME};
use crate::store::keys::RegistryKeys;
use crate::version::FoundSchema;

/// Changes whenever a cached entry may have become stale.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CacheEpoch {
    losses: u32,
    last_deletion: Option<AppliedIndex>,
}

#[derive(Default)]
pub(crate) struct SchemaCache {
    entries: Mutex<CachedSchemas>,
    /// One request at a time reads the epoch.
    checking: tokio::sync::Mutex<()>,
}

#[derive(Default)]
pub(crate) struct CachedSchemas {
    pub found: GenerationCache<Arc<FoundSchema>>,
    pub parsed: GenerationCache<Arc<Schema>>,
    /// `None` until the first check succeeds.
    epoch: Option<CacheEpoch>,
    trusted_until: Option<Instant>,
}

impl SchemaCache {
    /// Reads the entries after a check, if one is due. The epoch is for [`Self::insert`].
    pub async fn get<T>(
        &self,
        service: &Service,
        caller: &Caller,
        read: impl FnOnce(&mut CachedSchemas) -> T,
    ) -> (T, Option<CacheEpoch>) {
        let asked = Instant::now();
        if let Some(mut entries) = self.trusted_at(asked) {
            return (read(&mut entries), entries.epoch);
        }
        let _checking = self.checking.lock().await;
        if self.trusted_at(asked).is_none() {
            self.check(service, caller).await;
        }
        let mut entries = self.entries.lock();
        (read(&mut entries), entries.epoch)
    }

    /// Adds entries that were read after `epoch`, unless a check has seen a later one meanwhile.
    pub fn insert(&self, epoch: Option<CacheEpoch>, add: impl FnOnce(&mut CachedSchemas)) {
        let mut entries = self.entries.lock();
        if epoch.is_some() && entries.epoch == epoch {
            add(&mut entries);
        }
    }

    fn trusted_at(&self, time: Instant) -> Option<MutexGuard<'_, CachedSchemas>> {
        let entries = self.entries.lock();
        entries.trusted_until.is_some_and(|until| time < until).then_some(entries)
    }

    async fn check(&self, service: &Service, caller: &Caller) {
        let began = Instant::now();
        let read = timeout(CACHE_CHECK_TIME_MAX, read_epoch(service, caller)).await;
        let mut entries = self.entries.lock();
        let Ok(Ok(epoch)) = read else {
            entries.trusted_until = Some(Instant::now() + CACHE_CHECK_PAUSE);
            return;
        };
        if entries.epoch != Some(epoch) {
            *entries = CachedSchemas { epoch: Some(epoch), ..CachedSchemas::default() };
        }
        entries.trusted_until = Some(began + CACHE_TRUST_TIME);
    }
}

async fn read_epoch(service: &Service, caller: &Caller) -> Result<CacheEpoch, ServiceError> {
    let mut documents = service.documents(caller);
    let found = documents.read(vec![RegistryKeys::deletions().exactly()]).await?;
    let last_deletion = found.iter().flatten().next().map(|document| document.revision);
    Ok(CacheEpoch { losses: documents.losses(), last_deletion })
}

/// Keeps recently used values within [`CACHE_BYTES_MAX`]. A full young generation replaces the old one.
pub(crate) struct GenerationCache<V> {
    young: BTreeMap<Arc<str>, WeighedValue<V>>,
    old: BTreeMap<Arc<str>, WeighedValue<V>>,
    young_bytes: usize,
}

struct WeighedValue<V> {
    value: V,
    bytes: usize,
}

impl<V> Default for GenerationCache<V> {
    fn default() -> Self {
        Self { young: BTreeMap::new(), old: BTreeMap::new(), young_bytes: 0 }
    }
}

impl<V: Clone> GenerationCache<V> {
    pub fn get(&mut self, key: &str) -> Option<V> {
        if let Some(found) = self.young.get(key) {
            return Some(found.value.clone());
        }
        let (key, found) = self.old.remove_entry(key)?;
        self.insert(key, found.value.clone(), found.bytes);
        Some(found.value)
    }

    /// A value that is larger than a generation is the only one in it.
    pub fn insert(&mut self, key: Arc<str>, value: V, bytes: usize) {
        self.young_bytes -= self.young.remove(&key).map_or(0, |replaced| replaced.bytes);
        if self.young_bytes + bytes > CACHE_BYTES_MAX / 2 {
            self.old = std::mem::take(&mut self.young);
            self.young_bytes = 0;
        }
        self.old.remove(&key);
        self.young_bytes += bytes;
        self.young.insert(key, WeighedValue { value, bytes });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_in_use_outlives_a_scan_and_the_size_stays_bounded() {
        let mut cache = GenerationCache::default();
        let bytes = CACHE_BYTES_MAX / 20;
        cache.insert("used".into(), 0, bytes);
        for scanned in 1..100 {
            cache.insert(scanned.to_string().into(), scanned, bytes);
            assert_eq!(cache.get("used"), Some(0));
            assert!(cache.young.len() + cache.old.len() <= 20);
        }
        assert_eq!(cache.get("1"), None);
    }
}

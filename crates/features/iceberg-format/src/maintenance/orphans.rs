//! Deletes files of ours that no snapshot has and no commit can add.
//!
//! Only the commit with the number in its name adds a file. Once the table's counter has reached
//! that number, a file without a reference never gets one. That holds for any version of the table
//! that a pass may see, and after any pause. The grace only protects queries on expired snapshots.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::{StreamExt, stream};

use crate::error::{IcebergErrorKind, IcebergResult};
use crate::files::{DATA_FOLDER, METADATA_FOLDER, OwnFileName};
use crate::limits::{
    DELETES_MAX, IDLE_ORPHAN_PASS_MS, MARKS_MAX, ORPHAN_PASS_MS_MIN, REQUESTS_IN_FLIGHT,
};
use crate::manifest::ManifestReading;
use crate::table::IcebergTable;

#[derive(Debug, Default)]
pub(super) struct OrphanMemory {
    /// When the last pass ended. The next one is at least a grace later.
    pass_ms: Option<i64>,
    /// The table's counter then.
    counter: u64,
    /// The files that it found without a reference.
    marks: BTreeSet<OwnFileName>,
    /// The files that two passes found so.
    doomed: Vec<OwnFileName>,
}

impl IcebergTable {
    /// True if more files are to be deleted.
    pub(super) async fn remove_orphans(
        &mut self,
        grace: Duration,
        memory: &mut OrphanMemory,
    ) -> IcebergResult<bool> {
        let now_ms = self.clock.now().0;
        // The clock may have gone back.
        memory.pass_ms = memory.pass_ms.map(|pass_ms| pass_ms.min(now_ms));
        let is_idle = memory.marks.is_empty() && memory.counter == self.counter;
        let pause_ms = i64::try_from(grace.as_millis()).unwrap_or(i64::MAX);
        let pause_ms = pause_ms.max(if is_idle { IDLE_ORPHAN_PASS_MS } else { ORPHAN_PASS_MS_MIN });
        if memory.doomed.is_empty()
            && memory.pass_ms.is_none_or(|pass_ms| now_ms - pass_ms >= pause_ms)
        {
            let found = self.unreferenced_files().await;
            if !found.as_ref().is_err_and(|error| error.kind != IcebergErrorKind::Invalid) {
                memory.pass_ms = Some(self.clock.now().0);
            }
            let (doomed, fresh): (Vec<_>, Vec<_>) =
                found?.into_iter().partition(|name| memory.marks.contains(name));
            memory.counter = self.counter;
            memory.marks = fresh.into_iter().take(MARKS_MAX).collect();
            memory.doomed = doomed;
        }
        let rest = memory.doomed.len().saturating_sub(DELETES_MAX);
        let paths: Vec<String> = memory.doomed.drain(rest..).map(|name| name.path()).collect();
        if !paths.is_empty() {
            // If it fails, a later pass finds them again.
            let counter = std::mem::replace(&mut memory.counter, u64::MAX);
            self.folder.files.delete(&paths).await?;
            memory.counter = counter;
        }
        Ok(rest > 0)
    }

    /// It fails unless every manifest of every snapshot was read.
    async fn unreferenced_files(&mut self) -> IcebergResult<BTreeSet<OwnFileName>> {
        let mut found = BTreeSet::new();
        for folder in [DATA_FOLDER, METADATA_FOLDER] {
            for file in self.folder.files.list(folder).await? {
                let name = OwnFileName::parse(&file.path);
                found.extend(
                    name.filter(|name| name.commit <= self.counter && name.path() == file.path),
                );
            }
        }
        self.refresh().await?;
        let mut spare = |uri: &str| {
            if let Some(name) = OwnFileName::parse(uri) {
                found.remove(&name);
            }
        };
        let uris = || self.metadata().snapshots.iter().map(|snapshot| &snapshot.manifest_list);
        uris().for_each(|uri| spare(uri));
        let reads: Vec<_> = uris().map(|uri| self.read_list(uri)).collect();
        let mut lists = stream::iter(reads).buffered(REQUESTS_IN_FLIGHT);
        let mut manifests = BTreeMap::new();
        while let Some(list) = lists.next().await {
            manifests.extend(list?.into_iter().map(|listed| (listed.uri.clone(), listed)));
        }
        manifests.keys().for_each(|uri| spare(uri));
        let reads: Vec<_> = (manifests.values().filter(|listed| !listed.has_deletes))
            .map(|listed| self.read_manifest(listed, ManifestReading::default()))
            .collect();
        let mut contents = stream::iter(reads).buffered(REQUESTS_IN_FLIGHT);
        while let Some(entries) = contents.next().await {
            entries?.iter().for_each(|entry| spare(&entry.uri));
        }
        Ok(found)
    }
}

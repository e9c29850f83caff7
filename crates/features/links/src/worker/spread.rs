//! The spread of a busy link over all brokers.
//!
//! The link's own job is the *main* worker. While it copies much, it keeps one further stored job, a *part*, for each
//! further broker. The partitions are divided into as many *slices*. A part only copies the records of its slice.
//!
//! Everything else stays with the main worker: the slices whose parts do not run, compacted topics, the transactional
//! topics of an Ottla, and the partitions in which the source has deleted the next offset, because only its checkpoint counts
//! losses. Two workers may copy one partition for a moment. The state machine takes the append that
//! continues the end, and refuses the other.
//!
//! A quiet link has no parts, because each part writes objects of its own. Neither has a link with a rate.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_control_api::view::TopicInfo;
use ottla_control_api::{JobStatus, LINK_JOB_KIND, LINK_PART_SEPARATOR, MirrorConfigs};
use ottla_env::delay;
use ottla_jobs::JobError;
use ottla_model::{JobId, PartitionId};
use ottla_service::MirrorService;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::LinkRun;
use super::health::ProblemSubject;
use crate::checkpoint::LinkCheckpoint;
use crate::error::{LinkError, LinkResult};
use crate::limits::{
    BUSY_BYTES_PER_SECOND, FOLLOW_INTERVAL, SAFE_SWITCHES_FROM, SLICES_MAX, SPREAD_KEPT_TIME,
};

/// The specification of a part's job, as JSON. The part has the settings and the owner of its link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkPart {
    /// The id of the link's job. A link that replaces it has another.
    link_job: u64,
    slice: u32,
    slices: u32,
}

/// The partitions that one worker copies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopiedSlices {
    pub is_main: bool,
    count: u32,
    own: BTreeSet<u32>,
    /// The partitions whose next offset the source has deleted. Only the main worker knows them.
    overtaken: BTreeSet<PartitionId>,
}

impl CopiedSlices {
    /// Those of a main worker without parts.
    pub fn all() -> Self {
        Self { is_main: true, count: 1, own: [0].into(), overtaken: BTreeSet::new() }
    }

    pub fn with_overtaken(self, overtaken: BTreeSet<PartitionId>) -> Self {
        Self { overtaken, ..self }
    }

    pub fn has(&self, topic: &TopicInfo, id: PartitionId) -> bool {
        if topic.settings.keys_required
            || topic.configs.contains_key(MirrorConfigs::TRANSACTIONAL)
            || self.overtaken.contains(&id)
        {
            return self.is_main;
        }
        let place = (id.topic.0 as u32 >> 1).wrapping_add(id.index.0.unsigned_abs());
        self.own.contains(&(place % self.count))
    }
}

impl LinkPart {
    pub fn decode(spec: &[u8]) -> LinkResult<Self> {
        let part = serde_json::from_slice(spec).ok().filter(|part: &Self| part.slice < part.slices);
        part.ok_or_else(|| {
            LinkError::invalid("cannot read the part of a link, perhaps of a later release")
        })
    }

    pub fn slices(self) -> CopiedSlices {
        CopiedSlices {
            is_main: false,
            count: self.slices,
            own: [self.slice].into(),
            overtaken: BTreeSet::new(),
        }
    }

    /// The job of its link. If that is paused, replaced or deleted, the part deletes itself.
    pub async fn link(
        self,
        mirrors: &MirrorService,
        link: &str,
        own: JobId,
    ) -> Result<JobStatus, JobError> {
        let found = mirrors.links(Some(link)).await.map_err(LinkError::from)?.pop();
        if let Some((_, status)) =
            found.filter(|(job, status)| job.0 == self.link_job && !status.entry.is_paused)
        {
            return Ok(status);
        }
        let (service, caller) = mirrors.unrestricted();
        service.delete_job(caller, own).await.map_err(LinkError::from)?;
        Err(JobError::LeaseOver)
    }

    /// Returns when the part has to end.
    pub async fn until_unwanted(self, shared: &LinkRun, own: JobId) -> JobError {
        loop {
            delay(FOLLOW_INTERVAL).await;
            let mirrors = match shared.mirrors() {
                Ok(mirrors) => mirrors,
                Err(error) => return error.into(),
            };
            if let Err(error) = self.link(&mirrors, &shared.link.name, own).await {
                return error;
            }
        }
    }
}

/// Deletes the parts of a link that is paused, replaced or deleted. They would notice that only after a moment.
pub async fn delete_parts(mirrors: &MirrorService, link: &str) -> LinkResult<()> {
    let (service, caller) = mirrors.unrestricted();
    for (job, _) in mirrors.parts(link).await? {
        if let Err(error) = service.delete_job(caller, job).await {
            tracing::debug!(%error, "a part of a link is left to delete itself");
        }
    }
    Ok(())
}

/// The main worker's loop. `job` is its own.
pub async fn manage<Never>(shared: &LinkRun, job: JobId) -> Never {
    let mut spread = LinkSpread { shared, job, busy_at: None, is_first_look: true };
    let mut since = Instant::now();
    loop {
        if let Err(error) = Box::pin(spread.look()).await {
            tracing::debug!(%error, "cannot spread a link over the brokers");
        }
        delay(FOLLOW_INTERVAL).await;
        let bytes = shared.fetched_bytes.swap(0, Ordering::Relaxed) as f64;
        let slices = Arc::clone(&shared.slices.borrow());
        let of_link = bytes * f64::from(slices.count) / slices.own.len() as f64;
        if of_link >= BUSY_BYTES_PER_SECOND * since.elapsed().as_secs_f64() {
            spread.busy_at = Some(Instant::now());
        }
        since = Instant::now();
    }
}

struct LinkSpread<'a> {
    shared: &'a LinkRun,
    job: JobId,
    /// The last time at which the link has copied much.
    busy_at: Option<Instant>,
    is_first_look: bool,
}

impl LinkSpread<'_> {
    /// Takes the slices that no part copies, and then creates and deletes parts.
    async fn look(&mut self) -> LinkResult<()> {
        let mirrors = self.shared.mirrors()?;
        let link = &self.shared.link;
        let parts = mirrors.parts(&link.name).await?;
        if std::mem::take(&mut self.is_first_look) && !parts.is_empty() {
            self.busy_at = Some(Instant::now());
        }
        let is_busy = self.busy_at.is_some_and(|at| at.elapsed() < SPREAD_KEPT_TIME);
        let brokers = mirrors.broker_count().clamp(1, SLICES_MAX) as u32;
        let is_wanted = is_busy && brokers > 1 && link.settings.rate.is_none();
        let count =
            if is_wanted && mirrors.has_level(SAFE_SWITCHES_FROM).await? { brokers } else { 1 };
        let mut own: BTreeSet<u32> = (0..count).collect();
        let mut missing: BTreeSet<u32> = (1..count).collect();
        let mut outdated = Vec::new();
        let mut errors = Vec::new();
        for (job, status) in parts {
            let part = LinkPart::decode(&status.entry.definition.spec).ok();
            let Some(part) =
                part.filter(|part| part.link_job == self.job.0 && part.slices == count)
            else {
                outdated.push(job);
                continue;
            };
            missing.remove(&part.slice);
            let has_error =
                LinkCheckpoint::decode(&status.entry.checkpoint.bytes).error().is_some();
            // The main worker then meets the same error, and reports it, or it is one of that broker only.
            if status.lease.is_some() && status.entry.failure.is_none() && !has_error {
                own.remove(&part.slice);
            }
            errors.extend(
                status
                    .entry
                    .failure
                    .iter()
                    .map(|failure| format!("part {}: {failure}", part.slice)),
            );
        }
        self.shared.board.set_problems(ProblemSubject::Parts, errors);
        self.shared.change_slices(|slices| CopiedSlices { count, own, ..slices });
        let (service, caller) = mirrors.unrestricted();
        for job in outdated {
            service.delete_job(caller, job).await?;
        }
        for slice in missing {
            let part = LinkPart { link_job: self.job.0, slice, slices: count };
            let spec = serde_json::to_vec(&part).expect("it has only numbers");
            let name = format!("{}{LINK_PART_SEPARATOR}{slice}", link.name);
            service.create_job(caller, LINK_JOB_KIND, &name, spec.into()).await?;
        }
        Ok(())
    }
}

impl LinkRun {
    /// Notifies the copier if the result differs.
    pub(super) fn change_slices(&self, change: impl FnOnce(CopiedSlices) -> CopiedSlices) {
        self.slices.send_if_modified(|slices| {
            let changed = change(CopiedSlices::clone(slices));
            let is_new = changed != **slices;
            *slices = Arc::new(changed);
            is_new
        });
    }
}

#[cfg(test)]
mod tests {
    use ottla_model::{PartitionIndex, TopicId, TopicName};

    use super::*;

    #[test]
    fn each_partition_has_one_worker_and_the_main_one_keeps_compacted_topics() {
        let main = CopiedSlices { count: 3, ..CopiedSlices::all() };
        let workers = [
            main,
            LinkPart { link_job: 1, slice: 1, slices: 3 }.slices(),
            LinkPart { link_job: 1, slice: 2, slices: 3 }.slices(),
        ];
        for (policy, expected) in [("delete", [2, 2, 2]), ("compact", [6, 0, 0])] {
            let configs = [("cleanup.policy".to_owned(), policy.to_owned())].into();
            let topic =
                TopicInfo::new(TopicId(u128::MAX), TopicName::new("t").unwrap(), 6, 1, configs);
            let ids =
                (0..6).map(|index| PartitionId { topic: topic.id, index: PartitionIndex(index) });
            let counts = workers
                .each_ref()
                .map(|slices| ids.clone().filter(|id| slices.has(&topic, *id)).count());
            assert_eq!(counts, expected);
        }
    }
}

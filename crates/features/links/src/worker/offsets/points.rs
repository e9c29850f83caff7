//! The points of an Ottla source, on their way to the copier. `gate` explains the purpose.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_format::command::CopiedGroup;
use ottla_format::point::{ClusterPoint, PointVersion};
use ottla_model::{Offset, PartitionId, PartitionIndex, TopicId, printable};
use ottla_service::MirrorService;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use super::stage::plan_after;
use crate::error::LinkResult;
use crate::limits::{POINT_WAIT_MAX, PROBLEMS_MAX};
use crate::points::{PointDigests, holds_of};
use crate::settings::CheckedLink;
use crate::source::{SourceCluster, SourcePoint};
use crate::worker::gate::PointGoal;
use crate::worker::{CopyPlan, LinkRun};

#[derive(Default)]
pub struct PointFollower {
    /// `None` until they are read, and after a point that was not stored.
    digests: Option<PointDigests>,
    /// The last point that was offered.
    known: PointVersion,
    /// The ends of the stored point, if it is exact.
    exact_ends: Option<BTreeMap<PartitionId, Offset>>,
    /// The source's topics with their numbers of partitions, as a complete plan has last seen them.
    planned: Vec<(TopicId, usize)>,
    has_hidden_owners: bool,
}

/// A point with a plan that has all of its topics.
pub struct PlannedPoint {
    pub plan: Arc<CopyPlan>,
    point: ClusterPoint,
    /// A line for each group that the link may not copy.
    pub problems: Vec<String>,
    read_at: Instant,
    passed: Option<u64>,
}

/// A point that the copier has not committed yet.
pub struct OfferedPoint {
    pub groups: Vec<CopiedGroup>,
    ends: BTreeMap<PartitionId, Offset>,
    read_at: Instant,
    stored: oneshot::Receiver<bool>,
}

impl PlannedPoint {
    fn mirror_ids(&self) -> BTreeMap<TopicId, TopicId> {
        self.plan
            .topics
            .iter()
            .map(|topic| (TopicId(topic.source.id.as_u128()), topic.local.id))
            .collect()
    }

    /// Takes the offsets of its consumer groups in the mirrors.
    pub fn take_groups(&mut self) -> Vec<CopiedGroup> {
        let ids = self.mirror_ids();
        let groups = std::mem::take(&mut self.point.groups).into_iter().map(|copy| {
            let offsets = copy.offsets.into_iter().filter_map(|(id, offset)| {
                Some((PartitionId { topic: *ids.get(&id.topic)?, ..id }, offset))
            });
            CopiedGroup { group: copy.group, offsets: offsets.collect() }
        });
        groups.filter(|copy| !copy.offsets.is_empty()).collect()
    }

    /// A line for each group or topic that a link selects, and does not copy.
    fn problems_of(&self, link: &CheckedLink) -> Vec<String> {
        let ids = self.mirror_ids();
        // A link with a prefix leaves out the source's mirrors, which a point does not show.
        let topics = self.point.topics.iter().filter(|topic| {
            link.settings.prefix.is_empty()
                && !ids.contains_key(&topic.id)
                && !topic.name.starts_with("__")
                && link.topics.has(&topic.name)
        });
        let topics = topics.map(|topic| {
            format!("topic {:.255}: the link was not copying it", printable(&topic.name))
        });
        self.problems.iter().cloned().chain(topics).take(PROBLEMS_MAX).collect()
    }

    fn ends(&self) -> BTreeMap<PartitionId, Offset> {
        let ids = self.mirror_ids();
        let mut ends = BTreeMap::new();
        for topic in &self.point.topics {
            let Some(&mirror) = ids.get(&topic.id) else { continue };
            let id = |index| PartitionId { topic: mirror, index: PartitionIndex(index) };
            ends.extend((0..).map(id).zip(topic.ends.iter().copied()));
        }
        ends
    }
}

impl PointFollower {
    /// The problem of the last point.
    pub fn problem(&self) -> Option<String> {
        let line = "some positions or pipelines do not follow: the link needs DESCRIBE on their transactional ids";
        self.has_hidden_owners.then(|| line.to_owned())
    }

    /// The source's present point. `None`: it offers none.
    pub async fn read(
        &mut self,
        shared: &LinkRun,
        source: &mut SourceCluster,
        mirrors: &MirrorService,
    ) -> LinkResult<Option<PlannedPoint>> {
        if shared.plan.borrow().gated.is_empty() {
            return Ok(None);
        }
        if self.digests.is_none() {
            self.digests = Some(PointDigests::read(mirrors, &shared.link.name).await?);
            self.known = PointVersion::default();
        }
        let read_at = Instant::now();
        let passed = shared.gate.passed();
        let Some(SourcePoint { point, is_of_one_state }) = source.point(self.known).await? else {
            shared.gate.open();
            return Ok(None);
        };
        self.has_hidden_owners = point.has_hidden_owners && shared.link.settings.prefix.is_empty();
        let topics: Vec<_> =
            point.topics.iter().map(|topic| (topic.id, topic.ends.len())).collect();
        let mut plan = Arc::clone(&shared.plan.borrow());
        if topics != self.planned || plan.complete_at.is_none() {
            plan = plan_after(shared, read_at).await;
            self.planned = topics;
        }
        Ok(Some(PlannedPoint {
            plan,
            point,
            problems: Vec::new(),
            read_at,
            passed: is_of_one_state.then_some(passed),
        }))
    }

    /// Offers a point to the copier, with those of its offsets that are not stored. `None`: nothing has changed.
    pub fn offer(
        &mut self,
        shared: &LinkRun,
        next: &PlannedPoint,
        groups: Vec<CopiedGroup>,
    ) -> Option<OfferedPoint> {
        let documents = self.digests.as_mut().expect("`read` has loaded them").advance(
            &next.point,
            next.problems_of(&shared.link),
            holds_of(&shared.link.name, &next.point, &next.mirror_ids()),
        );
        self.known = next.point.version;
        let ends = next.ends();
        let is_stored =
            self.exact_ends.as_ref() == Some(&ends) && documents.iter().all(Vec::is_empty);
        if is_stored && groups.is_empty() {
            shared.gate.close();
            return None;
        }
        let (sender, stored) = oneshot::channel();
        shared.gate.offer(PointGoal {
            ends: ends.clone(),
            groups: groups.clone(),
            documents,
            read_at: next.read_at,
            passed: next.passed,
            stored: sender,
        });
        Some(OfferedPoint { groups, ends, read_at: next.read_at, stored })
    }

    /// Whether the copier has stored a point. `None`: it has not decided before the deadline.
    pub async fn outcome(
        &mut self,
        shared: &LinkRun,
        offered: &mut OfferedPoint,
        deadline: Instant,
    ) -> Option<bool> {
        let Ok(is_exact) = timeout_at(deadline, &mut offered.stored).await.ok()? else {
            *self = Self::default();
            return Some(false);
        };
        self.exact_ends = is_exact.then(|| std::mem::take(&mut offered.ends));
        if offered.read_at.elapsed() < POINT_WAIT_MAX / 3 {
            shared.gate.close();
        }
        Some(true)
    }
}

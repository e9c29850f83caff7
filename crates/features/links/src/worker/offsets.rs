//! The loop that copies the offsets of groups.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_env::delay;
use ottla_format::command::{CopiedGroup, MirrorChange};
use ottla_model::GroupId;
use tokio::time::Instant;

use super::health::ProblemSubject;
use super::{LinkRun, pause_after};
use crate::error::LinkResult;
use crate::groups::copied_groups;
use crate::limits::{FOLLOW_INTERVAL, OFFSETS_PER_COMMAND, OFFSETS_REFRESH};
use crate::source::SourceCluster;

struct OffsetFollower<'a> {
    shared: &'a LinkRun,
    source: SourceCluster,
    /// The offsets that the state has got.
    sent: BTreeMap<GroupId, CopiedGroup>,
    sent_since: Instant,
}

pub async fn follow<Never>(shared: &LinkRun) -> Never {
    let source = SourceCluster::new(&shared.link);
    let mut follower =
        OffsetFollower { shared, source, sent: BTreeMap::new(), sent_since: Instant::now() };
    let mut has_failed = false;
    loop {
        let began = Instant::now();
        let result = follower.round().await;
        // A single failure is usually a coordinator that moves.
        if result.is_ok() || has_failed {
            let failure = |error| vec![format!("cannot copy the offsets of groups: {error}")];
            shared
                .board
                .set_problems(ProblemSubject::Groups, result.clone().unwrap_or_else(failure));
        }
        has_failed = result.is_err();
        delay(pause_after(began, FOLLOW_INTERVAL)).await;
    }
}

impl OffsetFollower<'_> {
    /// Returns the groups that cannot be copied.
    async fn round(&mut self) -> LinkResult<Vec<String>> {
        let plan = Arc::clone(&self.shared.plan.borrow());
        if plan.topics.is_empty() {
            return Ok(Vec::new());
        }
        self.source.know(&plan.brokers);
        let (mut groups, problems) = copied_groups(&self.source.groups().await?, &plan.topics);
        let mirrors = self.shared.mirrors()?;
        let topics: Vec<_> = plan.topics.iter().map(|topic| Arc::clone(&topic.local)).collect();
        let positions = mirrors.positions(if groups.is_empty() { &[] } else { &topics }).await?;
        if self.sent_since.elapsed() >= OFFSETS_REFRESH {
            self.sent.clear();
            self.sent_since = Instant::now();
        }
        let mut changed: Vec<CopiedGroup> = Vec::new();
        for group in &mut groups {
            // The state does this too. Here it makes an offset differ once more is copied.
            group.offsets.retain(|partition, (offset, _)| {
                let end = positions.get(partition).map(|position| position.bounds.high_watermark);
                end.inspect(|end| *offset = (*offset).min(*end)).is_some()
            });
            let sent = self.sent.get(&group.group).map(|sent| &sent.offsets);
            let mut news = group.clone();
            news.offsets.retain(|id, offset| sent.and_then(|sent| sent.get(id)) != Some(offset));
            changed.extend((!news.offsets.is_empty()).then_some(news));
        }
        while !changed.is_empty() {
            let mut offsets = 0;
            let fitting = changed.iter().take_while(|group| {
                offsets += group.offsets.len();
                offsets <= OFFSETS_PER_COMMAND
            });
            let groups = changed.drain(..fitting.count().max(1)).collect();
            let link = Arc::clone(&self.shared.link.name);
            mirrors
                .change(MirrorChange::CopyOffsets { link, groups })
                .await
                .inspect_err(|_| self.sent.clear())?;
        }
        self.sent = groups.into_iter().map(|group| (group.group.clone(), group)).collect();
        Ok(problems)
    }
}

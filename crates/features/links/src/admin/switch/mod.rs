//! Promotion and failover: mirrors become writable.
//!
//! A switch changes history, as a restore does: the source may have assigned identifiers that never arrived here, and
//! running clients bring them along. So a switch first skips those identifiers. The state machine does that for producer ids.
//!
//! A switch of all topics then hands over the positions of an Ottla, so that no writer finds a topic without its position.
//!
//! Each topic then switches with one command, which also has its last offsets of groups. So no late command of the worker
//! replaces them. A switch of all topics pauses the link. An interrupted switch can be repeated.
//!
//! | Module | Task |
//! | --- | --- |
//! | `promotion` | one attempt to find the source quiet and copied |
//! | `losses` | the report of what may be missing |

mod losses;
mod promotion;

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::{StreamExt as _, stream};
use ottla_control_api::view::TopicInfo;
use ottla_env::compiled_once;
use ottla_format::command::{CopiedGroup, MirrorChange};
use ottla_model::{AclOperation, LeaderEpoch, TopicId, counted, printable};
use ottla_registry::Registry;
use ottla_service::{Caller, MirrorService, ServiceError};
use tokio::time::timeout;

use self::losses::PointStanding;
use self::promotion::Promotion;
use super::plan::ONLY_IN_POINTS;
use super::{FoundLink, Links, find, named_topics};
use crate::error::{LinkError, LinkErrorKind, LinkResult};
use crate::groups::{store_offsets, take_command};
use crate::limits::{CALLS_AT_ONCE, EPOCHS_SKIPPED, ID_SKIP_TIME_MAX, LAST_LOOK_TIME_MAX};
use crate::points::{StoredPoint, forget_point, hand_over};
use crate::reports::SwitchReport;
use crate::source::SourceCluster;

impl Links {
    /// One attempt to promote these topics of a link, or all. It takes some seconds.
    #[compiled_once]
    pub async fn promote(
        &self,
        caller: &Caller,
        name: &str,
        topics: &[String],
    ) -> Result<SwitchReport, LinkError> {
        let mirrors = self.service.mirrors(caller, AclOperation::Alter)?;
        let found = find(&mirrors, name).await?;
        let mut wanted = named_topics(&mirrors, name, topics).await?;
        let has_topics = !wanted.is_empty();
        let all = wanted.clone();
        let switched_earlier = take_writable(&mut wanted);
        let is_whole = topics.is_empty();
        let mut report = SwitchReport::default();
        if !wanted.is_empty() || (is_whole && !(has_topics && found.status.entry.is_paused)) {
            let mut source = SourceCluster::new(&self.open(&found)?);
            let promotion = Promotion {
                service: &self.service,
                mirrors: &mirrors,
                wanted: &wanted,
                all: &all,
                is_whole,
                job: &found.status,
                stored: &found.stored,
            };
            report = match Box::pin(promotion.attempt(&mut source)).await {
                Err(error) if error.kind == LinkErrorKind::Source => {
                    waiting(format!("{error}; `ottla link failover` needs no source"))
                }
                attempted => attempted?,
            };
        }
        if report.waiting_for.is_none() {
            let ended = async {
                if is_whole {
                    self.set_paused(caller, name, true).await?;
                    forget_point(&mirrors, name).await?;
                }
                Ok(mirrors.confirm().await?)
            };
            ended.await.map_err(|error| interrupted(error, &report.switched))?;
        }
        Ok(SwitchReport { switched_earlier, ..report })
    }

    /// Makes these topics of a link writable, or all, without the source. The link may be deleted.
    #[compiled_once]
    pub async fn fail_over(
        &self,
        caller: &Caller,
        name: &str,
        topics: &[String],
    ) -> Result<SwitchReport, LinkError> {
        let mirrors = self.service.mirrors(caller, AclOperation::Alter)?;
        let found = find(&mirrors, name).await;
        if topics.is_empty() && !mirrors.links(Some(name)).await?.is_empty() {
            // First, so that the worker creates no further mirror.
            self.set_paused(caller, name, true).await?;
        }
        let mut wanted = named_topics(&mirrors, name, topics).await?;
        let found = match found {
            Ok(found) => Some(found),
            // A link that is deleted, or that a later release has written.
            Err(error)
                if !matches!(error.kind, LinkErrorKind::Service(_)) && !wanted.is_empty() =>
            {
                None
            }
            Err(error) => return Err(error),
        };
        let all = wanted.clone();
        let switched_earlier = take_writable(&mut wanted);
        let is_repeated = wanted.is_empty() && !switched_earlier.is_empty();
        let positions = mirrors.positions(&wanted).await?;
        let aborted_transactions = positions.values().map(|position| position.open.len()).sum();
        let unskipped = if is_repeated {
            None
        } else {
            skip_identifiers(&mirrors, mirrors.leader_epoch()).await?
        };
        let whole = found.as_ref().filter(|_| topics.is_empty() && !is_repeated);
        let (standing, unfollowed) = Box::pin(hand_over_stored(&mirrors, whole, &all)).await?;
        let SwitchedMirrors { names, failure } = switch(&mirrors, &name.into(), &wanted, &[]).await;
        let ended = async {
            failure.map_or(Ok(()), Err)?;
            if topics.is_empty() {
                forget_point(&mirrors, name).await?;
            }
            Ok(mirrors.confirm().await?)
        };
        ended.await.map_err(|error| interrupted(error, &names))?;
        // Also in a repetition, because the first attempt may have ended before its report.
        let standing = if is_repeated { PointStanding::Earlier } else { standing };
        let reported = if is_repeated { &all } else { &wanted };
        let mut may_be_missing =
            losses::of_last_report(found.as_ref(), reported, standing, self.service.now());
        may_be_missing.extend(unskipped.into_iter().chain(unfollowed));
        if let Some(link) = found.filter(|_| !is_repeated).and_then(|found| self.open(&found).ok())
        {
            let mut source = SourceCluster::new(&link);
            let look =
                Box::pin(losses::left_at_source(&mut source, &mirrors, &names, topics.is_empty()));
            may_be_missing
                .extend(timeout(LAST_LOOK_TIME_MAX, look).await.into_iter().flatten().flatten());
        }
        Ok(SwitchReport {
            switched: names,
            switched_earlier,
            aborted_transactions,
            may_be_missing,
            ..SwitchReport::default()
        })
    }
}

/// Hands over the stored point of a paused link with these topics. Also returns the things that do not follow.
async fn hand_over_stored(
    mirrors: &MirrorService,
    link: Option<&FoundLink>,
    topics: &[Arc<TopicInfo>],
) -> LinkResult<(PointStanding, Vec<String>)> {
    let Some(link) = link else { return Ok((PointStanding::Missing, Vec::new())) };
    let Some(stored) = StoredPoint::read(mirrors, &link.status.entry.definition.name).await? else {
        return Ok((PointStanding::Missing, Vec::new()));
    };
    let settings = &link.stored.settings;
    let mut lines = hand_over(mirrors, topics, &stored.point, &link.stored).await?;
    lines.extend(stored.incomplete.iter().map(|id| {
        format!("the position of {:.255}, which the link was just copying", printable(id))
    }));
    lines.extend((!settings.prefix.is_empty()).then(|| ONLY_IN_POINTS.to_owned()));
    let is_whole = stored.problems.is_empty()
        && stored.incomplete.is_empty()
        && !stored.point.has_hidden_owners
        && !stored.point.has_hidden_topics;
    let standing = match (stored.is_exact, is_whole) {
        (false, _) => PointStanding::Behind,
        (true, false) => PointStanding::Incomplete,
        (true, true) => PointStanding::Exact,
    };
    lines.extend(stored.problems);
    Ok((standing, lines))
}

/// Leaves the mirrors among some topics of a link, and returns the names of the others.
fn take_writable(topics: &mut Vec<Arc<TopicInfo>>) -> Vec<String> {
    topics
        .extract_if(.., |topic| !topic.settings.is_mirrored)
        .map(|topic| topic.name.to_string())
        .collect()
}

fn waiting(reason: String) -> SwitchReport {
    SwitchReport { waiting_for: Some(reason), ..SwitchReport::default() }
}

/// The error of a switch that has made these topics writable.
fn interrupted(error: LinkError, switched: &[String]) -> LinkError {
    let Some(first) = switched.first() else { return error };
    let message = format!(
        "{error}; this command has made {} writable, first {first}: repeat it, or see `ottla link status`",
        counted(switched.len(), "topic")
    );
    LinkError::new(error.kind, message)
}

/// Skips the leader epochs and the schema ids that the source may have assigned unseen. `seen` is its last known epoch.
/// Returns a line if the schema ids cannot be skipped, which prevents no switch.
async fn skip_identifiers(
    mirrors: &MirrorService,
    seen: LeaderEpoch,
) -> LinkResult<Option<String>> {
    let epoch = seen.max(mirrors.leader_epoch()).0.saturating_add(EPOCHS_SKIPPED);
    mirrors.change(MirrorChange::FollowEpoch(LeaderEpoch(epoch))).await?;
    let (service, caller) = mirrors.unrestricted();
    let registry = Registry::new(service.clone());
    let reason = match timeout(
        ID_SKIP_TIME_MAX,
        Box::pin(registry.call(caller).skip_ids_for_switch()),
    )
    .await
    {
        Ok(Ok(())) => return Ok(None),
        Ok(Err(error)) => error.message,
        Err(_) => "the change was not confirmed in time".to_owned(),
    };
    Ok(Some(format!(
        "a new schema may get an id that the source has assigned, because no ids were skipped: {reason}; raise the last id \
         of the registry before you register schemas"
    )))
}

/// The outcome of the commands of a switch.
struct SwitchedMirrors {
    /// The topics that are writable now.
    names: Vec<String>,
    /// The first error. The topics behind it were not tried.
    failure: Option<ServiceError>,
}

/// Makes topics writable.
async fn switch(
    mirrors: &MirrorService,
    link: &Arc<str>,
    topics: &[Arc<TopicInfo>],
    groups: &[CopiedGroup],
) -> SwitchedMirrors {
    let mut by_topic: BTreeMap<TopicId, Vec<CopiedGroup>> = BTreeMap::new();
    for CopiedGroup { group, offsets } in groups {
        let offsets: Vec<_> = offsets.iter().map(|(id, offset)| (*id, offset.clone())).collect();
        for same in offsets.chunk_by(|(a, _), (b, _)| a.topic == b.topic) {
            let part =
                CopiedGroup { group: group.clone(), offsets: same.iter().cloned().collect() };
            by_topic.entry(same[0].0.topic).or_default().push(part);
        }
    }
    let mut switched = SwitchedMirrors { names: Vec::new(), failure: None };
    for page in topics.chunks(8 * CALLS_AT_ONCE) {
        let mut changes = Vec::new();
        for topic in page {
            let mut earlier = by_topic.remove(&topic.id).unwrap_or_default();
            changes.push(async move {
                let groups = take_command(&mut earlier);
                store_offsets(mirrors, link, earlier).await?;
                mirrors
                    .change(MirrorChange::Switch {
                        link: Arc::clone(link),
                        topic: topic.id,
                        groups,
                    })
                    .await?;
                Ok::<_, ServiceError>(topic.name.to_string())
            });
        }
        for result in stream::iter(changes).buffered(CALLS_AT_ONCE).collect::<Vec<_>>().await {
            match result {
                Ok(name) => switched.names.push(name),
                Err(error) => _ = switched.failure.get_or_insert(error),
            }
        }
        if switched.failure.is_some() {
            break;
        }
    }
    switched
}

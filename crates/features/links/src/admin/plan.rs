//! The plan of a link: its treatment of each topic, and its warnings.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_control_api::MirrorConfigs;
use ottla_format::point::PointVersion;
use ottla_model::AppliedIndex;
use ottla_model::printable;
use ottla_service::MirrorService;
use regex::RegexSet;

use super::distance;
use super::reversal::{self, PlannedReversal, was_taken_back, was_taken_from};
use crate::configs::{ConfigTerms, follow_configs};
use crate::error::{LinkError, LinkResult};
use crate::inventory::comes_from;
use crate::inventory::{LinkInventory, TopicRelation, conflict, is_internal, source_identity};
use crate::limits::SAFE_SWITCHES_FROM;
use crate::limits::TOPICS_PER_REQUEST;
use crate::points::HIDDEN_TOPICS;
use crate::reports::{LinkPlan, PlannedAction, PlannedTopic};
use crate::settings::CheckedLink;
use crate::source::{EARLIEST, LATEST, SourceCluster, SourceConfigs, SourceGroup, SourceTopic};

/// The reason to skip a topic that is newer here.
const TAKEN_BACK: &str = "this cluster has taken it back since the source took it";

/// The things of an Ottla that no link copies.
pub(super) const ONLY_AT_OTTLA: &str = "cuts and other namespaces";

/// The things that follow only in the points of an Ottla.
pub(super) const ONLY_IN_POINTS: &str = "aliases, pipelines, and the positions of ordered appends and steps, \
    whose writers would store their records again";

/// A plan, with all that its reversals need.
pub struct MadePlan {
    pub plan: LinkPlan,
    pub reversals: Vec<PlannedReversal>,
}

pub async fn make(source: &mut SourceCluster, mirrors: &MirrorService) -> LinkResult<MadePlan> {
    let link = Arc::clone(&source.link);
    let inventory = LinkInventory::take(source, mirrors).await?;
    let own_cluster = mirrors.unrestricted().0.cluster_id().to_string();
    if inventory.metadata.cluster == own_cluster && link.settings.prefix.is_empty() {
        return Err(LinkError::invalid("the source is this cluster: check --source"));
    }
    let mut groups = source.list_groups().await?;
    let warnings = warnings(&link, &inventory, &groups);
    groups.retain(|group| link.groups.has(&group.id));
    let has_share_offsets = source.has_share_offsets().await?;
    let unread: Vec<SourceGroup> =
        groups.extract_if(.., |group| group.is_share && !has_share_offsets).collect();
    let bytes = source.topic_bytes().await.unwrap_or_default();
    let terms = ConfigTerms::of(mirrors, &link).await?;
    let plan = LinkPlan {
        source_cluster: inventory.metadata.cluster.clone(),
        topics: Vec::new(),
        groups: groups.len(),
        not_copied: not_copied(&link, &unread),
        warnings,
    };
    let mut made = MadePlan { plan, reversals: Vec::new() };
    let mut is_ottla = false;
    for page in inventory.topics.chunks(TOPICS_PER_REQUEST) {
        let names: Vec<Arc<str>> = page.iter().map(|(topic, _)| Arc::clone(&topic.name)).collect();
        let configs = source.configs(&names).await?;
        is_ottla |= configs.values().any(SourceConfigs::is_of_ottla);
        let led =
            page.iter().flat_map(|(topic, _)| topic.partitions()).filter(|one| one.leader() >= 0);
        let partitions: Vec<_> = led.collect();
        let starts = source.offsets(&partitions, EARLIEST).await?;
        let ends = source.offsets(&partitions, LATEST).await?;
        let mut records: BTreeMap<&str, u64> = BTreeMap::new();
        for ((partition, start), end) in partitions.iter().zip(starts).zip(ends) {
            let sum = records.entry(&partition.topic.name).or_default();
            *sum = sum.saturating_add(distance(start, end));
        }
        for (topic, relation) in page {
            let Some(configs) = configs.get(&*topic.name) else { continue };
            let mut planned =
                made.treatment(&link, &own_cluster, (topic, relation), configs, terms);
            planned.records = records.get(&*topic.name).copied().unwrap_or(0);
            planned.bytes = bytes.get(&*topic.name).copied();
            made.plan.topics.push(planned);
        }
    }
    Box::pin(reversal::describe(&mut made.reversals, source, mirrors, &mut made.plan)).await?;
    if is_ottla {
        made.plan.not_copied.push(ONLY_AT_OTTLA.to_owned());
        // Without any values, because no command has this index.
        let known = PointVersion { applied: AppliedIndex(u64::MAX), losses: 0 };
        let wants_points =
            link.settings.prefix.is_empty() && mirrors.has_level(SAFE_SWITCHES_FROM).await?;
        let found = if wants_points { Box::pin(source.point(known)).await? } else { None };
        made.plan.not_copied.extend(match found {
            None => Some(ONLY_IN_POINTS.to_owned()),
            Some(found) => found.point.has_hidden_topics.then(|| HIDDEN_TOPICS.to_owned()),
        });
    }
    Ok(made)
}

impl MadePlan {
    /// The entry of the next topic, without its size.
    fn treatment(
        &mut self,
        link: &CheckedLink,
        own_cluster: &str,
        (topic, relation): (&Arc<SourceTopic>, &TopicRelation),
        configs: &SourceConfigs,
        terms: ConfigTerms<'_>,
    ) -> PlannedTopic {
        let with = |action, reason: &str| (action, Some(reason.to_owned()));
        let (action, reason) = match relation {
            TopicRelation::Mirrored(_) => (PlannedAction::Continue, None),
            TopicRelation::Stopped(_) | TopicRelation::Recreated(_) => with(
                PlannedAction::Conflict,
                "its mirror has stopped: fail that over, or delete it",
            ),
            _ if link.would_loop(configs, own_cluster) => {
                with(PlannedAction::Skip, "it is a mirror, or comes from this cluster")
            }
            TopicRelation::Taken(local) | TopicRelation::Switched(local)
                if was_taken_from(configs, own_cluster, local) =>
            {
                let identity = source_identity(&self.plan.source_cluster, topic.id);
                match MirrorConfigs::switched_at(&configs.values) {
                    _ if was_taken_back(&local.configs, &configs.values, &identity) => {
                        with(PlannedAction::Skip, TAKEN_BACK)
                    }
                    Some(common_ends) => {
                        self.reversals.push(PlannedReversal {
                            place: self.plan.topics.len(),
                            local: Arc::clone(local),
                            source: Arc::clone(topic),
                            common_ends,
                            generation: terms.generation(configs),
                            trimmed: Default::default(),
                        });
                        (PlannedAction::Reverse, None)
                    }
                    None => with(
                        PlannedAction::Conflict,
                        "it has too many partitions for a reversal: delete it here",
                    ),
                }
            }
            TopicRelation::Switched(local)
                if !comes_from(local, &self.plan.source_cluster, topic) =>
            {
                (PlannedAction::Conflict, conflict(topic, &TopicRelation::Taken(Arc::clone(local))))
            }
            TopicRelation::Switched(_) => with(PlannedAction::Skip, "it is writable here"),
            TopicRelation::New(_) => (PlannedAction::Create, None),
            TopicRelation::Taken(_) | TopicRelation::Unnamed(_) => {
                (PlannedAction::Conflict, conflict(topic, relation))
            }
        };
        if configs.is_denied {
            let name = &topic.name;
            let warning =
                format!("topic {name}: without DESCRIBE_CONFIGS, its mirror keeps all records");
            self.plan.warnings.push(warning);
        }
        PlannedTopic {
            name: format!("{}{}", link.settings.prefix, topic.name),
            action,
            reason,
            partitions: topic.leaders.len() as i32,
            records: 0,
            bytes: None,
            unsupported_configs: follow_configs(configs, &BTreeMap::new(), |_| String::new())
                .unsupported,
            surplus: Vec::new(),
            saved_in: None,
        }
    }

    /// Fails unless a reversal has something to do, or has done it before.
    pub fn check_reversible(&self) -> LinkResult<()> {
        let topics = &self.plan.topics;
        if topics
            .iter()
            .any(|topic| matches!(topic.action, PlannedAction::Reverse | PlannedAction::Continue))
        {
            return Ok(());
        }
        Err(LinkError::invalid(match topics.iter().find(|topic| topic.reason.as_deref() == Some(TAKEN_BACK)) {
            Some(topic) => format!(
                "topic {}: {TAKEN_BACK}, so the source has the older records; nothing was changed. To mirror this cluster \
                 again, run `ottla link reverse` at the other one",
                topic.name
            ),
            None => "the source has no topic that it took from this cluster: promote or fail over its link first".to_owned(),
        }))
    }
}

/// `groups` has all groups of the source.
fn warnings(link: &CheckedLink, inventory: &LinkInventory, groups: &[SourceGroup]) -> Vec<String> {
    let settings = &link.settings;
    let topics = inventory.metadata.topics.values().filter(|topic| !is_internal(topic));
    let topics: Vec<&str> = topics.map(|topic| &*topic.name).collect();
    let selected: Vec<&str> = inventory.topics.iter().map(|(topic, _)| &*topic.name).collect();
    let groups: Vec<&str> = groups.iter().map(|group| group.id.as_str()).collect();
    let hint = "; it must match a whole name, and each pattern needs a flag of its own";
    let mut warnings = Vec::new();
    for pattern in unmatched(&settings.topics, &link.topics.included, &selected) {
        warnings.push(format!("no topic matches the regular expression {pattern}"));
    }
    if selected.is_empty() && warnings.is_empty() {
        warnings.push("the source shows no topic to the link".to_owned());
    }
    for pattern in unmatched(&settings.exclude_topics, &link.topics.excluded, &topics) {
        warnings.push(format!("the regular expression {pattern} excludes no topic{hint}"));
    }
    for pattern in unmatched(&settings.groups, &link.groups.included, &groups) {
        warnings.push(format!("no group matches the regular expression {pattern}"));
    }
    for pattern in unmatched(&settings.exclude_groups, &link.groups.excluded, &groups) {
        warnings.push(format!("the regular expression {pattern} excludes no group{hint}"));
    }
    warnings
}

/// The patterns of a set that match none of some names.
fn unmatched(patterns: &[String], set: &RegexSet, names: &[&str]) -> Vec<String> {
    let mut is_used = vec![false; patterns.len()];
    names.iter().flat_map(|name| set.matches(name)).for_each(|at| is_used[at] = true);
    patterns
        .iter()
        .zip(is_used)
        .filter(|(_, is_used)| !is_used)
        .map(|(pattern, _)| printable(pattern))
        .collect()
}

/// The things that stay at the source, with the share groups whose offsets it does not tell.
fn not_copied(link: &CheckedLink, share_groups: &[SourceGroup]) -> Vec<String> {
    let settings = &link.settings;
    let lines = [
        (true, "passwords and delegation tokens: create the users here"),
        (true, "transactional ids: restart transactional producers at the switch"),
        (true, "the configs of brokers and of groups"),
        (!settings.copies_groups(), "the offsets of groups, under a prefix without --group"),
        (!settings.acls, "ACLs, without --acls"),
        (!settings.quotas, "quotas, without --quotas"),
        (settings.schema_registry.is_none(), "schemas, without --schema-registry"),
    ];
    let lines = lines.into_iter().filter(|(applies, _)| *applies).map(|(_, line)| line.to_owned());
    let share = share_groups
        .iter()
        .map(|group| format!("the progress of share group {:.255}", printable(&group.id)));
    lines.chain(share).collect()
}

//! The plan of a link, and the reversals in it.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_control_api::MirrorConfigs;
use ottla_control_api::view::TopicInfo;
use ottla_env::compiled_once;
use ottla_format::command::{MirrorChange, TopicReversal};
use ottla_model::{Offset, TopicName, printable};
use ottla_service::MirrorService;
use uuid::Uuid;

use super::distance;
use crate::configs::follow_configs;
use crate::error::{LinkError, LinkResult};
use crate::inventory::{LinkInventory, TopicRelation, conflict, source_identity};
use crate::limits::TOPICS_PER_REQUEST;
use crate::reports::{LinkPlan, PlannedAction, PlannedTopic, SurplusRange};
use crate::settings::CheckedLink;
use crate::source::{EARLIEST, LATEST, SourceCluster, SourceConfigs, SourceGroup, SourceTopic};

/// The bytes of a topic's name that the name of its saved records keeps.
const SAVED_STEM_BYTES_MAX: usize = 220;

/// The things of an Ottla that Kafka's protocol does not show.
pub(super) const ONLY_AT_OTTLA: &str = "aliases, cuts, pipelines, other namespaces, and the positions of \
    ordered appends and steps, whose writers would store their records again";

/// A plan, with all that its reversals need.
pub struct MadePlan {
    pub plan: LinkPlan,
    reversals: Vec<PlannedReversal>,
}

struct PlannedReversal {
    /// The place of its topic in the plan.
    place: usize,
    local: Arc<TopicInfo>,
    source_id: Uuid,
    common_ends: Vec<Offset>,
}

pub async fn make(source: &mut SourceCluster, mirrors: &MirrorService) -> LinkResult<MadePlan> {
    let link = Arc::clone(&source.link);
    let inventory = LinkInventory::take(source, mirrors).await?;
    let own_cluster = mirrors.unrestricted().0.cluster_id().to_string();
    if inventory.metadata.cluster == own_cluster && link.settings.prefix.is_empty() {
        return Err(LinkError::invalid("the source is this cluster: check --source"));
    }
    let groups: Vec<SourceGroup> =
        source.list_groups().await?.into_iter().map(|(group, _)| group).collect();
    let bytes = source.topic_bytes().await.unwrap_or_default();
    let plan = LinkPlan {
        source_cluster: inventory.metadata.cluster.clone(),
        topics: Vec::new(),
        groups: groups.iter().filter(|group| !group.is_share).count(),
        not_copied: not_copied(&link, &groups),
        warnings: warnings(&link, &inventory),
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
            let mut planned = made.treatment(&link, &own_cluster, (topic, relation), configs);
            planned.records = records.get(&*topic.name).copied().unwrap_or(0);
            planned.bytes = bytes.get(&*topic.name).copied();
            made.plan.topics.push(planned);
        }
    }
    for reversal in &made.reversals {
        made.plan.topics[reversal.place].surplus =
            surplus(mirrors, &reversal.local, &reversal.common_ends).await?;
    }
    made.plan.not_copied.extend(is_ottla.then(|| ONLY_AT_OTTLA.to_owned()));
    if made.plan.topics.iter().any(|topic| !topic.surplus.is_empty()) {
        made.plan.warnings.push(
            "a reversal that moves records gives their topic a new id: its table, its cuts, and the pipelines and \
             step inputs that read it then fail, and its share groups start anew"
                .to_owned(),
        );
    }
    Ok(made)
}

impl MadePlan {
    /// The entry of the next topic, without its size.
    fn treatment(
        &mut self,
        link: &CheckedLink,
        own_cluster: &str,
        (topic, relation): (&SourceTopic, &TopicRelation),
        configs: &SourceConfigs,
    ) -> PlannedTopic {
        let with = |action, reason: &str| (action, Some(reason.to_owned()));
        let (action, reason) = match relation {
            TopicRelation::Mirrored(_) => (PlannedAction::Continue, None),
            TopicRelation::Stopped | TopicRelation::Recreated(_) => with(
                PlannedAction::Conflict,
                "its mirror has stopped: fail that over, or delete it",
            ),
            _ if link.would_loop(configs, own_cluster) => {
                with(PlannedAction::Skip, "it is a mirror, or comes from this cluster")
            }
            TopicRelation::Taken(local) | TopicRelation::Switched(local)
                if was_taken_from(configs, own_cluster, local) =>
            {
                match MirrorConfigs::switched_at(&configs.values) {
                    Some(common_ends) => {
                        let place = self.plan.topics.len();
                        let local = Arc::clone(local);
                        self.reversals.push(PlannedReversal {
                            place,
                            local,
                            source_id: topic.id,
                            common_ends,
                        });
                        (PlannedAction::Reverse, None)
                    }
                    None => with(
                        PlannedAction::Conflict,
                        "it has too many partitions for a reversal: delete it here",
                    ),
                }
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

    /// Carries out the reversals, and notes the records that they have saved. Returns whether there was one.
    #[compiled_once]
    pub async fn reverse(&mut self, mirrors: &MirrorService, link: &Arc<str>) -> LinkResult<bool> {
        let seconds = mirrors.unrestricted().0.now().0 / 1_000;
        let mut saved = Vec::new();
        for PlannedReversal { place, local, source_id, common_ends } in &self.reversals {
            let name =
                format!("{:.SAVED_STEM_BYTES_MAX$}-unmirrored-{seconds}", local.name.as_str());
            let reversal = TopicReversal {
                topic: local.id,
                source: source_identity(&self.plan.source_cluster, *source_id).into(),
                common_ends: common_ends.clone(),
                new_id: mirrors.new_topic_id(),
                saved_id: mirrors.new_topic_id(),
                saved_name: TopicName::new(&name).expect("it has only legal characters"),
            };
            saved.push((*place, reversal.saved_id));
            let change =
                MirrorChange::Reverse { link: Arc::clone(link), reversal: Arc::new(reversal) };
            mirrors.change(change).await.map_err(|error| {
                let error = LinkError::from(error);
                LinkError::new(error.kind, format!("cannot reverse topic {}: {error}", local.name))
            })?;
        }
        mirrors.confirm().await?;
        // Producers may have added records since the plan.
        let topics: BTreeMap<_, _> =
            mirrors.topics().await?.into_iter().map(|one| (one.id, one)).collect();
        for (place, id) in saved {
            let Some(topic) = topics.get(&id) else { continue };
            self.plan.topics[place].surplus = surplus(mirrors, topic, &[]).await?;
            self.plan.topics[place].saved_in = Some(topic.name.to_string());
        }
        Ok(!self.reversals.is_empty())
    }
}

/// Whether the source's topic was the mirror of this one, and is writable now.
fn was_taken_from(configs: &SourceConfigs, own_cluster: &str, local: &TopicInfo) -> bool {
    let identity = source_identity(own_cluster, Uuid::from_u128(local.id.0));
    !local.settings.is_mirrored
        && !configs.values.contains_key(MirrorConfigs::LINK)
        && configs.values.get(MirrorConfigs::SOURCE) == Some(&identity)
}

/// The offsets of a topic behind the common ends.
async fn surplus(
    mirrors: &MirrorService,
    topic: &Arc<TopicInfo>,
    common_ends: &[Offset],
) -> LinkResult<Vec<SurplusRange>> {
    let positions = mirrors.positions(std::slice::from_ref(topic)).await?;
    let ranges = positions.into_values().map(|position| {
        let partition = position.partition.index.0;
        let common = common_ends.get(partition as usize).copied().unwrap_or_default();
        SurplusRange {
            partition,
            start: common.max(position.bounds.log_start).0,
            end: position.bounds.high_watermark.0,
        }
    });
    Ok(ranges.filter(|range| range.start < range.end).collect())
}

fn warnings(link: &CheckedLink, inventory: &LinkInventory) -> Vec<String> {
    let mut is_used = vec![false; link.settings.topics.len()];
    for (topic, _) in &inventory.topics {
        link.topics.included.matches(&topic.name).into_iter().for_each(|at| is_used[at] = true);
    }
    let unused = link.settings.topics.iter().zip(is_used).filter(|(_, is_used)| !is_used);
    let mut warnings: Vec<String> = unused
        .map(|(pattern, _)| {
            format!("no topic matches the regular expression {}", printable(pattern))
        })
        .collect();
    if inventory.topics.is_empty() && warnings.is_empty() {
        warnings.push("the source shows no topic to the link".to_owned());
    }
    warnings
}

/// The things that stay at the source.
pub fn not_copied(link: &CheckedLink, groups: &[SourceGroup]) -> Vec<String> {
    let settings = &link.settings;
    let lines = [
        (true, "passwords and delegation tokens: create the users here"),
        (true, "transactional ids and the state of producers: restart producers at the switch"),
        (true, "the configs of brokers and of groups"),
        (!settings.copies_groups(), "the offsets of groups, under a prefix without --group"),
        (!settings.acls, "ACLs, without --acls"),
        (!settings.quotas, "quotas, without --quotas"),
        (settings.schema_registry.is_none(), "schemas, without --schema-registry"),
    ];
    let lines = lines.into_iter().filter(|(applies, _)| *applies).map(|(_, line)| line.to_owned());
    let share = groups.iter().filter(|group| group.is_share);
    let share =
        share.map(|group| format!("the progress of share group {:.255}", printable(&group.id)));
    lines.chain(share).collect()
}

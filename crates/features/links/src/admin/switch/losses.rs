//! The report of a switch: everything that may be missing here, or undone.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_control_api::MirrorConfigs;
use ottla_control_api::topic_configs::SCHEMA_VALIDATION;
use ottla_control_api::view::TopicInfo;
use ottla_model::{Offset, TimestampMs, counted, printable};
use ottla_service::MirrorService;

use crate::admin::FoundLink;
use crate::admin::plan::{ONLY_AT_OTTLA, ONLY_IN_POINTS};
use crate::admin::status::MeasuredLag;
use crate::checkpoint::{LinkCheckpoint, NameSample};
use crate::error::LinkResult;
use crate::inventory::{LinkInventory, TopicRelation, pending_check};
use crate::limits::PROBLEMS_MAX;
use crate::settings::LinkSettings;
use crate::source::{LATEST, SourceCluster, SourcePartition};

/// The relation between the records of a failover and the positions that it has handed over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PointStanding {
    /// The link has no point, or only some of its topics are switched.
    Missing,
    /// An earlier command has switched the topics.
    Earlier,
    /// The mirrors have transactions behind the point.
    Behind,
    /// The mirrors end at the point, which lacks a group, a topic or a position.
    Incomplete,
    Exact,
}

impl PointStanding {
    fn lines(self) -> Vec<String> {
        let partial = "parts of the last transactions, because partitions are copied independently"
            .to_owned();
        match self {
            Self::Missing => vec![partial, format!("if the source is Ottla: {ONLY_IN_POINTS}")],
            Self::Earlier => vec![
                "parts of the last transactions, and the last positions of ordered appends, steps and pipelines, unless the \
                 earlier switch has reported otherwise"
                    .to_owned(),
            ],
            Self::Behind => vec![
                partial,
                "the last positions of ordered appends, steps and pipelines, because the link was catching up: their \
                 writers may store records twice"
                    .to_owned(),
            ],
            Self::Incomplete => vec![
                "the last transactions, and the parts of earlier ones in the topics, groups and positions that the link \
                 could not copy"
                    .to_owned(),
            ],
            Self::Exact => vec![
                "the last transactions, each as a whole and with its offsets and positions: the copy ends at a consistent point"
                    .to_owned(),
            ],
        }
    }
}

/// The things that a failover may have left at the source, as far as this cluster knows. The link may be deleted.
pub fn of_last_report(
    link: Option<&FoundLink>,
    topics: &[Arc<TopicInfo>],
    standing: PointStanding,
    now: TimestampMs,
) -> Vec<String> {
    let checkpoint = link.map(|link| LinkCheckpoint::decode(&link.status.entry.checkpoint.bytes));
    let LinkCheckpoint { health, progress, groups_ahead } = checkpoint.unwrap_or_default();
    let mut lines = vec![match health.contact.0 {
        0 => "all records that are not here: no report of the link tells their number".to_owned(),
        contact => format!(
            "{} records that the link had not copied at its last report of the source, {} s ago, and any that \
             were written since and not copied",
            health.lag_records,
            now.0.saturating_sub(contact).max(0) / 1_000
        ),
    }];
    let error = progress.and_then(|progress| progress.error.filter(|_| progress.end.is_none()));
    lines.extend(error.map(|error| {
        format!(
            "an unknown number of further records, because the link's last report says: {error}"
        )
    }));
    lines.extend(groups_ahead.text().map(|groups| beyond_the_copy(&groups)));
    lines.extend(standing.lines());
    lines.extend(last_changes(link.map(|link| &link.stored.settings)));
    lines.extend(topics.iter().filter_map(|topic| {
        let reason = topic.configs.get(MirrorConfigs::STOPPED)?;
        Some(format!("topic {}: all records since it stopped: {reason}", topic.name))
    }));
    lines.extend(topics.iter().filter_map(|topic| pending_check(topic)));
    lines.extend(link.and_then(|link| own_validation(&link.stored.settings, topics)));
    lines.extend(health.problems);
    lines
}

/// The line about mirrors that check schemas although their link copies none. Version 0.4.0 has copied that config.
pub fn own_validation(settings: &LinkSettings, topics: &[Arc<TopicInfo>]) -> Option<String> {
    let checked = topics.iter().filter(|topic| {
        settings.schema_registry.is_none()
            && topic.configs.get(SCHEMA_VALIDATION).is_some_and(|value| value != "none")
    });
    let names = NameSample::of(checked.map(|topic| topic.name.to_string())).text()?;
    Some(format!(
        "the schemas that {SCHEMA_VALIDATION} needs in these topics, which refuse records without them: {names}"
    ))
}

fn beyond_the_copy(groups: &str) -> String {
    format!(
        "groups that had read beyond the copy: {groups}. New records get those offsets again, so restart their consumers"
    )
}

/// The kinds of change that no report of the link counts.
fn last_changes(settings: Option<&LinkSettings>) -> Vec<String> {
    let mut lines = vec![
        "the last commits and offset resets of consumer groups. A group repeats work from an earlier offset: repeat a recent \
         reset",
        "the last acknowledgements of share groups, which deliver those records again",
        "the records of any consumer that keeps a position beyond the copy, in its memory or in a checkpoint. It would skip \
         the new records at those offsets: restart it, from an offset that the copy has",
        "topics and partitions that the source has created last, and the last changes of configs",
    ];
    lines.push(match settings.is_none_or(|settings| settings.schema_registry.is_some()) {
        true => "the last schemas, and changes of their subjects. Their ids are skipped, and name no other schema here",
        false => "all schemas, without --schema-registry",
    });
    lines.push(match settings.is_none_or(|settings| settings.acls) {
        true => "the last changes of ACLs: a right that was just revoked may still be granted here",
        false => "all ACLs, without --acls",
    });
    lines.push(match settings.is_none_or(|settings| settings.quotas) {
        true => "the last changes of quotas",
        false => "all quotas, without --quotas",
    });
    let lines = lines.into_iter().map(str::to_owned);
    lines.chain([format!("if the source is Ottla: {ONLY_AT_OTTLA}")]).collect()
}

/// The things that a source which still answers has beyond these switched topics. With `is_whole`, also its other topics.
pub async fn left_at_source(
    source: &mut SourceCluster,
    mirrors: &MirrorService,
    switched: &[String],
    is_whole: bool,
) -> LinkResult<Vec<String>> {
    let switched: BTreeSet<&str> = switched.iter().map(String::as_str).collect();
    let mut inventory = LinkInventory::take(source, mirrors).await?;
    let mut copied: BTreeMap<Arc<str>, Vec<Offset>> = BTreeMap::new();
    let mut partitions: Vec<SourcePartition> = Vec::new();
    for (topic, relation) in &inventory.topics {
        if let TopicRelation::Switched(local) = relation
            && switched.contains(local.name.as_str())
            && let Some(ends) = MirrorConfigs::switched_at(&local.configs)
        {
            copied.insert(Arc::clone(&topic.name), ends);
            partitions.extend(topic.partitions().filter(|partition| partition.leader() >= 0));
        }
    }
    let end_of = |topic: &str, index: i32| {
        Some(copied.get(topic)?.get(index as usize).copied().unwrap_or_default())
    };
    inventory.topics.retain(|(_, relation)| is_whole && matches!(relation, TopicRelation::New(_)));
    let new = MeasuredLag::take(source, mirrors, &inventory).await?.topics.into_keys();
    let mut lines: Vec<String> =
        new.map(|name| format!("topic {name}: the source has it, and it has no mirror")).collect();
    let ends = source.offsets(&partitions, LATEST).await?;
    for (partition, end) in partitions.iter().zip(ends) {
        if let Some(own) = end_of(&partition.topic.name, partition.index).filter(|own| *own < end) {
            lines.push(format!(
                "{partition}: the source has offsets {own} to {}, which are not here",
                end.plus(-1)
            ));
        }
    }
    let further = lines.len().saturating_sub(PROBLEMS_MAX);
    lines.truncate(PROBLEMS_MAX);
    lines.extend(
        (further > 0).then(|| format!("the like in {}", counted(further, "further partition"))),
    );
    let groups = source.groups().await?;
    let ahead = groups.iter().filter(|group| {
        group.offsets.iter().any(|(topic, offsets)| {
            offsets
                .iter()
                .any(|(index, (offset, _))| end_of(topic, *index).is_some_and(|end| end < *offset))
        })
    });
    let ahead = NameSample::of(ahead.map(|group| printable(&group.id)));
    lines.extend(ahead.text().map(|groups| beyond_the_copy(&groups)));
    Ok(lines)
}

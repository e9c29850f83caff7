//! The holds that keep a purge from expired records and replaced values.

use std::collections::{BTreeMap, BTreeSet};

use ottla_control_api::{CallError, DocumentRead, TypedCalls as _, queries};
use ottla_env::Clock;
use ottla_format::hold::RecordHold;
use ottla_format::owned::{OwnerKeys, PipelineNames};
use ottla_model::{NamespaceName, TimestampMs, TopicId, TopicName, counted, printable};
use ottla_node::utc;

use super::topics::TopicSurvey;
use crate::access::ClusterAccess;

/// The topics of one holder.
struct HeldTopics<'a> {
    first: &'a TopicName,
    others: usize,
    /// `None` for the hold of a transactional id, which moves.
    until: Option<TimestampMs>,
}

/// The holds on the topics of a purge.
pub(super) struct RemainingHolds {
    pub topics: BTreeSet<TopicId>,
    /// A line for each holder, such as a cut or an endpoint of steps.
    pub lines: Vec<String>,
    /// The stored names of the pipelines that read these topics.
    pub pipelines: Vec<String>,
}

/// A stored hold that has not ended.
struct ListedHold {
    topic: TopicId,
    holder: String,
    records: RecordHold,
}

impl ListedHold {
    /// The stored name of the holder, if that is a pipeline.
    fn pipeline(&self) -> Option<String> {
        let (namespace, id) = NamespaceName::split(OwnerKeys::of_holder(&self.holder)?.0);
        Some(format!("{}{}", namespace.prefix(), PipelineNames::of_transactional_id(id)?.0))
    }
}

pub(super) async fn remaining_holds(
    access: &ClusterAccess,
    topics: &[(TopicId, TopicName)],
    wanted: &TopicSurvey,
) -> Result<RemainingHolds, CallError> {
    let names: BTreeMap<TopicId, &TopicName> =
        topics.iter().map(|(id, name)| (*id, name)).collect();
    let mut holds = list_holds(access).await?;
    // A purge of deleted topics cannot tell who has read them.
    let readers = holds.iter().filter(|hold| names.is_empty() || names.contains_key(&hold.topic));
    let pipelines: BTreeSet<String> = readers.filter_map(ListedHold::pipeline).collect();
    holds.retain(|hold| wanted.is_delayed_by(hold.topic, &hold.records));
    // The hold of another namespace ends with its last alias of the topic.
    let foreign_namespace = |hold: &ListedHold| {
        let namespace = NamespaceName::of_stored(OwnerKeys::of_holder(&hold.holder)?.0);
        (namespace != NamespaceName::of_stored(names[&hold.topic].as_str())).then_some(namespace)
    };
    if holds.iter().any(|hold| foreign_namespace(hold).is_some()) {
        let tables = Box::pin(access.security_tables()).await?;
        holds.retain(|hold| {
            foreign_namespace(hold).is_none_or(|namespace| {
                tables.aliases_in(&namespace).any(|alias| alias.topic == hold.topic)
            })
        });
    }
    let mut holders: BTreeMap<&str, HeldTopics<'_>> = BTreeMap::new();
    for hold in &holds {
        let known = holders.entry(&hold.holder).and_modify(|held| held.others += 1);
        known.or_insert(HeldTopics {
            first: names[&hold.topic],
            others: 0,
            until: hold.records.until,
        });
    }
    Ok(RemainingHolds {
        topics: holds.iter().map(|hold| hold.topic).collect(),
        lines: holders.iter().map(|(holder, held)| line(holder, held)).collect(),
        pipelines: pipelines.into_iter().collect(),
    })
}

async fn list_holds(access: &ClusterAccess) -> Result<Vec<ListedHold>, CallError> {
    let mut holds = Vec::new();
    let mut read = DocumentRead { range: RecordHold::all(), after: None };
    loop {
        let page = match access.control.ask(queries::documents(vec![read.clone()])).await {
            // The leader's version has no documents.
            Err(CallError::Internal(_)) => break,
            page => page?,
        };
        for entry in page.found.into_iter().flatten() {
            if let Some((topic, holder)) = RecordHold::parse_key(&entry.key)
                && let records = RecordHold::decode(&entry.value)
                && records.until.map_or(
                    OwnerKeys::of_holder(holder).is_some()
                        || holder.starts_with(RecordHold::OF_LINK),
                    |until| until > Clock::system().now(),
                )
            {
                holds.push(ListedHold { topic, holder: holder.to_owned(), records });
            }
            read.after = Some(entry.key);
        }
        if !page.is_cut {
            break;
        }
    }
    Ok(holds)
}

fn line(holder: &str, held: &HeldTopics<'_>) -> String {
    let others = match held.others {
        0 => String::new(),
        count => format!(" and {}", counted(count, "other topic")),
    };
    let end = held.until.map(|until| format!(" until {}", utc(until))).unwrap_or_default();
    let mut shown = holder.to_owned();
    let remedy = match OwnerKeys::of_holder(holder).map(|owner| NamespaceName::split(owner.0)) {
        None if holder.starts_with(RecordHold::OF_LINK) => {
            "advance or delete the step inputs and pipelines at its source".to_owned()
        }
        None => "end the hold with `ottla cut delete`".to_owned(),
        Some((namespace, id)) => {
            let pipeline = PipelineNames::of_transactional_id(id).map(|names| names.0);
            shown = pipeline.map_or_else(
                || format!("transactional id {id}"),
                |name| format!("pipeline {name}"),
            );
            let mut flag = String::new();
            if !namespace.is_default() {
                shown = format!("{shown} of namespace {namespace}");
                flag = format!(" --namespace {namespace}");
            }
            match pipeline.map(printable) {
                Some(name) => format!("let it read them (`ottla pipeline describe {name}{flag}`)"),
                None => format!("expire its steps or run `ottla source delete NAME{flag}`"),
            }
        }
    };
    format!(
        "{} holds topic {}{others}{end}, so expired records and replaced values may remain; {remedy}, \
         and repeat the purge",
        printable(&shown),
        held.first,
    )
}

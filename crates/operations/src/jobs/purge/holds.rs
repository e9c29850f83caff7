//! The holds that keep a purge from expired records and replaced values.

use std::collections::BTreeMap;

use ottla_control_api::{CallError, DocumentRead, TypedCalls as _, queries};
use ottla_env::Clock;
use ottla_format::hold::RecordHold;
use ottla_format::owned::OwnerKeys;
use ottla_model::{TimestampMs, TopicId, TopicName, counted, printable};
use ottla_node::utc;

use crate::access::ClusterAccess;

/// The topics of one holder.
struct HeldTopics<'a> {
    first: &'a TopicName,
    others: usize,
    /// `None` for the hold of a transactional id, which moves.
    until: Option<TimestampMs>,
}

/// A line for each holder, such as a cut or an endpoint of steps, that keeps records of these topics.
pub(super) async fn remaining_holds(
    access: &ClusterAccess,
    topics: &[(TopicId, TopicName)],
) -> Result<Vec<String>, CallError> {
    let names: BTreeMap<TopicId, &TopicName> =
        topics.iter().map(|(id, name)| (*id, name)).collect();
    let mut holders: BTreeMap<String, HeldTopics<'_>> = BTreeMap::new();
    let mut read = DocumentRead { range: RecordHold::all(), after: None };
    loop {
        let page = match access.control.ask(queries::documents(vec![read.clone()])).await {
            // The leader's version has no documents.
            Err(CallError::Internal(_)) => break,
            page => page?,
        };
        for entry in page.found.into_iter().flatten() {
            if let Some((topic, holder)) = RecordHold::parse_key(&entry.key)
                && let Some(first) = names.get(&topic)
                && let until = RecordHold::decode(&entry.value).until
                && until.map_or(OwnerKeys::of_holder(holder).is_some(), |until| {
                    until > Clock::system().now()
                })
            {
                let known = holders.entry(holder.to_owned()).and_modify(|held| held.others += 1);
                known.or_insert(HeldTopics { first, others: 0, until });
            }
            read.after = Some(entry.key);
        }
        if !page.is_cut {
            break;
        }
    }
    Ok(holders.into_iter().map(|(holder, held)| line(&holder, &held)).collect())
}

fn line(holder: &str, held: &HeldTopics<'_>) -> String {
    let others = match held.others {
        0 => String::new(),
        count => format!(" and {}", counted(count, "other topic")),
    };
    let end = held.until.map(|until| format!(" until {}", utc(until))).unwrap_or_default();
    let remedy = match held.until {
        Some(_) => "end the hold with `ottla cut delete`",
        None => "expire its steps or run `ottla source delete`",
    };
    format!(
        "{} holds topic {}{others}{end}, so expired records and replaced values may remain; {remedy}, \
         and repeat the purge",
        printable(holder),
        held.first,
    )
}

//! `ottla topic describe --storage`: the holders that keep a topic's records from retention and key compaction.

use ottla_control_api::{CallError, DocumentRead, TypedCalls as _, queries};
use ottla_env::Clock;
use ottla_format::hold::RecordHold;
use ottla_format::owned::OwnerKeys;
use ottla_model::{NamespaceName, TopicId};
use ottla_node::utc;
use serde::Serialize;

use crate::access::ControlAccess;
use crate::error::OperationError;

/// A pipeline, an endpoint of steps, a cut or a table that holds records of a topic.
#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct TopicHolder {
    /// Its kind and its name. A pipeline has the transactional id `pipeline.NAME.engine`.
    pub holder: String,
    /// Its namespace, which may have the topic under an alias.
    pub namespace: String,
    /// The first held offset of each partition. All records of further partitions are held.
    pub offsets: Vec<i64>,
    /// The end of the hold. `None`: the topic's `ottla.retention.hold.max.ms` bounds it.
    pub until: Option<String>,
}

/// The holders of a topic in all namespaces, without those whose holds have ended.
pub(super) async fn topic_holders(
    access: &ControlAccess,
    topic: TopicId,
    own: &NamespaceName,
) -> Result<Vec<TopicHolder>, OperationError> {
    let mut holders = Vec::new();
    let mut tables = None;
    let mut read = DocumentRead { range: RecordHold::all_of(topic), after: None };
    loop {
        let page = match access.control.ask(queries::documents(vec![read.clone()])).await {
            // The leader's version has no documents.
            Err(CallError::Internal(_)) => return Ok(holders),
            page => page?,
        };
        for entry in page.found.into_iter().flatten() {
            read.after = Some(entry.key.clone());
            let Some((_, holder)) = RecordHold::parse_key(&entry.key) else { continue };
            let owner = OwnerKeys::of_holder(holder).map(|owner| NamespaceName::split(owner.0));
            let namespace = owner.as_ref().map_or(own, |(namespace, _)| namespace);
            if namespace != own && tables.is_none() {
                tables = Some(Box::pin(access.security_tables()).await?);
            }
            let mut aliases = tables.iter().flat_map(|tables| tables.aliases_in(namespace));
            let applies = namespace == own || aliases.any(|alias| alias.topic == topic);
            let hold = RecordHold::decode(&entry.value);
            if applies && hold.until.is_none_or(|until| until > Clock::system().now()) {
                let id = owner.as_ref().map(|(_, id)| format!("transactional id {id}"));
                holders.push(TopicHolder {
                    holder: id.unwrap_or_else(|| holder.to_owned()),
                    namespace: namespace.to_string(),
                    offsets: hold.offsets.iter().map(|offset| offset.0).collect(),
                    until: hold.until.map(utc),
                });
            }
        }
        if !page.is_cut {
            return Ok(holders);
        }
    }
}

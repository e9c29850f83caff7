//! The events of the schema registry, from the documents that `docs/formats/registry.md` lists.
//!
//! An event has neither the text of a schema nor its metadata: the right to read those is another one.

use std::collections::BTreeSet;

use ottla_format::command::DocumentWrite;
use ottla_format::event::{ClusterEvent, EventData};
use ottla_format::registry_document::{
    SubjectDocument, SubjectDocumentKind, compatibility_in, is_deleted_in, mode_in, schema_id_in,
};
use ottla_model::NamespaceName;

use super::configs::{NamedValues, changed_values, config_changed};
use super::{EarlierTables, PendingEvents};
use crate::State;
use crate::tables::documents::DocumentTable;

/// The JSON of a document before and after a command. `None`: it does not exist.
#[derive(Clone, Copy)]
struct DocumentDifference<'a> {
    old: Option<&'a str>,
    new: Option<&'a str>,
}

impl State {
    pub(super) fn schema_events(
        &self,
        before: &EarlierTables,
        writes: &[DocumentWrite],
        events: &mut PendingEvents,
    ) {
        let mut seen = BTreeSet::new();
        for DocumentWrite { key, .. } in writes.iter().filter(|write| seen.insert(&write.key)) {
            let (namespace, local) = NamespaceName::split(key);
            let Some(SubjectDocument { context, name, kind }) = SubjectDocument::of_key(local)
            else {
                continue;
            };
            let json = DocumentDifference {
                old: text_of(&before.documents, key),
                new: text_of(&self.documents, key),
            };
            if json.old == json.new {
                continue;
            }
            let subject = match context {
                "" => name.to_owned(),
                _ => format!(":.{context}:{name}"),
            };
            let event = match kind {
                SubjectDocumentKind::Version(version) => version_event(&subject, version, json),
                SubjectDocumentKind::Config => {
                    setting_event(&subject, "compatibility", compatibility_in, json)
                }
                SubjectDocumentKind::Mode => setting_event(&subject, "mode", mode_in, json),
            };
            events.push(namespace, event);
        }
    }
}

fn text_of<'a>(documents: &'a DocumentTable, key: &str) -> Option<&'a str> {
    str::from_utf8(&documents.get(key)?.value).ok()
}

fn version_event(subject: &str, version: &str, json: DocumentDifference<'_>) -> ClusterEvent {
    let number = |digits: &str| digits.parse::<i64>().unwrap_or(-1);
    let data = EventData::default()
        .text("subject", subject)
        .number("version", number(version))
        .number("id", number(json.new.or(json.old).and_then(schema_id_in).unwrap_or_default()));
    match json.new.is_none_or(is_deleted_in) {
        true => {
            let data = data.flag("isPermanent", json.new.is_none());
            ClusterEvent::new("schema.deleted", "subjects", subject, data)
        }
        false => ClusterEvent::new("schema.registered", "subjects", subject, data),
    }
}

fn setting_event(
    subject: &str,
    setting: &str,
    value_in: fn(&str) -> Option<&str>,
    json: DocumentDifference<'_>,
) -> ClusterEvent {
    let values = |json: Option<&str>| -> NamedValues {
        let value = json.and_then(value_in);
        value.map(|value| (setting.to_owned(), value.to_owned())).into_iter().collect()
    };
    let namespace = NamespaceName::default_namespace();
    let changes = changed_values(&namespace, &values(json.old), &values(json.new));
    config_changed("subject", subject, &changes)
}

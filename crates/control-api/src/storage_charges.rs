//! The parts of a namespace's `stored.bytes` other than the records that its topics keep by their own retention.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_format::wire_value::{wire_enum, wire_struct};
use ottla_model::{NamespaceName, ResourceType, TopicName, human_bytes};

/// The charges of each namespace that has any, by its name.
pub type ChargesByNamespace = BTreeMap<Arc<str>, StorageCharges>;

/// The tables and holds that one namespace is charged for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StorageCharges {
    /// All files of its Iceberg tables.
    pub table_bytes: u64,
    /// The stored name of the table with the most bytes.
    pub largest_table: Option<TopicName>,
    /// The records that its holds keep in topics of other namespaces.
    pub held_elsewhere_bytes: u64,
    /// The records of its topics that other namespaces are charged for.
    pub held_by_others_bytes: u64,
    /// Its holds that keep the most bytes, the largest first. There are at most [`Self::HOLDS_MAX`].
    pub holds: Vec<ChargedHold>,
}

wire_struct!(StorageCharges {
    table_bytes,
    largest_table,
    held_elsewhere_bytes,
    held_by_others_bytes,
    holds
});

/// The records of one topic that only a hold keeps from retention or key compaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChargedHold {
    /// The holder.
    pub holder: RecordHolder,
    /// The stored name of the topic.
    pub topic: TopicName,
    /// The stored name of an alias in the holder's namespace, if the topic is in another namespace.
    pub alias: Option<TopicName>,
    /// The size of the records.
    pub bytes: u64,
}

wire_struct!(ChargedHold { holder, topic, alias, bytes });

/// The reader for which a topic keeps records. Names are the stored ones.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RecordHolder {
    /// The topic's Iceberg table.
    Table,
    /// A group in `ottla.retention.hold.groups`.
    Group(Arc<str>),
    /// A transactional id, such as that of a pipeline or of a step input.
    TransactionalId(Arc<str>),
    /// A cut.
    Cut(Arc<str>),
    /// A kind of holder that a later release has added.
    Unknown,
}

wire_enum!(RecordHolder, "holder of records", {
    1 Table,
    2 Group(name),
    3 TransactionalId(name),
    4 Cut(name),
    5 Unknown,
});

impl RecordHolder {
    /// The namespace that is charged for the hold; `None`: the namespace of the topic.
    pub fn namespace(&self) -> Option<NamespaceName> {
        match self {
            Self::TransactionalId(name) | Self::Cut(name) => Some(NamespaceName::of_stored(name)),
            Self::Table | Self::Group(_) | Self::Unknown => None,
        }
    }
}

/// Converts a stored name into the one that the reader of a message sees; `None` if the reader may not see it.
pub type ShownNames<'a> = &'a dyn Fn(ResourceType, &str) -> Option<String>;

impl StorageCharges {
    /// The holds that a namespace's charges name.
    pub const HOLDS_MAX: usize = 5;

    /// One sentence for the tables and one for each hold, the largest first.
    pub fn describe(&self, shown: ShownNames<'_>) -> Vec<String> {
        let holds = self.holds.iter().map(|hold| (hold.bytes, hold.describe(shown)));
        let mut parts: Vec<(u64, String)> = holds.collect();
        if self.table_bytes > 0 {
            let largest = self.largest_table.as_ref();
            let largest = largest.and_then(|name| shown(ResourceType::Topic, name.as_str()));
            let largest = largest.map(|name| format!(", most in table {name}")).unwrap_or_default();
            let text =
                format!("its Iceberg tables have {}{largest}", human_bytes(self.table_bytes));
            parts.push((self.table_bytes, text));
        }
        parts.sort_by_key(|(bytes, _)| std::cmp::Reverse(*bytes));
        parts.into_iter().map(|(_, text)| text).collect()
    }
}

impl ChargedHold {
    fn describe(&self, shown: ShownNames<'_>) -> String {
        let named = |noun: &str, kind, stored: &str| match shown(kind, stored) {
            Some(name) => format!("{noun} {name}"),
            None => format!("a {noun}"),
        };
        let holder = match &self.holder {
            RecordHolder::Table => "the Iceberg table".to_owned(),
            RecordHolder::Group(name) => named("group", ResourceType::Group, name),
            RecordHolder::TransactionalId(name) => {
                named("transactional id", ResourceType::TransactionalId, name)
            }
            RecordHolder::Cut(name) => named("cut", ResourceType::Topic, name),
            RecordHolder::Unknown => "a reader".to_owned(),
        };
        let topic = match &self.alias {
            Some(alias) if shown(ResourceType::Topic, self.topic.as_str()).is_none() => {
                named("shared topic", ResourceType::Topic, alias.as_str())
            }
            _ => named("topic", ResourceType::Topic, self.topic.as_str()),
        };
        format!("the hold of {holder} keeps {} of {topic}", human_bytes(self.bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tenant_reads_only_the_names_of_its_own_namespace() {
        let hold = ChargedHold {
            holder: RecordHolder::TransactionalId("~ottla~blue~pipeline.audit.engine".into()),
            topic: TopicName::stored("~ottla~red~orders").unwrap(),
            alias: TopicName::stored("~ottla~blue~feed").ok(),
            bytes: 2 << 20,
        };
        let charges = StorageCharges { holds: vec![hold], table_bytes: 5, ..Default::default() };
        let of_blue = |_, stored: &str| stored.strip_prefix("~ottla~blue~").map(str::to_owned);
        let lines = charges.describe(&of_blue);
        assert!(lines[0].starts_with("the hold of transactional id pipeline.audit.engine keeps 2"));
        assert!(lines[0].ends_with("of shared topic feed"), "{lines:?}");
        assert!(lines[1].starts_with("its Iceberg tables have 5"), "{lines:?}");
        let hidden = charges.describe(&|_, _| None).concat();
        assert!(hidden.contains("a transactional id") && !hidden.contains("feed"), "{hidden}");
    }
}

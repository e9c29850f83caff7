//! The shares of the controllers' memory and of the documents, and the leader's report about them.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_format::wire_value::{wire_enum, wire_struct};
use ottla_model::{NamespaceName, human_bytes};

use super::{NamespaceLimit, NamespaceMeasure, NamespaceUsage, metadata_percent, refusal};

/// The `metadata.percent` of `default` unless it is set. It applies to the controllers' memory, and beside other
/// namespaces to the tables that have no reserve of their own. With all its headroom, `default` stays near the usage at
/// which `doctor` reports the controllers' memory.
pub const METADATA_PERCENT_OF_DEFAULT: u64 = 65;

/// The memory of which shares are percentages on a controller without a memory limit, such as an embedded one.
const UNLIMITED_STATE_BYTES: u64 = 4 << 30;

/// The part of a refusal that tells the share of memory from other limits. Brokers choose an error code by it.
const MEMORY_REFUSAL: &str = "of metadata in the controllers' memory";

/// The memory that a namespace may take in each controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryShare {
    /// Its size.
    pub bytes: u64,
    /// The limit from which the size follows.
    pub limit: NamespaceLimit,
    /// The value of that limit.
    pub value: u64,
}

impl MemoryShare {
    /// The lower of `metadata.percent` and `metadata.bytes`. `state_bytes_max` is the leader's memory for the state, or
    /// `u64::MAX` if it has no limit.
    pub fn of(
        name: &NamespaceName,
        limits: &BTreeMap<String, String>,
        state_bytes_max: u64,
    ) -> Self {
        let whole =
            if state_bytes_max == u64::MAX { UNLIMITED_STATE_BYTES } else { state_bytes_max };
        let percent = metadata_percent(name, limits).unwrap_or(METADATA_PERCENT_OF_DEFAULT);
        let bytes = whole / 100 * percent;
        let limit = NamespaceLimit::Hard(NamespaceMeasure::MetadataBytes);
        match limit.value_in(limits).filter(|value| *value < bytes) {
            Some(value) => Self { bytes: value, limit, value },
            None => Self { bytes, limit: NamespaceLimit::MetadataPercent, value: percent },
        }
    }

    /// The text of the refusal of `added` bytes, for a namespace that holds `held`.
    pub fn refusal(self, name: &NamespaceName, held: u64, added: u64) -> String {
        let remedy = format!(
            "it may have {} {MEMORY_REFUSAL}, has {} and asks for {} more; delete unused groups, \
             topics or schemas",
            human_bytes(self.bytes),
            human_bytes(held),
            human_bytes(added),
        );
        refusal(name, self.limit, self.value, &remedy)
    }

    /// Whether the text of a [`CallError::OverLimit`](crate::CallError::OverLimit) is such a refusal.
    pub fn has_refused(text: &str) -> bool {
        text.contains(MEMORY_REFUSAL)
    }
}

/// The user to whom a document of the registry is charged.
///
/// It is the last field of a JSON object, `"charged":[user,bytes]`. Earlier releases ignore that field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SchemaCharge {
    /// A hash of the principal.
    pub user: u64,
    /// The memory of further documents that are written and removed with this one, and cannot carry the field.
    pub other_bytes: usize,
}

impl SchemaCharge {
    const FIELD: &str = r#""charged":["#;

    /// A JSON object with this charge. `None`: the value is no object.
    pub fn added_to(self, json: &[u8]) -> Option<Vec<u8>> {
        let fields = json.strip_prefix(b"{")?.strip_suffix(b"}")?;
        let comma = if fields.is_empty() { "" } else { "," };
        let end = format!("{comma}{}{},{}]}}", Self::FIELD, self.user, self.other_bytes);
        Some([b"{", fields, end.as_bytes()].concat())
    }

    /// The charge in the value of a document.
    pub fn find(value: &[u8]) -> Option<Self> {
        let fields = value.strip_prefix(b"{")?.strip_suffix(b"]}")?;
        let (before, numbers) = fields.split_at(fields.iter().rposition(|byte| *byte == b'[')? + 1);
        before.strip_suffix(Self::FIELD.as_bytes())?;
        let (user, other_bytes) = str::from_utf8(numbers).ok()?.split_once(',')?;
        // No change writes more, so sums of charges cannot overflow.
        let other_bytes = usize::try_from(other_bytes.parse::<u32>().ok()?).ok()?;
        Some(Self { user: user.parse().ok()?, other_bytes })
    }
}

/// Something of which a namespace or a user has a share.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShareKind {
    /// The controllers' memory, in bytes.
    Memory,
    /// The same for idempotent producers, which are never refused.
    Producers,
    /// The schemas of `default`, in bytes.
    Schemas,
    /// The schemas of its largest user, in bytes.
    UserSchemas,
    /// The stored jobs that have an owner.
    Jobs,
}

wire_enum!(ShareKind, "kind of a share", {
    1 Memory,
    2 Producers,
    3 Schemas,
    4 UserSchemas,
    5 Jobs,
});

/// A share that is nearly used up or exceeded, or that has just refused a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CrowdedShare {
    /// The name of its namespace.
    pub namespace: Arc<str>,
    /// The thing that is shared.
    pub kind: ShareKind,
    /// The amount in use.
    pub used: u64,
    /// The size of the share.
    pub max: u64,
    /// Whether the leader has refused a command for it in the last minutes.
    pub has_refused: bool,
    /// The bytes that are charged to the namespace, by their use; only for [`ShareKind::Memory`].
    pub parts: BTreeMap<String, u64>,
}

wire_struct!(CrowdedShare { namespace, kind, used, max, has_refused, parts });

/// The leader's count of everything that namespaces hold.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MetadataReport {
    /// With [`NamespaceMeasure::MetadataBytes`]. A cluster without namespaces has only that measure, for `default`.
    pub usage: NamespaceUsage,
    /// The shares that need attention.
    pub crowded: Vec<CrowdedShare>,
}

wire_struct!(MetadataReport { usage, crowded });

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lower_of_two_limits_is_the_share_and_its_refusal_names_it() {
        let red = NamespaceName::new("red").unwrap();
        let share = |name, limits: &[(&str, &str)]| {
            let limits = limits.iter().map(|(name, value)| ((*name).into(), (*value).into()));
            MemoryShare::of(name, &limits.collect(), 1_000)
        };
        let default = NamespaceName::default_namespace();
        assert_eq!(share(&default, &[]).bytes, 650);
        assert_eq!(share(&red, &[]).bytes, 250);
        assert_eq!(share(&red, &[("metadata.percent", "1"), ("metadata.bytes", "20")]).bytes, 10);
        let text = share(&red, &[("metadata.bytes", "20")]).refusal(&red, 15, 6);
        assert!(text.starts_with("namespace red is at its limit metadata.bytes=20"), "{text}");
        assert!(MemoryShare::has_refused(&text));
    }

    /// These bytes are stored in clusters. They never change.
    #[test]
    fn only_the_last_field_of_the_outer_object_is_a_charge() {
        let charge = SchemaCharge { user: 7, other_bytes: 90 };
        for (json, stored) in
            [("{}", r#"{"charged":[7,90]}"#), (r#"{"id":1}"#, r#"{"id":1,"charged":[7,90]}"#)]
        {
            assert_eq!(charge.added_to(json.as_bytes()).unwrap(), stored.as_bytes());
            assert_eq!(SchemaCharge::find(stored.as_bytes()), Some(charge));
        }
        assert_eq!(charge.added_to(br#""IMPORT""#), None);
        for other in ["", "{]}", r#"{"a":{"charged":[7,90]}}"#, r#"{"charged":[7,99999999999]}"#] {
            assert_eq!(SchemaCharge::find(other.as_bytes()), None, "{other}");
        }
    }
}

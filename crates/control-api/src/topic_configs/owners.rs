//! The owners of the background work that a topic's configs order.
//!
//! An owner is stored as a config that clients can neither see nor change. It therefore changes in the same command as the
//! configs that order the work, reaches every node with the topic, and is deleted with the topic. Work that was configured
//! below [`TOPIC_OWNERS_FROM`] has no owner, and runs on behalf of the cluster.

use std::collections::BTreeMap;

use ottla_format::codec::ByteReader;
use ottla_format::command::WorkOwner;
use ottla_format::wire_value::{WireValue as _, wire_struct};
use ottla_model::{AclOperation, FeatureLevel};

use super::{GROWTH_MAX, GrowthPolicy, TABLE_MODE, TableMode};

/// From this level on, tables and the growth of partitions get an owner.
pub const TOPIC_OWNERS_FROM: FeatureLevel = FeatureLevel(16);

/// A kind of background work that the configs of a topic order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TopicWork {
    /// Its Iceberg table.
    Table,
    /// The growth of its partitions.
    Growth,
}

impl TopicWork {
    /// All kinds.
    pub const ALL: [Self; 2] = [Self::Table, Self::Growth];

    /// Whether only the cluster reads and writes the config with this name.
    pub fn is_hidden_config(name: &str) -> bool {
        name == TableStart::CONFIG || Self::ALL.iter().any(|work| work.owner_config() == name)
    }

    /// The hidden config with its [`TopicWorkOwner`].
    pub const fn owner_config(self) -> &'static str {
        match self {
            Self::Table => "ottla.iceberg.owner",
            Self::Growth => "ottla.partitions.owner",
        }
    }

    /// The config that turns it on.
    pub const fn main_config(self) -> &'static str {
        match self {
            Self::Table => TABLE_MODE,
            Self::Growth => GROWTH_MAX,
        }
    }

    /// Whether the config with this name is one of its configs.
    pub fn has_config(self, name: &str) -> bool {
        name.starts_with(match self {
            Self::Table => "ottla.iceberg.",
            Self::Growth => "ottla.partitions.",
        })
    }

    /// The right that its owner needs on the topic.
    pub const fn needed_right(self) -> AclOperation {
        match self {
            Self::Table => AclOperation::Read,
            Self::Growth => AclOperation::Alter,
        }
    }

    /// Whether these configs order it.
    pub fn is_on(self, configs: &BTreeMap<String, String>) -> bool {
        match self {
            Self::Table => TableMode::of(configs).is_some(),
            Self::Growth => GrowthPolicy::of(configs).is_some(),
        }
    }

    /// Its owner in the configs of a topic, if it has one.
    ///
    /// # Errors
    /// When a later release has written the owner.
    pub fn owner(
        self,
        configs: &BTreeMap<String, String>,
    ) -> Result<Option<TopicWorkOwner>, &'static str> {
        let later = "a later release has stored its owner: upgrade this node";
        let stored = configs.get(self.owner_config());
        stored.map(|text| TopicWorkOwner::decode(text).ok_or(later)).transpose()
    }
}

/// The user who has last configured some work of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicWorkOwner {
    /// The user.
    pub user: WorkOwner,
    /// `None` if the broker that stored the owner had no authorization.
    pub authorization: Option<OwnerAuthorization>,
}

wire_struct!(TopicWorkOwner { user, authorization });

/// The effect of a broker's `security` settings on an owner. A compactor without those settings decides by these values and the
/// present ACLs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OwnerAuthorization {
    /// Whether the owner is in `security.super_users`.
    pub is_super_user: bool,
    /// `security.allow_everyone_if_no_acl_found`
    pub allows_without_acls: bool,
}

wire_struct!(OwnerAuthorization { is_super_user, allows_without_acls });

impl TopicWorkOwner {
    const VERSION: u8 = 1;

    /// The value of its config: its bytes as hexadecimal digits.
    pub fn encode(&self) -> String {
        let mut bytes = vec![Self::VERSION];
        self.put(&mut bytes);
        let digits = bytes.into_iter().flat_map(|byte| [byte >> 4, byte & 15]);
        digits.filter_map(|digit| char::from_digit(digit.into(), 16)).collect()
    }

    fn decode(text: &str) -> Option<Self> {
        let byte = |at: usize| u8::from_str_radix(text.get(at..at + 2)?, 16).ok();
        let bytes: Vec<u8> = (0..text.len()).step_by(2).map(byte).collect::<Option<_>>()?;
        Self::read(&mut ByteReader::new(bytes.strip_prefix(&[Self::VERSION])?), "owner").ok()
    }
}

/// The offsets that a topic had already removed when its table was turned on. The table does not count them as missed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TableStart {
    /// The sum of the log starts of all partitions.
    pub deleted: u64,
    /// The offsets behind them that key compaction had passed.
    pub compacted: u64,
}

impl TableStart {
    /// The hidden config that has it.
    pub const CONFIG: &str = "ottla.iceberg.start";

    /// The value in the configs of a topic. A mirror has none, nor has a table from below [`TOPIC_OWNERS_FROM`].
    pub fn of(configs: &BTreeMap<String, String>) -> Option<Self> {
        let (deleted, compacted) = configs.get(Self::CONFIG)?.split_once(',')?;
        Some(Self { deleted: deleted.parse().ok()?, compacted: compacted.parse().ok()? })
    }

    /// The value of its config.
    pub fn encode(self) -> String {
        format!("{},{}", self.deleted, self.compacted)
    }
}

#[cfg(test)]
mod tests {
    use ottla_model::Principal;

    use super::*;
    use crate::topic_configs::{TOPIC_CONFIGS, check};

    #[test]
    fn an_owner_is_read_back_and_a_damaged_one_is_never_taken_for_none() {
        let user = WorkOwner {
            principal: Principal::user("alice"),
            groups: [].into(),
            host: "10.0.0.1".into(),
            is_stored_user: true,
            revoked: None,
        };
        let authorization = OwnerAuthorization { is_super_user: false, allows_without_acls: true };
        let owner = TopicWorkOwner { user, authorization: Some(authorization) };
        let read = |text: &str| {
            TopicWork::Table.owner(&[("ottla.iceberg.owner".to_owned(), text.to_owned())].into())
        };
        let text = owner.encode();
        assert_eq!(read(&text), Ok(Some(owner)));
        assert!((0..text.len()).all(|length| read(&text[..length]).is_err()));
        assert!(read("0é1").is_err());
        assert_eq!(TopicWork::Table.owner(&BTreeMap::new()), Ok(None));
    }

    #[test]
    fn no_client_can_set_a_hidden_config() {
        assert!(!TOPIC_CONFIGS.iter().any(|config| TopicWork::is_hidden_config(config.name)));
        assert!(check([(TopicWork::Table.owner_config(), Some("01"))]).is_err());
    }
}

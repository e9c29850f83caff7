//! The feature level: the commands and values that a cluster may write to its log and its state.
//!
//! # Purpose
//!
//! During an upgrade, nodes of two versions of Ottla apply the same log. An unknown command, or an
//! unreadable value in a snapshot, would stop the older ones. Therefore the state has a number, the
//! cluster's feature level, and the row of each command and value lists the levels that its versions
//! need. Leaders propose nothing that needs a higher level than the cluster has.
//!
//! # Rules
//!
//! * A new cluster has no level ([`FeatureLevel::NONE`]). Its first leader sets the newest one that
//!   it knows, before anything else.
//! * Afterwards an operator raises the level by a command, when every node runs a version that
//!   knows it. A newer process never does so by itself. No command lowers the level.
//! * Commands and values are written in the lowest version that can express them. The level that
//!   they need therefore follows from their content.
//! * A leader compares with the level of its state, which may be behind the log. That is safe,
//!   because a level never falls.
//! * A node does not start when it does not know the level of its log, snapshot or checkpoint. It
//!   stops when it applies a raise to an unknown level, because it could not read the entries after
//!   it.
//!
//! # Levels
//!
//! | Level | Of |
//! | --- | --- |
//! | 1 | the first release |
//! | 2 | clusters with several brokers |
//! | 3 | clusters that trim, merge and configure what they have |
//! | 4 | clusters whose operators delete groups, and configure brokers and clients |
//! | 5 | clusters with consumer groups |
//! | 6 | clusters that know when an offset was committed, and since when an object is condemned |
//! | 7 | clusters with the rules below |
//! | 8 | clusters whose brokers step aside, vanish, are forgotten and declare their offsets retention; steps and catch-ups of time are recorded |
//! | 9 | clusters with a rising leader epoch, replica assignments, long topic configs, and tombstones in the offsets topic |
//! | 10 | clusters with tables of SCRAM credentials, ACLs, quotas and delegation tokens |
//! | 11 | clusters that can commit records inline, and move them into objects |
//! | 12 | clusters with transactions |
//! | 13 | clusters with parallel merges, long extents, key compaction and purges; groups lose their members in a restore |
//! | 14 | clusters with share groups |
//! | 15 | clusters that refuse late requests, skip refused sequences, count downtime, keep transactional ids in a restore, have tables of revocations and group configs, commit long batches inline, mirror topics, spread leaders evenly, have namespaces, aliases and Streams groups, and let transactional ids own documents |
//! | 16 | clusters in which every stored name with the prefix of a namespace belongs to that namespace, and that write index objects |
//!
//! # Additions
//!
//! Raise [`NEWEST`] once per release that needs it. A new kind, and a new version of a kind, name the
//! level in their row: in [`crate::command`] or in [`crate::state`]. A rule of the state machine that
//! changes without either gets a constant here. Never change a level in a row, or a constant.

pub use ottla_model::FeatureLevel;

/// The newest level that this version of Ottla knows.
pub const NEWEST: FeatureLevel = FeatureLevel(16);

/// From this level on, an accepted loss begins a new history of broker epochs.
pub const HISTORIES_FROM: FeatureLevel = FeatureLevel(7);

/// From this level on, a group without members is in use when a coordinator loads it.
pub const LOADS_ARE_USES_FROM: FeatureLevel = FeatureLevel(7);

/// From this level on, a batch of a producer that was stored long ago is known for a duplicate.
pub const OLD_DUPLICATES_FROM: FeatureLevel = FeatureLevel(7);

/// From this level on, the end of a broker epoch is recorded with its time.
pub const DEPARTURES_FROM: FeatureLevel = FeatureLevel(8);

/// From this level on, steps forward and catch-ups of time are recorded, and a tick expires no producer early.
pub const REAL_AGES_FROM: FeatureLevel = FeatureLevel(8);

/// From this level on, SCRAM credentials and quotas are in the security tables, and not among the configs.
pub const SECURITY_TABLES_FROM: FeatureLevel = FeatureLevel(10);

/// From this level on, an operator can turn the inline route on.
pub const INLINE_FROM: FeatureLevel = FeatureLevel(11);

/// From this level on, producers can run transactions.
pub const TRANSACTIONS_FROM: FeatureLevel = FeatureLevel(12);

/// From this level on, merges run in parallel and may remove records, and objects record the age of their dead bytes.
pub const REWRITES_FROM: FeatureLevel = FeatureLevel(13);

/// From this level on, an accepted loss removes the members of all groups.
pub const LOSS_EMPTIES_GROUPS_FROM: FeatureLevel = FeatureLevel(13);

/// From this level on, consumers can form share groups.
pub const SHARE_GROUPS_FROM: FeatureLevel = FeatureLevel(14);

/// From this level on, every command of a broker carries its epoch.
pub const ENVELOPES_FROM: FeatureLevel = FeatureLevel(15);

/// From this level on, a member of a share group holds no other record during a record's last delivery.
pub const LAST_DELIVERIES_ALONE_FROM: FeatureLevel = FeatureLevel(15);

/// From this level on, a new producer can continue behind a first batch that was refused for good.
pub const SKIPPED_SEQUENCES_FROM: FeatureLevel = FeatureLevel(15);

/// From this level on, confirmed downtime counts for retention.
pub const COUNTED_DOWNTIME_FROM: FeatureLevel = FeatureLevel(15);

/// From this level on, the configs of groups are a security table, and not among those of brokers.
pub const GROUP_CONFIG_TABLE_FROM: FeatureLevel = FeatureLevel(15);

/// From this level on, a change of the configs of a broker, group or subscription can expect their present values.
pub const EXPECTED_CONFIGS_FROM: FeatureLevel = FeatureLevel(15);

/// A node that knows this level takes forwarded requests about groups in the coordinator's own terms.
pub const GROUP_REQUESTS_FROM: FeatureLevel = FeatureLevel(15);

/// From this level on, the state has definitions of jobs.
pub const STORED_JOBS_FROM: FeatureLevel = FeatureLevel(15);

/// From this level on, the state has documents.
pub const DOCUMENTS_FROM: FeatureLevel = FeatureLevel(15);

/// From this level on, the state has namespaces and aliases.
pub const NAMESPACES_FROM: FeatureLevel = FeatureLevel(15);

/// From this level on, Kafka Streams applications can form Streams groups.
pub const STREAMS_GROUPS_FROM: FeatureLevel = FeatureLevel(15);

/// From this level on, links can mirror topics.
pub const MIRRORS_FROM: FeatureLevel = FeatureLevel(15);

/// From this level on, a cluster tells its [points](crate::point) to the links of others.
pub const POINTS_FROM: FeatureLevel = FeatureLevel(16);

/// From this level on, an operator can end all logins of a user.
pub const REVOCATIONS_FROM: FeatureLevel = FeatureLevel(15);

/// From this level on, an inline batch can have Kafka's default maximum, and the state holds more of them.
pub const LONG_INLINE_FROM: FeatureLevel = FeatureLevel(15);

/// From this level on, brokers spread the leaders of each topic evenly. Brokers that disagree would send clients back
/// and forth.
pub const EVEN_LEADERS_FROM: FeatureLevel = FeatureLevel(15);

/// The raise to this level escapes the reserved names that releases without namespaces have stored.
pub const ESCAPED_NAMES_FROM: FeatureLevel = FeatureLevel(16);

/// From this level on, the documents of a pipeline name the user that has stored its definition.
pub const PIPELINE_OWNERS_FROM: FeatureLevel = FeatureLevel(16);

/// From this level on, the instances of a pipeline store the time-outs of their tasks.
pub const PIPELINE_CLOCKS_FROM: FeatureLevel = FeatureLevel(16);

/// From this level on, every broker cancels a forwarded request when its client has given it up.
pub const FORWARDS_CANCELLED_FROM: FeatureLevel = FeatureLevel(16);

/// From this level on, a broker can have several inline flushes in flight, and several changes of deliveries.
pub const COMMAND_WINDOW_FROM: FeatureLevel = FeatureLevel(16);

/// From this level on, the batches of an inline flush can be [staged](crate::staged).
pub const JOURNALS_FROM: FeatureLevel = FeatureLevel(16);

/// A controller that knows this level reads the last piece of the archive in the loan of a lease.
pub const LENT_PIECE_FROM: FeatureLevel = FeatureLevel(16);

/// A broker that knows this level serves parts of blocks to the others of its zone.
pub const BLOCK_PARTS_FROM: FeatureLevel = FeatureLevel(16);

/// From this level on, index objects take the place of merges that would only save memory.
pub const INDEX_OBJECTS_FROM: FeatureLevel = FeatureLevel(16);

/// From this level on, the bound of a hold counts from the arrival of a record, whatever its timestamp.
pub const ARRIVAL_MARKS_FROM: FeatureLevel = FeatureLevel(16);

/// The level that a version needs, from the `levels` of its kind; `None` when this version of Ottla
/// does not know it.
pub fn of_version(levels: &[FeatureLevel], version: u8) -> Option<FeatureLevel> {
    levels.get(usize::from(version).checked_sub(1)?).copied()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::CommandKind;
    use crate::state::StateKeyKind;

    #[test]
    fn no_later_version_needs_a_lower_level_and_none_is_above_the_newest() {
        let commands = CommandKind::ALL.map(|kind| (kind.name(), kind.levels()));
        let values = StateKeyKind::ALL.map(|kind| (kind.name(), kind.levels()));
        let mut used = vec![HISTORIES_FROM, LOADS_ARE_USES_FROM, OLD_DUPLICATES_FROM];
        for (name, levels) in commands.into_iter().chain(values) {
            assert!(levels.is_sorted(), "{name}");
            assert!(levels.iter().all(|level| *level <= NEWEST), "{name}");
            used.extend(levels);
        }
        assert!(used.contains(&NEWEST), "a level without anything in it");
    }

    #[test]
    fn kinds_are_numbered_from_1() {
        for (number, kind) in (1..).zip(CommandKind::ALL) {
            assert_eq!(kind as u8, number);
            assert_eq!(CommandKind::of_number(number), Some(kind));
        }
        assert!(StateKeyKind::ALL.iter().zip(1..).all(|(kind, number)| *kind as u8 == number));
    }

    #[test]
    fn the_page_about_upgrades_names_the_newest_level() {
        let page = include_str!("../../../docs/operations/upgrades.md");
        let setting = format!("`controller.raise_feature_level_to = {}`", NEWEST.0);
        assert!(page.contains(&setting), "docs/operations/upgrades.md lacks {setting}");
    }
}

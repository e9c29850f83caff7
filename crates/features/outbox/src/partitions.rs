//! Rows that enter or leave a partitioned table unseen by its slot.
//!
//! * `ATTACH PARTITION` adds rows without an insert.
//! * `DETACH PARTITION CONCURRENTLY` takes a partition out of the publication at once, while older transactions still insert
//!   into it through the parent.
//! * A partition that was unlogged can be detached before an inspection sees it.
//!
//! Each inspection compares the partitions with those of the memo, and looks for such rows in the ones that have come or gone.
//! The usual upkeep attaches empty partitions and detaches cold ones, so it passes. After a finding the memo stays as it is,
//! and each start finds the same.

use serde::Deserialize;

use crate::error::{OutboxError, OutboxResult};
use crate::existing::extend_digest;
use crate::memo::{KnownPartition, RelayMemo};
use crate::options::RelayOptions;
use crate::postgres::{DatabaseConnection, text_of};
use crate::setup::TableFacts;

/// The query that finds the partitions.
const PARTITIONS: &str = include_str!("partitions.sql");

/// The result of [`PARTITIONS`].
#[derive(Deserialize)]
struct FoundPartitions {
    horizon: u32,
    members: Vec<MemberPartition>,
    detached: Vec<DetachedPartition>,
}

#[derive(Deserialize)]
struct MemberPartition {
    oid: u32,
    name: String,
    /// The transaction that has attached it, and the command in that transaction.
    attached: u32,
    command: u32,
    inserts: u32,
    /// Whether it is being detached.
    is_pending: bool,
    /// Whether that transaction has also created it.
    is_new_table: bool,
    /// Whether `CREATE TABLE … PARTITION OF` has created it, so that it was empty.
    is_made_as_partition: bool,
}

#[derive(Deserialize)]
struct DetachedPartition {
    oid: u32,
    name: String,
    inserts: u32,
    is_readable: bool,
    is_pending: bool,
    /// False after a plain detachment of a partition that was always logged.
    may_hide_rows: bool,
}

/// Returns the memo for the present partitions. Without an earlier one, it accepts them as they are.
///
/// # Errors
/// When rows have entered or left the table unseen since the earlier memo, unless the options accept that.
pub(crate) async fn check_partitions(
    queries: &mut DatabaseConnection,
    table: &TableFacts,
    earlier: Option<&RelayMemo>,
    options: &RelayOptions,
) -> OutboxResult<RelayMemo> {
    let known = earlier.map_or(&[][..], |memo| &memo.partitions);
    let oids: Vec<String> = known.iter().map(|partition| partition.0.to_string()).collect();
    let sql = format!(
        "WITH RECURSIVE given AS (SELECT '{}'::oid AS root, '{{{}}}'::oid[] AS known, '{}'::xid AS horizon)\n{PARTITIONS}",
        table.oid,
        oids.join(","),
        earlier.map_or(0, |memo| memo.horizon),
    );
    let found: FoundPartitions = queries.json(&sql).await?;
    let Some(earlier) = earlier else { return Ok(found.memo(None, options)) };
    let mut findings = Vec::new();
    for member in found.members.iter().filter(|member| member.is_attached_since(earlier)) {
        if has_attached_rows(queries, table, member).await? {
            findings.push((
                extend_digest(member.oid.into(), &member.attached.to_be_bytes()),
                format!("partition {} was attached with rows, which no slot has", member.name),
            ));
        } else if !member.is_made_as_partition && has_pages(queries, member).await? {
            tracing::warn!(
                "partition {} has rows at its first check; if it had some before ATTACH PARTITION, they are \
                 not relayed: insert those into {} again",
                member.name,
                table.name
            );
        }
    }
    for partition in found.detached.iter().filter(|partition| partition.may_hide_rows) {
        if has_late_rows(queries, partition, earlier).await? {
            findings.push((
                extend_digest(partition.oid.into(), &[partition.is_pending.into()]),
                format!(
                    "partition {} received rows until it was detached, and the slot lacks those that \
                     were inserted during DETACH PARTITION CONCURRENTLY, or while it was unlogged",
                    partition.name
                ),
            ));
        }
    }
    refuse_unless_accepted(findings, table, options)?;
    Ok(found.memo(Some(earlier), options))
}

/// Each finding is a hash of its identity, and its description.
fn refuse_unless_accepted(
    findings: Vec<(u64, String)>,
    table: &TableFacts,
    options: &RelayOptions,
) -> OutboxResult<()> {
    let hashes = findings.iter().map(|(hash, _)| hash.to_be_bytes());
    let revision = format!("{:016x}", hashes.fold(0, |sum, hash| extend_digest(sum, &hash)));
    if findings.is_empty() || options.accepts(&revision) {
        return Ok(());
    }
    let texts: Vec<String> = findings.into_iter().map(|(_, text)| text).collect();
    // A changed publication may need its revision at the same start.
    let given = options.accepted_publication.iter().map(|given| format!("{given},"));
    Err(OutboxError::fault(format!(
        "{}; so rows may be missing; insert the rows that consumers lack into {} again, and pass \
         --accept-publication={}{revision} to continue",
        texts.join("; "),
        table.name,
        given.collect::<String>(),
    )))
}

impl FoundPartitions {
    /// While a detachment is pending, the memo keeps the state from before it.
    fn memo(&self, earlier: Option<&RelayMemo>, options: &RelayOptions) -> RelayMemo {
        let held = earlier.filter(|_| self.members.iter().any(|member| member.is_pending));
        let known = |member: &MemberPartition| {
            let before = held.and_then(|memo| known_in(memo, member.oid));
            let before = before.filter(|_| member.is_pending);
            before.unwrap_or(KnownPartition(member.oid, member.attached, member.inserts))
        };
        let horizon = held.map_or(self.horizon, |memo| memo.horizon);
        RelayMemo::new(options, horizon, self.members.iter().map(known).collect())
    }
}

impl MemberPartition {
    fn is_attached_since(&self, earlier: &RelayMemo) -> bool {
        !self.is_pending
            && self.attached.wrapping_sub(earlier.horizon).cast_signed() >= 0
            && known_in(earlier, self.oid).is_none_or(|known| known.1 != self.attached)
    }
}

fn known_in(memo: &RelayMemo, oid: u32) -> Option<KnownPartition> {
    memo.partitions.iter().find(|partition| partition.0 == oid).copied()
}

/// Whether a partition has rows from before its attachment. It is read through the parent, for which the role has its rights.
///
/// Transaction ids do not show every such row: a savepoint, an older attaching transaction or an update hides it.
async fn has_attached_rows(
    queries: &mut DatabaseConnection,
    table: &TableFacts,
    member: &MemberPartition,
) -> OutboxResult<bool> {
    let MemberPartition { oid, attached, command, .. } = member;
    let leaves = format!("SELECT relid::oid FROM pg_partition_tree('{oid}')");
    if !table.is_readable() {
        return Ok(!member.is_new_table && has_pages(queries, member).await?);
    }
    // The bounds let the planner skip the other partitions.
    let bounds = format!("SELECT coalesce(pg_get_partition_constraintdef('{oid}'), 'true')");
    let bounds: String = text_of(&queries.query(&bounds).await?, 0)?;
    let mut is_older = format!("xmin = '{attached}' AND cmin::text::bigint < {command}");
    if !member.is_new_table {
        is_older += &format!(" OR age(xmin) NOT BETWEEN 0 AND age('{attached}'::xid)");
    }
    let name = &table.name;
    let sql =
        format!("SELECT FROM {name} WHERE ({bounds}) AND tableoid IN ({leaves}) AND ({is_older})");
    queries.exists(&sql).await
}

/// Whether a partition has, or has had, any row. This needs no right.
async fn has_pages(
    queries: &mut DatabaseConnection,
    member: &MemberPartition,
) -> OutboxResult<bool> {
    let oid = member.oid;
    queries
        .exists(&format!(
            "SELECT FROM pg_partition_tree('{oid}') WHERE pg_relation_size(relid) > 0"
        ))
        .await
}

/// Whether a detached partition has rows that may have committed after the last inspection.
async fn has_late_rows(
    queries: &mut DatabaseConnection,
    partition: &DetachedPartition,
    earlier: &RelayMemo,
) -> OutboxResult<bool> {
    if !partition.is_readable {
        let before = known_in(earlier, partition.oid).map_or(0, |known| known.2);
        return Ok(partition.inserts != before);
    }
    let sql = format!(
        "SELECT FROM ONLY {} WHERE age(xmin) BETWEEN 0 AND age('{}'::xid)",
        partition.name, earlier.horizon
    );
    queries.exists(&sql).await
}

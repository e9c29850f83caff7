//! The database's set-up as one query finds it, and its faults.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::error::{OutboxError, OutboxResult};
use crate::options::RelayOptions;
use crate::position::Lsn;
use crate::postgres::{DatabaseConnection, RELAY_APPLICATION, escape_identifier, escape_literal};

/// The first version in which one backend can wait for the end of another.
const VERSION_MIN: u32 = 140_000;

/// The first version that copies slots to its standbys.
const FAILOVER_VERSION_MIN: u32 = 170_000;

/// The query that finds the set-up.
const FACTS: &str = include_str!("setup.sql");

/// The result of [`FACTS`].
#[derive(Debug, Deserialize)]
struct FoundFacts {
    server: ServerFacts,
    table: Option<TableFacts>,
    publication: Option<PublicationFacts>,
    slot: Option<SlotFacts>,
}

/// A set-up without faults.
#[derive(Debug)]
pub(crate) struct DatabaseSetup {
    pub server: ServerFacts,
    pub table: TableFacts,
    /// `None`: the relay can create it.
    pub publication: Option<PublicationFacts>,
    pub slot: Option<SlotFacts>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct ServerFacts {
    version: u32,
    wal_level: String,
    wal_senders_max: u32,
    free_slots: i64,
    is_standby: bool,
    pub wal_end: Lsn,
    /// Whether the transactions of this role are read-only by default.
    is_read_only: bool,
    /// 0: none.
    pub sender_timeout_ms: u64,
    pub database: u32,
    /// As SQL spells it.
    pub user: String,
    /// The logical slots of the database, each with whether a process reads it.
    pub slots: BTreeMap<String, bool>,
    pub replicas: ReplicaFacts,
}

#[derive(Debug, Deserialize)]
pub(crate) struct ReplicaFacts {
    /// Whether a physical slot or a physical WAL sender exists.
    pub has_standby: bool,
    /// `synchronous_standby_names`.
    pub synchronous_names: String,
    /// Whether this role may call the function with which a relay waits for those standbys.
    may_emit: bool,
    /// Whether `synchronized_standby_slots` has a slot.
    pub has_synchronized_slots: bool,
    /// The standbys of those slots have the WAL up to here.
    pub synchronized_end: Option<Lsn>,
    /// The slots of that setting which are missing or inactive.
    pub absent_slots: Vec<String>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct PartitioningFacts {
    /// The columns that decide a row's partition, at any level.
    pub key: Vec<String>,
    /// Whether the WAL has the id of a row that is deleted from any present partition.
    pub identifies_rows: bool,
    /// Whether the parent's primary key has the id, which gives future partitions that property too.
    has_id_in_key: bool,
}

#[derive(Debug, Deserialize)]
pub(crate) struct TableFacts {
    pub oid: u32,
    /// With its schema, as SQL spells it.
    pub name: String,
    is_table: bool,
    pub partitioning: Option<PartitioningFacts>,
    is_logged: bool,
    has_heirs: bool,
    /// Whether policies apply to this role.
    has_row_security: bool,
    may_select: bool,
    may_delete: bool,
    may_publish: bool,
    /// Without the generated ones, which logical decoding leaves out.
    pub columns: Vec<ColumnFacts>,
}

#[derive(Debug, Deserialize, PartialEq, Eq)]
pub(crate) struct ColumnFacts {
    pub name: String,
    /// A domain over `bytea` has that of `bytea`.
    pub type_oid: u32,
    pub type_name: String,
    /// Whether it is a part of the primary key.
    is_key: bool,
}

#[derive(Debug, Deserialize)]
pub(crate) struct PublicationFacts {
    has_inserts: bool,
    pub has_deletions: bool,
    /// The `xmin` of each catalog row that decides whether the table is published. A change that is undone leaves another.
    pub versions: String,
    /// The last transaction that may have ended an unlogged time of the table or a partition; 0 for none.
    pub rewritten: u32,
    entry: Option<PublicationEntry>,
}

/// The table's row of `pg_publication_tables`.
#[derive(Debug, Deserialize)]
struct PublicationEntry {
    attnames: Option<Vec<String>>,
    rowfilter: Option<String>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct SlotFacts {
    is_suitable: bool,
    is_invalid: bool,
    /// Whether standbys copy it.
    pub is_failover: bool,
    pub confirmed: Lsn,
    /// The oldest WAL that it retains.
    restart: Option<Lsn>,
    /// The WAL that may still be written before it is invalidated. `None`: no limit.
    pub room_bytes: Option<i64>,
    /// The server process that has it open.
    pub reader: Option<u32>,
    pub is_read_by_relay: bool,
}

impl TableFacts {
    pub fn key_columns(&self) -> impl Iterator<Item = &ColumnFacts> {
        self.columns.iter().filter(|column| column.is_key)
    }

    /// Empty without partitions.
    pub fn partition_key(&self) -> &[String] {
        self.partitioning.as_ref().map_or(&[], |partitioning| &partitioning.key)
    }

    /// Whether published deletions would show its row moves. Without a replica identity, they would make each DELETE fail.
    pub fn can_show_moves(&self) -> bool {
        self.partitioning.as_ref().is_some_and(|found| found.identifies_rows && found.has_id_in_key)
    }

    pub fn is_readable(&self) -> bool {
        self.may_select && !self.has_row_security
    }

    /// Its name after `FROM`. That excludes a table which has begun to inherit from it, and whose rows are not relayed.
    pub fn own_rows(&self) -> String {
        if self.partitioning.is_some() { self.name.clone() } else { format!("ONLY {}", self.name) }
    }

    /// The reasons why a role cannot read all its rows, each with its remedy.
    pub fn read_faults(&self, user: &str, purpose: &str) -> Vec<String> {
        let name = &self.name;
        let mut faults = Vec::new();
        if !self.may_select {
            faults
                .push(format!("{purpose} reads the table; run: GRANT SELECT ON {name} TO {user}"));
        }
        if self.has_row_security {
            faults.push(format!(
                "row-level security can hide rows of {name} from {purpose}; run: ALTER ROLE {user} BYPASSRLS"
            ));
        }
        faults
    }

    /// The statement that deletes rows by their primary keys, which are rows of SQL's VALUES.
    pub fn delete(&self, literals: &[String]) -> String {
        // Another table may have taken the name.
        let mut conditions =
            vec![format!("{}::regclass::oid = {}", escape_literal(&self.name), self.oid)];
        for (column, number) in self.key_columns().zip(1..) {
            let name = escape_identifier(&column.name);
            conditions.push(format!("relayed.{name} = keys.column{number}::{}", column.type_name));
        }
        format!(
            "DELETE FROM {} AS relayed USING (VALUES {}) AS keys WHERE {}",
            self.own_rows(),
            literals.join(","),
            conditions.join(" AND ")
        )
    }

    /// The statement that creates a publication of its inserts, and of the deletions that show row moves.
    pub fn publish(&self, publication: &str) -> String {
        format!(
            "CREATE PUBLICATION {} FOR TABLE {} WITH (publish = '{}', publish_via_partition_root = true)",
            escape_identifier(publication),
            self.name,
            if self.can_show_moves() { "insert, delete" } else { "insert" }
        )
    }
}

impl DatabaseSetup {
    /// Reads the set-up. The error has a line for each of its faults.
    pub async fn inspect(
        connection: &mut DatabaseConnection,
        options: &RelayOptions,
    ) -> OutboxResult<Self> {
        let sql = format!(
            "WITH given AS (SELECT to_regclass({})::oid AS relation, {}::name AS publication, \
             {}::name AS slot, {}::text AS application, {}::name AS id_column)\n{FACTS}",
            escape_literal(&options.table),
            escape_literal(&options.publication()),
            escape_literal(&options.slot()),
            escape_literal(RELAY_APPLICATION),
            escape_literal(&options.columns.id),
        );
        let found: FoundFacts =
            connection.json(&sql).await.map_err(|error| match error.sql_state() {
                "42602" | "42601" | "0A000" => error.with_advice("check the spelling of --table"),
                "42703" | "42883" => error.with_advice("the relay needs PostgreSQL 14 or newer"),
                _ => error,
            })?;
        let mut faults = found.server.faults();
        faults.extend(found.slot_fault(options));
        faults.extend(found.write_fault(options));
        match &found.table {
            Some(table) if table.is_table => {
                faults.extend(table_faults(table, &found.server.user, options));
                faults.extend(found.publication_fault(table, options));
            }
            _ => faults.push(format!(
                "{} has no table {}; create it, or pass --table as SQL spells it, such as 'shop.\"Outbox\"'",
                options.database, options.table
            )),
        }
        let FoundFacts { server, table, publication, slot } = found;
        match table.filter(|_| faults.is_empty()) {
            Some(table) => Ok(Self { server, table, publication, slot }),
            None => Err(OutboxError::fault(faults.join("\n"))),
        }
    }

    /// Whether each read of the slot waits for a standby that is gone.
    pub fn is_held_back(&self) -> bool {
        self.slot.as_ref().is_some_and(|slot| slot.is_failover)
            && !self.server.replicas.absent_slots.is_empty()
    }

    /// The bytes of WAL that the server keeps for the slot.
    pub fn retained_bytes(&self) -> Option<u64> {
        Some(self.server.wal_end.0.saturating_sub(self.slot.as_ref()?.restart?.0))
    }
}

impl ServerFacts {
    pub fn has_failover_slots(&self) -> bool {
        self.version >= FAILOVER_VERSION_MIN
    }

    fn faults(&self) -> Vec<String> {
        let restart = "and restart PostgreSQL";
        let mut faults = Vec::new();
        if self.version < VERSION_MIN {
            faults.push("the relay needs PostgreSQL 14 or newer".to_owned());
        }
        if self.is_standby {
            faults.push("the server is a standby; connect to the primary".to_owned());
        }
        if self.wal_level != "logical" {
            faults.push(format!(
                "wal_level is {}; run ALTER SYSTEM SET wal_level = logical, {restart}",
                self.wal_level
            ));
        }
        if self.wal_senders_max == 0 {
            faults.push(format!("max_wal_senders is 0; raise it, {restart}"));
        }
        if !self.replicas.synchronous_names.is_empty() && !self.replicas.may_emit {
            faults.push(format!(
                "the wait for the synchronous standbys lacks a right; grant {} EXECUTE on the \
                 functions pg_logical_emit_message",
                self.user
            ));
        }
        faults
    }
}

impl FoundFacts {
    fn write_fault(&self, options: &RelayOptions) -> Option<String> {
        let purpose = match self.publication {
            _ if options.deletes => "--delete",
            None => "the creation of the publication",
            Some(_) => return None,
        };
        self.server.is_read_only.then(|| {
            format!(
                "default_transaction_read_only is on, which stops {purpose}; run: \
                 ALTER ROLE {} SET default_transaction_read_only = off",
                self.server.user
            )
        })
    }

    fn slot_fault(&self, options: &RelayOptions) -> Option<String> {
        let name = options.slot();
        match &self.slot {
            None if self.server.free_slots <= 0 => Some(format!(
                "no replication slot is free for {name}; drop one, or raise max_replication_slots \
                 and restart PostgreSQL"
            )),
            Some(slot) if !slot.is_suitable => Some(format!(
                "slot {name} belongs to another database, or lacks the plugin pgoutput; \
                 this relay needs its own --name and slot"
            )),
            Some(slot) if slot.is_invalid => Some(format!(
                "slot {name} is invalidated, and its WAL is gone (see max_slot_wal_keep_size); \
                 {START_AGAIN}"
            )),
            _ => None,
        }
    }

    fn publication_fault(&self, table: &TableFacts, options: &RelayOptions) -> Option<String> {
        let name = options.publication();
        let Some(publication) = &self.publication else {
            return match self.slot.as_ref().filter(|slot| slot.is_suitable) {
                Some(_) => Some(format!(
                    "slot {} exists, but publication {name} does not; pass the slot's --publication, \
                     or {START_AGAIN}",
                    options.slot()
                )),
                None if table.may_publish => None,
                None => Some(format!(
                    "publication {name} does not exist, and {} may not create it; run as the table's \
                     owner: {}",
                    self.server.user,
                    table.publish(&name)
                )),
            };
        };
        let lacks_column = |published: &Vec<String>| {
            let keys = table.key_columns().filter(|_| options.deletes).map(|key| key.name.as_str());
            let needed = needed_columns(options).into_iter().map(|(column, _)| column);
            let default_type = table.columns.iter().map(|column| column.name.as_str());
            let default_type =
                default_type.filter(|name| *name == "type" && options.columns.event_type.is_none());
            needed
                .chain(keys)
                .chain(default_type)
                .any(|column| !published.iter().any(|name| name == column))
        };
        let flaw = match &publication.entry {
            None => "lacks the table, or publish_via_partition_root for a partitioned one",
            Some(_) if !publication.has_inserts => "does not publish inserts",
            Some(entry) if entry.rowfilter.is_some() => "has a row filter",
            Some(entry) if entry.attnames.as_ref().is_some_and(lacks_column) => "lacks a column",
            Some(_) => return None,
        };
        Some(format!(
            "publication {name} does not suit table {}: it {flaw}; a relay for another table needs \
             its own --name, and a publication as from {}",
            table.name,
            table.publish("NAME")
        ))
    }
}

/// The remedy after a gap in the stream.
pub(crate) const START_AGAIN: &str = "drop the slot unless another relay or program uses it, and start under a new \
     --name, which relays all rows that the table has then";

fn table_faults(table: &TableFacts, user: &str, options: &RelayOptions) -> Vec<String> {
    let name = &table.name;
    let names: Vec<&str> = table.columns.iter().map(|column| column.name.as_str()).collect();
    let mut faults = Vec::new();
    for (column, flag) in needed_columns(options) {
        if !names.contains(&column) {
            faults.push(format!(
                "table {name} has no column {column}, or only a generated one; set {flag} to one of: {}",
                names.join(", ")
            ));
        }
    }
    if !table.is_logged {
        faults.push(format!(
            "table {name} or a partition of it writes no WAL; run ALTER TABLE ... SET LOGGED"
        ));
    }
    if table.has_heirs {
        faults.push(format!(
            "other tables inherit from {name}, and their rows would be missed; use PARTITION BY"
        ));
    }
    if options.deletes && table.key_columns().next().is_none() {
        faults.push(format!("--delete needs a primary key in table {name}; add one"));
    }
    if options.deletes && !(table.may_delete && table.may_select) {
        faults
            .push(format!("--delete lacks a right; run: GRANT SELECT, DELETE ON {name} TO {user}"));
    } else if options.deletes {
        faults.extend(table.read_faults(user, "--delete"));
    }
    faults
}

/// Each column that must exist, with the flag that names it.
fn needed_columns(options: &RelayOptions) -> Vec<(&str, &'static str)> {
    let columns = &options.columns;
    let mut needed = vec![
        (columns.id.as_str(), "--id-column"),
        (columns.key.as_str(), "--key-column"),
        (columns.payload.as_str(), "--payload-column"),
    ];
    needed.extend(columns.event_type.iter().map(|column| (column.as_str(), "--type-column")));
    needed.extend(columns.headers.iter().map(|header| (header.column.as_str(), "--header")));
    needed
        .extend(options.topic.columns.iter().map(|column| (column.as_str(), "the {} of --topic")));
    needed
}

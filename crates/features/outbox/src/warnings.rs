//! Set-ups in which a relay works, and a failover or an update could still stop it, or repeat a row.

use futures_util::future::join_all;
use serde::Deserialize;
use tokio::time::timeout;

use crate::barrier::lists_relay;
use crate::error::OutboxResult;
use crate::limits::STANDBY_CHECK_TIME_MAX;
use crate::options::RelayOptions;
use crate::postgres::{
    ConnectionPurpose, DatabaseAddress, connect, escape_identifier, escape_literal,
};
use crate::setup::{DatabaseSetup, ServerFacts};

/// The settings with which a standby copies the slot `given.slot`, and that copy. Few roles may read `primary_conninfo`.
const STANDBY_FACTS: &str = "
SELECT json_build_object(
  'is_standby', pg_is_in_recovery(),
  'lacking', ARRAY(SELECT name FROM pg_settings
    WHERE (name IN ('sync_replication_slots', 'hot_standby_feedback') AND setting <> 'on')
      OR (name = 'primary_slot_name' AND setting = '') OR (name = 'wal_level' AND setting <> 'logical') ORDER BY name),
  'has_slot', EXISTS (SELECT FROM pg_replication_slots, given
    WHERE slot_name = given.slot AND NOT temporary AND wal_status <> 'lost'))";

#[derive(Deserialize)]
struct StandbyFacts {
    is_standby: bool,
    lacking: Vec<String>,
    has_slot: bool,
}

/// The warnings that the primary's set-up deserves, each with its remedy.
pub(crate) fn warnings_of(setup: &DatabaseSetup, options: &RelayOptions) -> Vec<String> {
    let mut warnings = replication_warnings(&setup.server, options);
    warnings.extend(move_warning(setup, options));
    warnings
}

fn replication_warnings(server: &ServerFacts, options: &RelayOptions) -> Vec<String> {
    let replicas = &server.replicas;
    let slot = options.slot();
    let mut warnings = Vec::new();
    if lists_relay(&replicas.synchronous_names) {
        warnings.push(format!(
            "synchronous_standby_names is '{}', so any reader of a slot can stand in for a synchronous \
             standby; the relay avoids that by pausing its stream each minute; list the standbys by name",
            replicas.synchronous_names
        ));
    }
    for absent in &replicas.absent_slots {
        warnings.push(format!(
            "synchronized_standby_slots has {absent}, which no standby reads, so PostgreSQL holds all rows \
             back; start that standby, or remove its slot from the setting"
        ));
    }
    let is_synchronous = !replicas.synchronous_names.is_empty();
    if !replicas.has_standby && !is_synchronous && !options.database.has_several_hosts() {
        return warnings;
    }
    if !server.has_failover_slots() {
        warnings.push(format!(
            "slot {slot} does not survive a failover, unless a tool such as Patroni or pg_failover_slots \
             copies it to the standby; PostgreSQL 17 does that itself"
        ));
    }
    if !is_synchronous && !replicas.has_synchronized_slots {
        let setting = match server.has_failover_slots() {
            true => "synchronized_standby_slots or synchronous_standby_names",
            false => "synchronous_standby_names",
        };
        warnings.push(format!(
            "rows are relayed before a standby has them, so a failover can lose relayed rows, and stop \
             the relay; set {setting}"
        ));
    }
    warnings
}

fn move_warning(setup: &DatabaseSetup, options: &RelayOptions) -> Option<String> {
    let table = &setup.table;
    let partitioning = table.partitioning.as_ref()?;
    let has_deletions =
        setup.publication.as_ref().map_or(table.can_show_moves(), |found| found.has_deletions);
    let mut remedies = Vec::new();
    if !partitioning.identifies_rows {
        remedies.push(format!("give it a primary key with the column {}", options.columns.id));
    }
    if !has_deletions {
        let publication = escape_identifier(&options.publication());
        remedies
            .push(format!("run: ALTER PUBLICATION {publication} SET (publish = 'insert, delete'), which a relay that has run must accept with --accept-publication"));
    }
    (!remedies.is_empty()).then(|| {
        format!(
            "an UPDATE of {} that moves a row of {} to another partition relays it again; to prevent that, {}",
            partitioning.key.join(" or "),
            table.name,
            remedies.join(", and then ")
        )
    })
}

/// Asks the other hosts of `--database` whether the relay could continue on them.
pub(crate) async fn standby_warnings(
    primary: &DatabaseAddress,
    setup: &DatabaseSetup,
    options: &RelayOptions,
) -> Vec<String> {
    let slot = options.slot();
    if !setup.server.has_failover_slots() {
        return Vec::new();
    }
    if !options.database.has_several_hosts() {
        let advice = format!(
            "slot {slot} survives a failover only to a standby with sync_replication_slots = on; add the \
             standby's host to --database to check that"
        );
        return setup.server.replicas.has_standby.then_some(advice).into_iter().collect();
    }
    let warning = async |host: DatabaseAddress| {
        let asked = timeout(STANDBY_CHECK_TIME_MAX, Box::pin(ask_standby(&host, &slot))).await;
        let flaw = match asked {
            Err(_) => "it does not answer".to_owned(),
            Ok(Err(error)) => error.to_string(),
            Ok(Ok(facts)) if !facts.is_standby => "it is a second primary".to_owned(),
            Ok(Ok(facts)) if !facts.lacking.is_empty() => {
                format!("set {} there", facts.lacking.join(", "))
            }
            Ok(Ok(facts)) if setup.slot.is_some() && !facts.has_slot => format!(
                "it has no lasting copy of slot {slot} yet; if that stays so, check that its \
                 primary_conninfo has a dbname"
            ),
            Ok(Ok(_)) => return None,
        };
        Some(format!("the relay could not continue after a failover to {host}: {flaw}"))
    };
    let others = options.database.hosts().filter(|host| !host.is_same_host(primary));
    join_all(others.map(warning)).await.into_iter().flatten().collect()
}

async fn ask_standby(host: &DatabaseAddress, slot: &str) -> OutboxResult<StandbyFacts> {
    let mut queries = connect(host, ConnectionPurpose::Queries).await?;
    let slot = escape_literal(slot);
    queries.json(&format!("WITH given AS (SELECT {slot}::name AS slot) {STANDBY_FACTS}")).await
}

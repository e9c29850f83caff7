//! The relay of an outbox table, through kills, a frozen predecessor, a restore, and the promotion of a standby.
//!
//! X1: the topic has exactly the rows that the database has committed, each once and in commit order.
//! X2: none of these faults stops the relay.
//!
//! | Module | Task |
//! | --- | --- |
//! | `database` | the WAL, the slot and the standby of a PostgreSQL |
//! | `server` | its replies to the relay's statements, and the stream of its slot |

mod database;
mod server;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use ottla_env::delay;
use ottla_outbox::{
    DatabaseAddress, ExistingRows, OutboxColumns, OutboxErrorKind, RelayMonitor, RelayOptions,
    run_relay,
};

use self::database::{Database, SharedDatabase};
use super::guests::{FREEZE_MS, RESTART_PAUSE, text_of};
use super::schemas::slow_archive;
use super::steps::small_cluster;
use super::{RuleDefect, Scenario};
use crate::nodes::failures::RETURN_MS_MAX;
use crate::nodes::layout::ClientSet;
use crate::nodes::lock;
use crate::nodes::world::World;
use crate::protocol::checker::Violation;

const TOPIC: &str = "relayed";

/// The port of the first primary. That of its standby follows.
const PORT: u16 = 5432;

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "relay_through_kills",
        layout: || small_cluster(3, ClientSet::Producers),
        run: World::relay_through_kills,
        defect: Some((RuleDefect::PositionStoredApart, "X1")),
    },
    Scenario {
        name: "relay_through_a_restore",
        layout: slow_archive,
        run: World::relay_through_restore,
        defect: Some((RuleDefect::ArchiveNotAwaited, "X2")),
    },
    Scenario {
        name: "relay_through_a_promotion",
        layout: || small_cluster(1, ClientSet::Producers),
        run: World::relay_through_promotion,
        defect: Some((RuleDefect::StandbyNotAwaited, "X2")),
    },
];

/// The database and its relays.
#[derive(Clone)]
struct OutboxSite {
    database: SharedDatabase,
    options: Arc<RelayOptions>,
    /// The number of the newest relay. Earlier ones end when they are fenced.
    relay: Arc<AtomicU32>,
    violation: Arc<std::sync::Mutex<Option<Violation>>>,
}

fn relay_options(primary: SocketAddr) -> RelayOptions {
    let standby = SocketAddr::new(primary.ip(), PORT + 1);
    let url = format!("postgres://relay@{primary},{standby}/shop?sslmode=disable");
    RelayOptions {
        database: DatabaseAddress::parse(&url, &|_| None).expect("it is a URL"),
        table: "outbox".to_owned(),
        name: "outbox".to_owned(),
        slot: None,
        publication: None,
        accepted_publication: None,
        topic: TOPIC.parse().expect("it is a name"),
        columns: OutboxColumns {
            id: "id".to_owned(),
            key: "id".to_owned(),
            event_type: None,
            payload: "id".to_owned(),
            headers: Vec::new(),
        },
        // The table is empty until the slot streams.
        existing_rows: Some(ExistingRows::Skip),
        adopts_slot: false,
        deletes: false,
        dead_letter_topic: None,
        // The backlog of an outage needs several appends.
        batch_bytes: 64 << 10,
        kept_wal_time: Duration::ZERO,
        start_timeout: Duration::from_secs(30),
    }
}

impl OutboxSite {
    async fn keep_relaying(self, bootstrap: String, relay: u32) {
        let monitor = RelayMonitor::default();
        while self.relay.load(Ordering::SeqCst) == relay {
            if let Ok(ottla) = ottla_library::connect(&bootstrap).await
                && let Err(error) =
                    run_relay(&ottla, &self.options, &monitor, std::future::pending()).await
                && error.kind() != OutboxErrorKind::Fenced
            {
                lock(&self.violation).get_or_insert(format!("X2: the relay has stopped: {error}"));
                return;
            }
            delay(RESTART_PAUSE).await;
        }
    }
}

impl World {
    fn relay_through_kills(&mut self) -> Result<(), Violation> {
        let site = self.begin_outbox()?;
        let [host, spare] = self.guest_hosts();
        self.kill_leader();
        self.until_relayed(&site)?;
        for fault in [Self::kill_broker, Self::lose_power] {
            fault(self);
            self.until_nodes_run()?;
            self.start_relay(host, &site)?;
        }
        let wakes_ms = self.now_ms + FREEZE_MS;
        self.servers[host].frozen_until_ms = wakes_ms;
        self.start_relay(spare, &site)?;
        self.pass(wakes_ms.saturating_sub(self.now_ms))?;
        self.until_relayed(&site)?;
        self.audit_outbox(&site)
    }

    fn relay_through_restore(&mut self) -> Result<(), Violation> {
        let site = self.begin_outbox()?;
        // The archive has the topic and a position.
        self.pass(12_000)?;
        self.until_relayed(&site)?;
        self.lose_all_disks();
        self.until_restored()?;
        self.start_relay(self.guest_hosts()[0], &site)?;
        self.audit_outbox(&site)
    }

    fn relay_through_promotion(&mut self) -> Result<(), Violation> {
        let site = self.begin_outbox()?;
        self.within(RETURN_MS_MAX, "the standby lacks the slot", |_| {
            lock(&site.database).has_copied_slot()
        })?;
        // The primary then has commits that its standby never gets.
        lock(&site.database).is_standby_cut_off = true;
        self.pass(2_000)?;
        lock(&site.database).promote();
        self.until_relayed(&site)?;
        self.audit_outbox(&site)
    }

    fn begin_outbox(&mut self) -> Result<OutboxSite, Violation> {
        self.begin()?;
        self.create_guest_topic(TOPIC, 1)?;
        let primary = SocketAddr::new(self.layout.clients[0].address, PORT);
        let database = Database::new(!self.has(RuleDefect::StandbyNotAwaited));
        let process = &self.zones[0].process;
        process.spawn(database::run(Arc::clone(&database)));
        for timeline in [1, 2] {
            let address = SocketAddr::new(primary.ip(), PORT + timeline as u16 - 1);
            process.spawn(server::listen(address, timeline, Arc::clone(&database)));
        }
        let site = OutboxSite {
            database,
            options: Arc::new(relay_options(primary)),
            relay: Arc::default(),
            violation: Arc::default(),
        };
        self.start_relay(self.guest_hosts()[0], &site)?;
        Ok(site)
    }

    fn start_relay(&mut self, host: usize, site: &OutboxSite) -> Result<(), Violation> {
        let relay = site.relay.fetch_add(1, Ordering::SeqCst) + 1;
        self.servers[host].spawn_local(site.clone().keep_relaying(self.bootstrap(), relay));
        self.until_relayed(site)
    }

    /// Runs until the slot has passed the present end of the WAL.
    fn until_relayed(&mut self, site: &OutboxSite) -> Result<(), Violation> {
        let end = lock(&site.database).wal_end;
        self.until_confirmed(site, end + 1)?;
        // The next fault meets the relay at any point of an append.
        let pause_ms = self.random.below(500);
        self.pass(pause_ms)
    }

    fn until_confirmed(&mut self, site: &OutboxSite, lsn: u64) -> Result<(), Violation> {
        self.within(2 * RETURN_MS_MAX, "the relay stands still", |_| {
            lock(&site.database).slot >= Some(lsn) || lock(&site.violation).is_some()
        })?;
        lock(&site.violation).take().map_or(Ok(()), Err)
    }

    fn audit_outbox(&mut self, site: &OutboxSite) -> Result<(), Violation> {
        lock(&site.database).is_application_stopped = true;
        let end = lock(&site.database).wal_end;
        self.until_confirmed(site, end)?;
        let records: Vec<String> = self.read_guest_topic(TOPIC)?.iter().map(text_of).collect();
        let rows: Vec<String> = lock(&site.database).rows().map(|id| id.to_string()).collect();
        if records == rows {
            return Ok(());
        }
        let same = records.iter().zip(&rows).take_while(|(record, row)| record == row).count();
        let record = records.get(same);
        Err(format!("X1: record {same} is {record:?}, and that row is {:?}", rows.get(same)))
    }
}

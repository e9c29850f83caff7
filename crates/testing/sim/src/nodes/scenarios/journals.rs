//! Brokers stage their flushes in journals, while zones, disks, the store and the members of the control plane change.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use ottla_control_api::Query;
use ottla_format::archive::ArchivePiece;
use ottla_format::command::{Command, CommandBody};
use ottla_format::feature_level::JOURNALS_FROM;
use ottla_format::raft_entry::EntryContent;
use tokio::sync::oneshot;

use super::steps::HARM_MS;
use super::{RuleDefect, Scenario};
use crate::nodes::failures::RETURN_MS_MAX;
use crate::nodes::fault_events::Repair;
use crate::nodes::layout::{ClientSet, Layout};
use crate::nodes::lock;
use crate::nodes::world::World;
use crate::protocol::checker::Violation;

/// The batches of a journal have left its disk after this time.
const REMOVED_MS: u64 = 25_000;

/// Several rounds of the archive.
const ROUNDS_MS: u64 = 3_000;

/// A change of the members has ended after this time.
const MEMBERS_MS_MAX: u64 = 60_000;

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "staged_for_all_zones",
        layout: with_consumers,
        run: World::read_staged_in_all_zones,
        defect: None,
    },
    Scenario {
        name: "staged_in_lost_zones",
        layout: in_three_zones,
        run: World::lose_each_zone,
        defect: None,
    },
    Scenario {
        name: "staged_behind_a_cut",
        layout: with_owner_checker_only,
        run: World::lose_zone_behind_cut,
        defect: Some((RuleDefect::ReceiptsAssumed, "I-OWNER")),
    },
    Scenario {
        name: "staged_under_power_loss",
        layout: with_owner_checker_only,
        run: World::lose_power_with_staged_records,
        defect: Some((RuleDefect::JournalFreedEarly, "I-OWNER")),
    },
    Scenario {
        name: "journal_slow_or_full",
        layout: in_three_zones,
        run: World::stall_and_fill_journal,
        defect: None,
    },
    Scenario {
        name: "staged_among_new_voters",
        layout: with_spares,
        run: World::change_voters_under_staging,
        defect: None,
    },
    Scenario {
        name: "staged_after_upgrade",
        layout: at_level_15,
        run: World::upgrade_to_journals,
        defect: None,
    },
    Scenario {
        name: "restore_of_staged_records",
        layout: with_owner_checker_only,
        run: World::restore_staged_records,
        defect: Some((RuleDefect::RestoreForgetsUploads, "I-OWNER")),
    },
    Scenario {
        name: "restore_of_staged_offsets",
        layout: with_owner_checker_only,
        run: World::restore_staged_records,
        defect: Some((RuleDefect::RestoreInventsRecords, "I-ONE")),
    },
];

/// Three voters, so many spare controllers, and a broker with its clients in each zone.
fn staging(spares: usize, set: ClientSet) -> Layout {
    let mut layout = Layout::cluster_of((3, spares), 3, 3);
    layout.clients.iter_mut().for_each(|clients| clients.set = set);
    for server in &mut layout.servers {
        server.stages_all = true;
        server.snapshot_entries = 500;
    }
    layout
}

fn with_consumers() -> Layout {
    staging(0, ClientSet::All)
}

fn in_three_zones() -> Layout {
    staging(0, ClientSet::Producers)
}

fn with_spares() -> Layout {
    staging(2, ClientSet::Producers)
}

/// The other checkers allow for no lost record.
fn with_owner_checker_only() -> Layout {
    Layout { has_one_history: false, ..in_three_zones() }
}

fn at_level_15() -> Layout {
    let mut layout = in_three_zones();
    layout
        .servers
        .iter_mut()
        .for_each(|server| server.set(("OTTLA__NODE__FEATURE_LEVEL_MAX", "15")));
    layout
}

impl World {
    pub(super) fn staged_bytes(&self) -> u64 {
        self.total(|metrics| metrics.inline().staged_bytes.get())
    }

    /// Turns the inline route on, and runs until the broker at this place has been told of a further staged flush.
    fn until_staged_by(&mut self, broker: usize) -> Result<(), Violation> {
        let staged = |world: &Self| {
            world.servers[broker]
                .node()
                .map_or(0, |node| node.metrics().inline().staged_bytes.get())
        };
        self.until_inline()?;
        let before = staged(self);
        self.within(RETURN_MS_MAX, "no flush is staged", |world| staged(world) > before)
    }

    /// Runs until an acknowledged batch of this broker is staged, and in no object.
    fn until_only_in_journals(&mut self, broker: usize) -> Result<(), Violation> {
        for _ in 0..20 {
            self.until_staged_by(broker)?;
            self.pass(20)?;
            let id = self.servers[broker].node_id();
            let is_staged = self.leaders_state().is_some_and(|state| {
                state.staged_extents().any(|extent| extent.batch.place.author.broker == id)
            });
            if is_staged && self.owner.all_are_moved().is_err() {
                return Ok(());
            }
        }
        Err("L3: no acknowledged batch is staged".to_owned())
    }

    fn broker_in(&self, zone: usize) -> usize {
        self.layout.first_broker() + zone
    }

    /// Kills the nodes of a zone, and gives its controller an empty disk. The controllers are the first servers.
    fn lose_zone(&mut self, zone: usize) -> Result<(), Violation> {
        let broker = self.broker_in(zone);
        self.servers[broker].kill(true);
        self.lose_disk(zone);
        self.repair(Repair::HealNetwork);
        self.pass(ROUNDS_MS)?;
        self.start_all();
        self.within(MEMBERS_MS_MAX, "the disk is not replaced", |world| {
            world.members_are_settled().is_ok()
        })?;
        self.until_nodes_run()
    }

    /// Without a fault, no staged byte passes the Raft log, and the journals end up empty.
    fn read_staged_in_all_zones(&mut self) -> Result<(), Violation> {
        self.begin()?;
        self.until_staged_by(self.broker_in(0))?;
        self.pass(HARM_MS)?;
        self.end()?;
        let unstaged = self.total(|metrics| metrics.inline().unstaged_bytes.get());
        if unstaged * 20 > self.staged_bytes() {
            return Err(format!(
                "L3: the leader has unstaged {unstaged} of {} bytes",
                self.staged_bytes()
            ));
        }
        if self.total(|metrics| metrics.inline().pulled_bytes.get()) == 0 {
            return Err("L3: no consumer has read from the journal of another zone".to_owned());
        }
        self.pass(REMOVED_MS)?;
        self.owner.all_are_moved()?;
        match self.servers.iter().map(|server| server.journal_files()).sum() {
            0 => Ok(()),
            files => Err(format!("I-BOUND: the journals still have {files} files")),
        }
    }

    /// I-STAGED: each zone in turn is lost with its disk, just after its broker has acknowledged staged records.
    fn lose_each_zone(&mut self) -> Result<(), Violation> {
        self.begin()?;
        for zone in 0..3 {
            self.until_only_in_journals(self.broker_in(zone))?;
            self.lose_zone(zone)?;
            self.until_all_progress(RETURN_MS_MAX)?;
        }
        self.end_with_move()
    }

    /// I-STAGED: the broker in the leader's zone reaches no far holder. Its zone is lost just after it has acknowledged.
    fn lose_zone_behind_cut(&mut self) -> Result<(), Violation> {
        self.begin()?;
        let zone = self.leader().ok_or("L3: there is no leader")?;
        let broker = self.broker_in(zone);
        self.until_staged_by(broker)?;
        let far: Vec<_> =
            (0..3).filter(|at| *at != zone).map(|at| self.servers[at].address()).collect();
        self.shared.network.cut(&[self.servers[broker].address()], &far);
        self.pass(500)?;
        let committed = |world: &Self| {
            world.servers[broker]
                .node()
                .map_or(0, |node| node.metrics().inline().flushes.with(["committed"]).get())
        };
        let before = committed(self);
        self.within(HARM_MS, "the broker commits no flush", |world| committed(world) > before)?;
        self.pass(20)?;
        self.lose_zone(zone)?;
        self.end()
    }

    /// I-KEPT: the journals alone have acknowledged records when all machines lose their power.
    fn lose_power_with_staged_records(&mut self) -> Result<(), Violation> {
        self.begin()?;
        for zone in 0..2 {
            self.until_only_in_journals(self.broker_in(zone))?;
            self.servers.iter_mut().for_each(|server| server.kill(true));
            if self.has(RuleDefect::JournalFreedEarly) {
                self.servers.iter().for_each(|server| server.empty_journal());
            }
            self.start_all();
            self.until_nodes_run()?;
            self.pass(ROUNDS_MS)?;
        }
        self.end()
    }

    /// Brokers keep acknowledging inline while one follower stands still, and while no journal has room.
    fn stall_and_fill_journal(&mut self) -> Result<(), Violation> {
        self.begin()?;
        let follower = (self.leader().ok_or("L3: there is no leader")? + 1) % 3;
        self.until_staged_by(self.broker_in(follower))?;
        self.servers[follower].frozen_until_ms = self.now_ms + HARM_MS;
        self.pass(ROUNDS_MS)?;
        for other in [follower + 1, follower + 2] {
            self.until_staged_by(self.broker_in(other % 3))?;
        }
        if self.now_ms > self.servers[follower].frozen_until_ms {
            return Err("L4: the other zones stage nothing while a journal stands still".to_owned());
        }
        self.until_staged_by(self.broker_in(follower))?;
        // Their files go while nothing is written, and they can make no new ones.
        self.client().set_idle(true);
        self.pass(REMOVED_MS + ROUNDS_MS)?;
        self.shared.are_disks_full.store(true, Ordering::SeqCst);
        self.client().set_idle(false);
        let staged = self.staged_bytes();
        let failures =
            |world: &Self| world.total(|metrics| metrics.inline().staging_failures.get());
        let before = failures(self);
        self.within(RETURN_MS_MAX, "no journal refuses a flush", |world| failures(world) > before)?;
        self.until_inline()?;
        self.until_all_progress(RETURN_MS_MAX)?;
        if self.staged_bytes() > staged {
            return Err("I-BOUND: a journal has filled its disk".to_owned());
        }
        self.shared.are_disks_full.store(false, Ordering::SeqCst);
        self.until_staged_by(self.broker_in(0))?;
        self.end_with_move()
    }

    /// I-HELD: no extent is staged while there are more than three voters.
    fn change_voters_under_staging(&mut self) -> Result<(), Violation> {
        self.begin()?;
        for _ in 0..2 {
            if self.voters() == 3 {
                self.until_only_in_journals(self.broker_in(0))?;
            }
            self.change_number_of_controllers();
            let deadline_ms = self.now_ms + MEMBERS_MS_MAX;
            let mut end_ms = u64::MAX;
            while self.now_ms < end_ms.min(deadline_ms) {
                self.turn()?;
                let has_staged =
                    self.leaders_state().is_some_and(|state| state.oldest_staged().is_some());
                if has_staged && self.voters() > 3 {
                    return Err(
                        "I-HELD: an extent is staged among more than three voters".to_owned()
                    );
                }
                if self.members_are_settled().is_ok() {
                    end_ms = end_ms.min(self.now_ms + ROUNDS_MS);
                }
            }
            self.members_are_settled()?;
        }
        self.until_staged_by(self.broker_in(0))?;
        self.end_with_move()
    }

    /// The voters in the leader's applied membership; 0 without a leader.
    fn voters(&self) -> usize {
        let node = self.leader().and_then(|at| self.servers[at].controller());
        let sets = node.map(|node| node.controller().membership().voters).unwrap_or_default();
        sets.into_iter().flatten().collect::<std::collections::BTreeSet<_>>().len()
    }

    /// Nothing is staged before the feature level is raised, so each node can go back until then.
    fn upgrade_to_journals(&mut self) -> Result<(), Violation> {
        self.begin()?;
        for level in [JOURNALS_FROM.0, JOURNALS_FROM.0 - 1, JOURNALS_FROM.0] {
            for at in 0..self.servers.len() {
                self.shut_down(at)?;
                self.servers[at].set_feature_level_max(level);
                self.start_again(at);
                self.until_nodes_run()?;
            }
            self.until_inline()?;
            self.pass(ROUNDS_MS)?;
            if self.staged_bytes() > 0
                || self.servers.iter().any(|server| server.journal_files() > 0)
            {
                return Err("I-STAGED: a flush is staged below its feature level".to_owned());
            }
        }
        self.propose_at_leader(CommandBody::RaiseFeatureLevel { to: JOURNALS_FROM });
        self.until_staged_by(self.broker_in(0))?;
        self.end_with_move()
    }

    /// I-WHOLE: a restore has every record that the leader has confirmed as archived, at its offset.
    fn restore_staged_records(&mut self) -> Result<(), Violation> {
        self.begin()?;
        self.until_staged_by(self.broker_in(0))?;
        self.pass(ROUNDS_MS)?;
        self.until_only_in_journals(self.broker_in(1))?;
        let confirmed = self.owner.mark();
        self.confirm_archived()?;
        self.client().stop_producers();
        self.lose_all_disks();
        self.owner.accept_loss_since(&confirmed);
        if self.has(RuleDefect::RestoreForgetsUploads) {
            self.change_last_uploads(|command| *command = CommandBody::Tick);
        }
        if self.has(RuleDefect::RestoreInventsRecords) {
            self.change_last_uploads(exchange_batches);
        }
        self.within(RETURN_MS_MAX, "the restore has not ended", |world| {
            world.operator.restore.is_none()
        })?;
        self.until_nodes_run()?;
        let read = self.read_acknowledged(self.layout.servers[self.broker_in(0)].kafka_address());
        self.owner.all_are_in_place().and(read)
    }

    /// Runs until the leader says that the archive has all present entries.
    fn confirm_archived(&mut self) -> Result<(), Violation> {
        let leader = &self.servers[self.leader().ok_or("L3: there is no leader")?];
        let control = leader.controller().ok_or("L3: the leader has ended")?.controller().api();
        let (sender, mut answer) = oneshot::channel();
        leader.spawn(async move { drop(sender.send(control.query(Query::Archived(None)).await)) });
        loop {
            self.turn()?;
            match answer.try_recv() {
                Ok(Ok(ottla_control_api::QueryResult::Archived(None))) => return Ok(()),
                Ok(other) => return Err(format!("L3: the archive is not confirmed: {other:?}")),
                Err(_) => {}
            }
        }
    }

    /// Changes the commits of uploads in the last pieces of the archive.
    fn change_last_uploads(&self, change: fn(&mut CommandBody)) {
        let mut bucket = lock(&self.shared.bucket);
        let stored = bucket.objects.values_mut().map(|(bytes, _)| bytes);
        let mut pieces: Vec<_> =
            stored.filter_map(|bytes| Some((ArchivePiece::decode(bytes).ok()?, bytes))).collect();
        pieces.sort_by_key(|(piece, _)| piece.first);
        for (mut piece, bytes) in pieces.into_iter().rev().take(2) {
            for entry in &mut piece.entries {
                let EntryContent::Command(encoded) = &mut entry.payload else { continue };
                let mut command = Command::decode(encoded).expect("the archive is intact");
                if matches!(command.body, CommandBody::CommitUpload(_)) {
                    change(&mut command.body);
                    let mut changed = Vec::new();
                    command.encode(&mut changed);
                    *encoded = changed.into();
                }
            }
            *bytes = Bytes::from(piece.encode());
        }
    }
}

/// Gives each batch of an upload the position of the next one.
fn exchange_batches(command: &mut CommandBody) {
    let CommandBody::CommitUpload(upload) = command else { return };
    let mut positions: Vec<_> = upload.batches.iter().map(|batch| batch.position).collect();
    positions.rotate_left(1);
    upload
        .batches
        .iter_mut()
        .zip(positions)
        .for_each(|(batch, position)| batch.position = position);
}

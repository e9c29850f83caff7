//! Registration, fencing, draining and forgetting of brokers.
//!
//! Compactors register in the same way, without endpoints for clients.

use std::sync::Arc;

use ottla_control_api::view::Change;
use ottla_format::command::{EndSession, RegisterBroker, RegisterRefusal};
use ottla_format::feature_level::FeatureLevel;
use ottla_format::state::{BrokerEntry, BrokerStatus, Counters, DepartureEntry, ReplacedProcess};
use ottla_model::{BrokerAuthor, BrokerEpoch, ObjectSeq};

use crate::State;
use crate::semantics::{DEPARTURES_FROM, REPLACED_NONCES_MAX};
use crate::view_changes::ViewChanges;

impl State {
    /// Assigns a new broker epoch, which fences the older ones of the id. A repeated registration
    /// of the newest process gets the same epoch again. A process that was fenced while it was draining drains
    /// on: it was frozen or cut off, and nobody has undrained it.
    pub(super) fn register_broker(
        &mut self,
        register: &RegisterBroker,
        changes: &mut ViewChanges,
    ) -> Result<BrokerEpoch, RegisterRefusal> {
        let RegisterBroker { broker, nonce, ref profile } = *register;
        let level = self.feature_level();
        if profile.is_too_old_for(level) {
            return Err(RegisterRefusal::UnknownFeatureLevel { level });
        }
        let (mut replaced, mut forgotten) = (Vec::new(), BrokerEpoch(0));
        let mut status = BrokerStatus::Live;
        if let Some(newest) = self.brokers.get(broker).map(|broker| broker.entry()) {
            if newest.nonce == nonce && !newest.status.is_fenced() {
                return Ok(newest.epoch);
            }
            if newest.replaced.iter().any(|process| process.nonce == nonce) {
                return Err(RegisterRefusal::ReplacedByNewer);
            }
            replaced.clone_from(&newest.replaced);
            if newest.nonce == nonce {
                if newest.status == BrokerStatus::FencedDraining {
                    status = BrokerStatus::Draining;
                }
            } else {
                let is_known = profile.feature_level != FeatureLevel::NONE;
                let epoch = if is_known { newest.epoch } else { BrokerEpoch(0) };
                replaced.push(ReplacedProcess { nonce: newest.nonce, epoch });
            }
            let surplus = replaced.len().saturating_sub(REPLACED_NONCES_MAX);
            let epochs = replaced.drain(..surplus).map(|process| process.epoch);
            forgotten = epochs.fold(newest.forgotten, BrokerEpoch::max);
        }
        let epoch = self.tracker.counters.next_broker_epoch;
        self.tracker.counters.next_broker_epoch = BrokerEpoch(epoch.0 + 1);
        let entry = BrokerEntry {
            epoch,
            nonce,
            profile: Arc::clone(profile),
            status,
            next: ObjectSeq(0),
            frontier: ObjectSeq(0),
            replaced,
            forgotten,
        };
        let info = self.brokers.register(broker, entry, &mut self.tracker);
        self.departures.set(broker, None, &mut self.tracker);
        changes.push(Change::Broker(info));
        // No client has seen a leader before the first broker of a cluster.
        if epoch != Counters::START.next_broker_epoch {
            self.presence_changed(broker, changes);
        }
        Ok(epoch)
    }

    pub(super) fn fence_broker(&mut self, &author: &BrokerAuthor, changes: &mut ViewChanges) {
        self.end_epoch(author, None, changes);
        if self.brokers.fenced(author).is_some()
            && let Some(departure) = self.departures.get(author.broker)
        {
            let left = DepartureEntry { vanished_after: None, ..departure };
            self.departures.set(author.broker, Some(left), &mut self.tracker);
        }
    }

    /// Fences a broker that vanished. One that has left meanwhile stays one that left.
    pub(super) fn expire_session(
        &mut self,
        &author: &BrokerAuthor,
        &newest_epoch: &BrokerEpoch,
        changes: &mut ViewChanges,
    ) {
        self.end_epoch(author, Some(newest_epoch), changes);
    }

    fn end_epoch(
        &mut self,
        author: BrokerAuthor,
        vanished_after: Option<BrokerEpoch>,
        changes: &mut ViewChanges,
    ) {
        if !self.brokers.fence(author, &mut self.tracker) {
            return;
        }
        changes.push(Change::BrokerGone(author.broker));
        if self.feature_level() >= DEPARTURES_FROM {
            let departure = DepartureEntry { at: self.time(), vanished_after };
            self.departures.set(author.broker, Some(departure), &mut self.tracker);
        }
        self.presence_changed(author.broker, changes);
    }

    /// Forgets absent brokers. That is safe at any time: an unknown epoch is fenced, none is assigned twice,
    /// and the sweep keeps the nonces.
    pub(super) fn forget_brokers(&mut self, authors: &[BrokerAuthor], changes: &mut ViewChanges) {
        let is_change = authors.iter().any(|author| self.brokers.fenced(*author).is_some());
        let Self { brokers, departures, expiry_delays, tracker, .. } = self;
        for author in authors {
            if let Some(last) = brokers.forget(*author, tracker) {
                departures.forget(author.broker, &last, tracker);
            }
        }
        expiry_delays.retain_brokers(|id| brokers.get(id).is_some(), tracker);
        if is_change {
            self.membership_changed(changes);
        }
    }

    pub(super) fn declare_offsets_retention(
        &mut self,
        &author: &BrokerAuthor,
        &retention_ms: &i64,
        _: &mut ViewChanges,
    ) {
        let Self { brokers, expiry_delays, tracker, .. } = self;
        if brokers.unfenced(author).is_some() {
            expiry_delays.set_offsets_retention(author.broker, Some(retention_ms), tracker);
            expiry_delays.retain_brokers(|id| brokers.get(id).is_some(), tracker);
        }
    }

    /// Fences a broker epoch, unless the decision of its leader is too old.
    pub(super) fn end_session(&mut self, end: &EndSession, changes: &mut ViewChanges) {
        if self.time() > end.until {
            return;
        }
        self.fence_broker(&end.author, changes);
    }

    pub(super) fn drain_broker(&mut self, &author: &BrokerAuthor, changes: &mut ViewChanges) {
        self.set_broker_status(author, BrokerStatus::Draining, changes);
    }

    pub(super) fn undrain_broker(&mut self, &author: &BrokerAuthor, changes: &mut ViewChanges) {
        self.set_broker_status(author, BrokerStatus::Live, changes);
    }

    pub(super) fn step_aside(&mut self, &author: &BrokerAuthor, changes: &mut ViewChanges) {
        let has_substitute = self.brokers.infos().any(|other| {
            other.author != author && !other.draining && other.profile.serves_clients()
        });
        if !has_substitute || !self.has_status(author, BrokerStatus::Live) {
            return;
        }
        self.set_broker_status(author, BrokerStatus::Aside, changes);
    }

    pub(super) fn step_back_in(&mut self, &author: &BrokerAuthor, changes: &mut ViewChanges) {
        if !self.has_status(author, BrokerStatus::Aside) {
            return;
        }
        self.set_broker_status(author, BrokerStatus::Live, changes);
    }

    fn has_status(&self, author: BrokerAuthor, status: BrokerStatus) -> bool {
        self.brokers.unfenced(author).is_some_and(|broker| broker.entry().status == status)
    }

    fn set_broker_status(
        &mut self,
        author: BrokerAuthor,
        status: BrokerStatus,
        changes: &mut ViewChanges,
    ) {
        if let Some(info) = self.brokers.set_status(author, status, &mut self.tracker) {
            changes.push(Change::Broker(info));
            self.move_leaders(changes);
        }
    }

    /// Whether the author registered with its feature level. That needs level 2, and so do the rules
    /// that depend on it.
    pub(super) fn has_feature_level(&self, author: BrokerAuthor) -> bool {
        let broker = self.brokers.unfenced(author);
        broker.is_some_and(|b| b.entry().profile.feature_level != FeatureLevel::NONE)
    }
}

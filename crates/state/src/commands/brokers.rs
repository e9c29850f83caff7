//! Registration, fencing and draining of brokers.
//!
//! Compactors register in the same way, without endpoints for clients.

use std::sync::Arc;

use ottla_control_api::view::Change;
use ottla_format::command::{CommandReply, EndSession, RegisterBroker, RegisterRefusal};
use ottla_format::feature_level::FeatureLevel;
use ottla_format::state::{BrokerEntry, BrokerStatus, ReplacedProcess};
use ottla_model::{BrokerAuthor, BrokerEpoch, ObjectSeq};

use crate::State;
use crate::semantics::REPLACED_NONCES_MAX;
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
        changes.push(Change::Broker(info));
        Ok(epoch)
    }

    pub(super) fn fence_broker(
        &mut self,
        &author: &BrokerAuthor,
        changes: &mut ViewChanges,
    ) -> CommandReply {
        if self.brokers.fence(author, &mut self.tracker) {
            changes.push(Change::BrokerGone(author.broker));
        }
        CommandReply::Done
    }

    /// Fences a broker epoch, unless the decision of its leader is too old.
    pub(super) fn end_session(
        &mut self,
        end: &EndSession,
        changes: &mut ViewChanges,
    ) -> CommandReply {
        if self.time() > end.until {
            return CommandReply::Done;
        }
        self.fence_broker(&end.author, changes)
    }

    pub(super) fn drain_broker(
        &mut self,
        &author: &BrokerAuthor,
        changes: &mut ViewChanges,
    ) -> CommandReply {
        self.set_broker_status(author, BrokerStatus::Draining, changes)
    }

    pub(super) fn undrain_broker(
        &mut self,
        &author: &BrokerAuthor,
        changes: &mut ViewChanges,
    ) -> CommandReply {
        self.set_broker_status(author, BrokerStatus::Live, changes)
    }

    fn set_broker_status(
        &mut self,
        author: BrokerAuthor,
        status: BrokerStatus,
        changes: &mut ViewChanges,
    ) -> CommandReply {
        if let Some(info) = self.brokers.set_status(author, status, &mut self.tracker) {
            changes.push(Change::Broker(info));
        }
        CommandReply::Done
    }

    /// Whether the author registered with its feature level. That needs level 2, and so do the rules
    /// that depend on it.
    pub(super) fn has_feature_level(&self, author: BrokerAuthor) -> bool {
        let broker = self.brokers.unfenced(author);
        broker.is_some_and(|b| b.entry().profile.feature_level != FeatureLevel::NONE)
    }
}

//! Broker epochs and the feature level of the naive model.

use ottla_format::command::*;
use ottla_model::*;

use super::{Epoch, Model};

impl Model {
    /// The feature level of the cluster.
    pub(in super::super) fn level(&self) -> FeatureLevel {
        self.levels.iter().max().copied().unwrap_or(FeatureLevel::NONE)
    }

    pub(in super::super) fn newest(&self, broker: BrokerId) -> Option<(BrokerEpoch, &Epoch)> {
        let newest = self.epochs.iter().rfind(|(_, (id, ..))| *id == broker);
        newest.map(|(number, (.., epoch))| (BrokerEpoch(*number), epoch))
    }

    pub(super) fn unfenced(&mut self, author: BrokerAuthor) -> Option<&mut Epoch> {
        let (id, _, epoch) = self.epochs.get_mut(&author.epoch.0)?;
        (*id == author.broker && !epoch.is_fenced).then_some(epoch)
    }

    pub(super) fn raise(&mut self, to: FeatureLevel) -> Result<(), LevelRefusal> {
        let current = self.level();
        if to < current {
            return Err(LevelRefusal::Lower { current });
        }
        for broker in (1..3).map(BrokerId) {
            let newest = self.newest(broker).map(|(_, epoch)| epoch).filter(|e| !e.is_fenced);
            let knows = newest.map_or(FeatureLevel::NONE, |epoch| epoch.knows);
            if knows != FeatureLevel::NONE && knows < to {
                return Err(LevelRefusal::Unknown { broker, knows });
            }
        }
        self.levels.push(to);
        self.move_configs();
        Ok(())
    }

    pub(super) fn register(
        &mut self,
        register: &RegisterBroker,
    ) -> Result<BrokerEpoch, RegisterRefusal> {
        let RegisterBroker { broker, nonce, ref profile } = *register;
        let (knows, level) = (profile.feature_level, self.level());
        if knows != FeatureLevel::NONE && knows < level {
            return Err(RegisterRefusal::UnknownFeatureLevel { level });
        }
        if let Some((newest, epoch)) = self.newest(broker) {
            let is_fenced = epoch.is_fenced;
            let of_broker = self.epochs.values().filter(|(id, ..)| *id == broker);
            let nonces: Vec<ProcessNonce> = of_broker.map(|(_, nonce, _)| *nonce).collect();
            let is_newest = nonces.last() == Some(&nonce);
            if is_newest && !is_fenced {
                return Ok(newest);
            }
            if !is_newest && nonces.contains(&nonce) {
                return Err(RegisterRefusal::ReplacedByNewer);
            }
            if let Some((.., epoch)) = self.epochs.get_mut(&newest.0) {
                epoch.is_fenced = true;
            }
        }
        let next = self.next_epoch();
        self.epochs.insert(next, (broker, nonce, Epoch { knows, ..Epoch::default() }));
        Ok(BrokerEpoch(next))
    }

    fn next_epoch(&self) -> u64 {
        self.epochs.keys().next_back().map_or(1, |last| last + 1)
    }

    /// No process of an id is known any more, if this is its newest epoch and fenced.
    pub(super) fn forget_broker(&mut self, author: BrokerAuthor) {
        let newest = self.newest(author.broker);
        if newest.is_some_and(|(number, epoch)| number == author.epoch && epoch.is_fenced) {
            let of_broker = self.epochs.values_mut().filter(|(id, ..)| *id == author.broker);
            of_broker.for_each(|(id, ..)| *id = BrokerId(-1));
        }
    }

    /// No process is known any more. From feature level 7 on, the next epoch is the first of a new history.
    pub(super) fn forget_brokers(&mut self) {
        for (broker, _, epoch) in self.epochs.values_mut() {
            (*broker, epoch.is_fenced) = (BrokerId(-1), true);
        }
        if self.level() >= FeatureLevel(7) {
            let histories = self.next_epoch() / BrokerEpoch::PER_HISTORY + 1;
            let last = histories * BrokerEpoch::PER_HISTORY - 1;
            let nobody = (BrokerId(-1), ProcessNonce(0), Epoch::default());
            self.epochs.insert(last, nobody);
        }
    }
}

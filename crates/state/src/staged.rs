//! Queries about staged extents.

use ottla_model::{AppliedIndex, BrokerAuthor, ObjectSeq};

use crate::{StagedExtent, State};

impl State {
    /// All staged extents, the oldest first.
    pub fn staged_extents(&self) -> impl Iterator<Item = &StagedExtent> {
        self.tracker.staged.iter()
    }

    /// The log entry of the oldest staged extent.
    pub fn oldest_staged(&self) -> Option<AppliedIndex> {
        self.tracker.staged.oldest()
    }

    /// The entry since which no state has had staged extents. `None`: this one has some.
    pub fn unstaged_since(&self) -> Option<AppliedIndex> {
        (self.tracker.staged.count() == 0).then_some(self.tracker.counters.staged_until)
    }

    /// The last entry that an archive certainly has, if it ends with the entry `end`. `None`: extents may be staged there.
    pub fn whole_up_to(&self, end: AppliedIndex) -> Option<AppliedIndex> {
        self.unstaged_since().filter(|since| *since <= end).map(|_| end.min(self.applied))
    }

    /// Whether no later command can store a flush of this author up to the number `last`.
    pub fn has_decided_flushes(&self, author: BrokerAuthor, last: ObjectSeq) -> bool {
        match self.brokers.unfenced(author) {
            Some(broker) => broker.inline_flush.as_ref().is_some_and(|flush| flush.seq >= last),
            // A follower can lag behind the registration.
            None => author.epoch < self.next_broker_epoch(),
        }
    }

    /// Whether an upload that ends with the flush `last` can still replace a staged extent.
    pub(crate) fn awaits_upload(&self, author: BrokerAuthor, last: ObjectSeq) -> bool {
        let mut places = self.staged_extents().map(|extent| extent.batch.place);
        !self.has_decided_flushes(author, last)
            || places.find(|place| place.author == author).is_some_and(|first| first.seq <= last)
    }
}

//! A watch of the state: what a broker follows, and where it begins.
//!
//! # Scope
//!
//! A watch follows either a broker's view or the security tables. Earlier versions know only the first scope: their
//! readers never get a message of the second, and their controllers refuse its start.
//!
//! # Interest
//!
//! A reader of the view gets every change of topics and brokers. Of partitions it gets those that it has an
//! interest in: the ones that its clients use. The interest begins with the partition's present offsets
//! ([`WatchEvent::Offsets`]). From then on no change of it is missed.
//!
//! # Resume
//!
//! Log entries have the same index and the same changes on every controller. A reader whose watch broke
//! therefore continues at another one from a [`WatchStart`]. The controller sends the changes that the
//! reader missed, or a whole view ([`WatchEvent::Reset`]) when it does not have them any more. A controller
//! that is behind the reader sends nothing until it has caught up.

use std::collections::BTreeSet;

use async_trait::async_trait;
use ottla_model::{AppliedIndex, PartitionId};

use crate::view::WatchEvent;

/// A watch. It ends when it is dropped.
#[async_trait]
pub trait Watch: Send + 'static {
    /// The next event; `None` when the control plane has stopped. A call that is cancelled loses none.
    async fn next(&mut self) -> Option<WatchEvent>;

    /// Changes the reader's interest. Does not wait.
    fn change_interest(&mut self, change: InterestChange);
}

/// Where a watch begins. The default is that of a reader without a view and without an interest.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WatchStart {
    /// The last log entry whose changes the reader has; `None` when it has no view yet.
    pub after: Option<AppliedIndex>,
    /// The partitions that it has an interest in.
    pub interest: BTreeSet<PartitionId>,
    /// The part of the state that it follows.
    pub scope: WatchScope,
}

/// The part of the state that a watch follows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WatchScope {
    /// Brokers, topics and the partitions of the reader's interest.
    #[default]
    View,
    /// SCRAM credentials, ACLs, quotas and delegation tokens. The tables are empty below feature level 10.
    Security,
}

/// A change of a reader's interest.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InterestChange {
    /// The partitions that it loses its interest in.
    pub ended: Vec<PartitionId>,
    /// The partitions that it becomes interested in, also when they are among the `ended` ones.
    pub begun: Vec<PartitionId>,
    /// The log entry that it waits for. It is told as soon as the state has applied it, and not only when
    /// something changes that it has an interest in.
    pub awaited: Option<AppliedIndex>,
}

impl WatchStart {
    /// Moves the start behind an event that the reader has received.
    pub fn advance(&mut self, event: &WatchEvent) {
        match event {
            WatchEvent::Reset(view) => self.after = Some(view.applied),
            WatchEvent::Changes { applied, .. } => self.after = Some(*applied),
            WatchEvent::Security(piece) if piece.is_last => self.after = Some(piece.applied),
            WatchEvent::Security(_) | WatchEvent::Offsets(_) => {}
        }
    }

    /// Changes the interest.
    pub fn change_interest(&mut self, change: &InterestChange) {
        for partition in &change.ended {
            self.interest.remove(partition);
        }
        self.interest.extend(&change.begun);
    }
}

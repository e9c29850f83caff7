//! The relay's messages to the server, which never let it count as a synchronous standby.
//!
//! PostgreSQL takes a connection for a standby if `synchronous_standby_names` matches its name, as `*` does, and its last
//! message had a flushed position. That same position is the only way to confirm a slot while it streams. So:
//!
//! * A relay that knows the setting to match confirms nothing. It ends its session at intervals, and advances the slot by SQL.
//! * The setting can change at any time. Each confirmation is therefore followed at once by a message without a flushed
//!   position, and it covers only WAL that the real standbys have. It can release no commit that they would not.

use ottla_env::Clock;

use crate::position::Lsn;
use crate::postgres::standby_status;

/// A position before all WAL. PostgreSQL would take 0 for no answer, and use that of another standby in its place.
const NOTHING: Lsn = Lsn(1);

/// The confirmations of one stream.
pub(crate) struct SlotFeedback {
    /// The slot is here.
    confirmed: Lsn,
    /// The slot may move to here.
    released: Lsn,
}

impl SlotFeedback {
    pub fn new(confirmed: Lsn) -> Self {
        Self { confirmed, released: confirmed }
    }

    /// Notes that the slot may move. Returns the confirmation, which a [`receipt`] must follow in the same write.
    pub fn release(&mut self, end: Lsn, is_listed: bool) -> Vec<u8> {
        self.released = end.max(self.released);
        let Some(end) = self.withheld().filter(|_| !is_listed) else { return Vec::new() };
        self.confirmed = end;
        standby_status([NOTHING, end, NOTHING], Clock::system().now(), false)
    }

    /// The released position that the slot has not been told.
    pub fn withheld(&self) -> Option<Lsn> {
        (self.released > self.confirmed).then_some(self.released)
    }
}

/// A message without a flushed position. A server that shuts down waits until it has the end of the WAL.
pub(crate) fn receipt(received: Lsn, wants_reply: bool) -> Vec<u8> {
    standby_status([received, Lsn(0), Lsn(0)], Clock::system().now(), wants_reply)
}

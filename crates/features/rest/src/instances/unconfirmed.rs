//! The delivered records that a client has not confirmed.
//!
//! A response may be lost in a socket, and a client may crash before it has processed one. The client confirms a response
//! with a later poll, or by giving up the partition. A request that arrived before the response confirms nothing of it.

use std::collections::VecDeque;

use ottla_model::Offset;
use tokio::time::Instant;

use crate::limits::INSTANCE_REQUESTS_MAX;

/// The unconfirmed responses with records of one partition, the oldest first. There are several only while polls overlap.
#[derive(Default)]
pub struct UnconfirmedRecords(VecDeque<UnconfirmedResponse>);

struct UnconfirmedResponse {
    /// The position before it.
    from: Offset,
    answered: Instant,
}

impl UnconfirmedRecords {
    /// The polls that can wait for an instance, and the running one.
    const RESPONSES_MAX: usize = INSTANCE_REQUESTS_MAX + 2;

    /// Adds a delivered response whose records begin at `from`.
    pub fn add(&mut self, from: Offset, answered: Instant) {
        let is_full = self.0.len() >= Self::RESPONSES_MAX;
        match self.0.back_mut().filter(|_| is_full) {
            Some(last) => *last = UnconfirmedResponse { from: last.from.min(from), answered },
            None => self.0.push_back(UnconfirmedResponse { from, answered }),
        }
    }

    /// Confirms the responses that precede a request.
    pub fn confirm(&mut self, request_arrived: Instant) {
        self.0.retain(|response| response.answered > request_arrived);
    }

    /// Confirms the records before a committed offset, so that no automatic commit goes back.
    pub fn note_commit(&mut self, committed: Offset, position: Option<Offset>) {
        if Some(committed) >= position {
            self.0.clear();
        }
        self.0.iter_mut().for_each(|response| response.from = response.from.max(committed));
    }

    /// The first unconfirmed offset; `None` if all records are confirmed.
    pub fn first(&self) -> Option<Offset> {
        self.0.iter().map(|response| response.from).min()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_poll_confirms_no_response_that_it_has_waited_for() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut records = UnconfirmedRecords::default();
        records.add(Offset(0), at(1));
        records.add(Offset(10), at(3));
        records.confirm(at(0));
        assert_eq!(records.first(), Some(Offset(0)));
        records.confirm(at(2));
        assert_eq!(records.first(), Some(Offset(10)));
        records.note_commit(Offset(15), Some(Offset(20)));
        assert_eq!(records.first(), Some(Offset(15)));
        records.note_commit(Offset(20), Some(Offset(20)));
        assert_eq!(records.first(), None);
    }
}

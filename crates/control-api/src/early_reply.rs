//! The reply to a command from a follower, which saves a broker outside the leader's zone one round trip.
//!
//! Of three voters, the leader and one follower are a majority. So a follower can know that an entry is committed before
//! the leader does. It applies the entry, and passes the reply to the command's broker, which takes the first reply that
//! it gets. `docs/adr/2027-01-05-a-follower-replies-first.md` has the safety argument.

use futures_util::stream::BoxStream;
use ottla_format::command::CommandBody;
use ottla_format::wire_value::{wire_enum, wire_struct};
use ottla_model::BrokerAuthor;

use crate::AppliedCommand;

/// The early replies to one broker, in the order of the log. Any of them may be missing.
pub type EarlyReplyStream = BoxStream<'static, EarlyReply>;

/// A series of commands that a broker epoch numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CommandSeries {
    /// Its inline flushes.
    Flushes,
    /// Its changes of deliveries.
    Deliveries,
}

/// The identity of a command that can get an early reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CommandKey {
    /// Its series.
    pub series: CommandSeries,
    /// Its broker epoch.
    pub author: BrokerAuthor,
    /// Its number in that series.
    pub sequence: u64,
}

/// See the module.
#[derive(Clone, Debug, PartialEq)]
pub struct EarlyReply {
    /// The command.
    pub key: CommandKey,
    /// The reply that the leader sends too.
    pub applied: AppliedCommand,
    /// The rest of the leader's lease of the bucket, in milliseconds, at a moment after the leader received the command.
    pub lease_ms: u64,
}

wire_enum!(CommandSeries, "series of commands", {
    1 Flushes,
    2 Deliveries,
});
wire_struct!(CommandKey { series, author, sequence });
wire_struct!(EarlyReply { key, applied, lease_ms });

impl CommandKey {
    /// `None` for a command that only the leader answers.
    pub fn of(command: &CommandBody) -> Option<Self> {
        let (series, author, sequence) = match command.content() {
            CommandBody::CommitInline(flush) => (CommandSeries::Flushes, flush.author, flush.seq.0),
            CommandBody::ChangeDeliveries(change) => {
                (CommandSeries::Deliveries, change.author, change.sequence)
            }
            _ => return None,
        };
        Some(Self { series, author, sequence })
    }
}

//! Samples of the command that changes the documents of a transactional id.

use ottla_model::{AppliedIndex, ProducerIdAndEpoch};

use super::*;

pub(super) fn samples() -> Vec<Command> {
    let expected = OwnedVersion { revision: AppliedIndex(300), nonce: u64::MAX, losses: 1 };
    let hold = OwnedHold { topic: TopicId(0xa), offsets: vec![Offset(0), Offset(500)] };
    let change = OwnedChange::new("source", expected).put("a", "value").remove("b");
    let commit = ChangeOwned {
        id: "orders".into(),
        nonce: 7,
        producer: Some(ProducerIdAndEpoch { id: ProducerId(9), epoch: ProducerEpoch(2) }),
        clears: false,
        user: 11,
        renews: true,
        change: change.holding(vec![hold]).into(),
    };
    let change = Box::new(OwnedChange::new("", expected));
    let deletion = ChangeOwned { producer: None, clears: true, change, ..commit.clone() };
    timed([commit, deletion].map(CommandBody::ChangeOwned).into())
}

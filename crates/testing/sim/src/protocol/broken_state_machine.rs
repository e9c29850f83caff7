//! State machines that lack a check, made from the real one. Before a command is applied, the
//! broker's record is rewritten such that the command passes the check.

use std::collections::BTreeMap;

use ottla_control_plane::state::State;
use ottla_control_plane::state::load::{StateIdentity, StateLoader};
use ottla_control_plane::state::records::RecordDigest;
use ottla_format::command::{
    AbandonObject, Command, CommandBody, CommandReply, CommitObject, CommitObjects, ObjectOutcome,
};
use ottla_format::state::{BrokerEntry, BrokerStatus, StateRecord};
use ottla_model::{AppliedIndex, BrokerAuthor, BrokerId, ObjectSeq};

use crate::protocol::Defect;

/// The memory of a broken state machine beside the state.
#[derive(Debug, Default)]
pub(crate) struct BrokenStateMachine {
    outcomes: BTreeMap<(BrokerAuthor, ObjectSeq), ObjectOutcome>,
    epochs: BTreeMap<BrokerAuthor, BrokerEntry>,
}

/// The records of a broker's newest epoch.
type BrokerRecords = (BrokerEntry, Vec<(ObjectSeq, ObjectOutcome)>);

fn broker_records(state: &State, broker: BrokerId) -> Option<BrokerRecords> {
    let mut entry = None;
    let mut outcomes = Vec::new();
    for record in records(state) {
        match record {
            StateRecord::Broker(id, found) if id == broker => entry = Some(found),
            StateRecord::Outcome(id, seq, outcome) if id == broker => outcomes.push((seq, outcome)),
            _ => {}
        }
    }
    Some((entry?, outcomes))
}

fn records(state: &State) -> impl Iterator<Item = StateRecord> + '_ {
    state.records().map(|(key, value)| {
        StateRecord::decode(&key, &value).expect("a state's own records can be read")
    })
}

/// The same state with other records of a broker.
fn with_records(state: &State, broker: BrokerId, (entry, outcomes): BrokerRecords) -> State {
    let mut all: Vec<StateRecord> = records(state)
        .filter(|record| match record {
            StateRecord::Broker(id, _) | StateRecord::Outcome(id, _, _) => *id != broker,
            _ => true,
        })
        .collect();
    all.push(StateRecord::Broker(broker, entry));
    all.extend(outcomes.into_iter().map(|(seq, o)| StateRecord::Outcome(broker, seq, o)));
    loaded(all, state.identity())
}

/// The same state with the entry at `index` still to be applied.
fn before(state: &State, index: AppliedIndex) -> State {
    let identity = StateIdentity { applied: AppliedIndex(index.0 - 1), ..state.identity() };
    loaded(records(state).collect(), identity)
}

fn loaded(all: Vec<StateRecord>, identity: StateIdentity) -> State {
    let mut digest = RecordDigest::default();
    all.iter().for_each(|record| digest.add(record));
    let identity = StateIdentity { digest: digest.sum(), ..identity };
    let mut loader = StateLoader::new(identity);
    for record in all {
        loader.load(record).expect("records of a state, in order");
    }
    loader.finish().expect("the digest is that of the records")
}

/// The same state, with `seq` the author's next to be decided and no outcome kept.
fn rewound(state: &State, author: BrokerAuthor, seq: ObjectSeq) -> State {
    match broker_records(state, author.broker) {
        Some((entry, _)) => {
            let entry = BrokerEntry { next: seq, frontier: seq, ..entry };
            with_records(state, author.broker, (entry, Vec::new()))
        }
        None => state.clone(),
    }
}

impl BrokenStateMachine {
    /// Applies a command as the state machine with this defect would.
    pub(crate) fn apply(
        &mut self,
        defect: Defect,
        state: &mut State,
        index: AppliedIndex,
        command: &Command,
    ) -> CommandReply {
        let reply = match (defect, &command.body) {
            (Defect::CommitsOutOfOrder, CommandBody::CommitObjects(commit)) => {
                let decide = |object| self.commit_any(state, index, command, commit, object);
                CommandReply::ObjectOutcomes(commit.objects.iter().map(decide).collect())
            }
            (Defect::CommitsOutOfOrder, CommandBody::AbandonObject(abandon)) => {
                let AbandonObject { author, seq, .. } = *abandon;
                let outcome = self.outcomes.entry((author, seq));
                CommandReply::ObjectOutcomes(vec![
                    outcome.or_insert(ObjectOutcome::Abandoned).clone(),
                ])
            }
            (Defect::CommitAppliedTwice, CommandBody::CommitObjects(commit)) => {
                let decide = |object| commit_again(state, index, command, commit, object);
                CommandReply::ObjectOutcomes(commit.objects.iter().map(decide).collect())
            }
            (Defect::FenceUnchecked, body) => match author_of(body) {
                Some(author) if state.is_fenced(author) && self.epochs.contains_key(&author) => {
                    self.apply_as_living(state, index, command, author)
                }
                _ => state.apply(index, command).reply,
            },
            _ => state.apply(index, command).reply,
        };
        if defect == Defect::OutcomesForgotten {
            let brokers: Vec<BrokerId> = state.unfenced_brokers().map(|a| a.broker).collect();
            for broker in brokers {
                if let Some((entry, _)) = broker_records(state, broker) {
                    *state = with_records(state, broker, (entry, Vec::new()));
                }
            }
        }
        if defect == Defect::FenceUnchecked {
            for author in state.unfenced_brokers().collect::<Vec<_>>() {
                if let Some((entry, _)) = broker_records(state, author.broker) {
                    self.epochs.insert(author, entry);
                }
            }
        }
        reply
    }

    /// Decides an object whatever its sequence.
    fn commit_any(
        &mut self,
        state: &mut State,
        index: AppliedIndex,
        command: &Command,
        commit: &CommitObjects,
        object: &CommitObject,
    ) -> ObjectOutcome {
        let key = (commit.author, object.seq);
        if let Some(outcome) = self.outcomes.get(&key) {
            return outcome.clone();
        }
        if state.is_fenced(commit.author) {
            return ObjectOutcome::Fenced;
        }
        *state = rewound(state, commit.author, object.seq);
        let outcome = commit_one(state, index, command, commit, object);
        self.outcomes.insert(key, outcome.clone());
        outcome
    }

    /// Applies a command of a broker epoch that is over as if it were not.
    fn apply_as_living(
        &mut self,
        state: &mut State,
        index: AppliedIndex,
        command: &Command,
        author: BrokerAuthor,
    ) -> CommandReply {
        let present = broker_records(state, author.broker);
        let (Some(present), Some(old)) = (present, self.epochs.get(&author)) else {
            return state.apply(index, command).reply;
        };
        let old = BrokerEntry { frontier: old.next, status: BrokerStatus::Live, ..old.clone() };
        *state = with_records(state, author.broker, (old, Vec::new()));
        let reply = state.apply(index, command).reply;
        if let Some((entry, _)) = broker_records(state, author.broker) {
            self.epochs.insert(author, entry);
        }
        *state = with_records(state, author.broker, present);
        reply
    }
}

fn commit_one(
    state: &mut State,
    index: AppliedIndex,
    command: &Command,
    commit: &CommitObjects,
    object: &CommitObject,
) -> ObjectOutcome {
    if state.applied() >= index {
        // Another object of the same command.
        *state = before(state, index);
    }
    let objects = vec![object.clone()];
    let body = CommandBody::CommitObjects(CommitObjects { objects, ..*commit });
    match state.apply(index, &Command { time: command.time, body }).reply {
        CommandReply::ObjectOutcomes(mut outcomes) if outcomes.len() == 1 => outcomes.remove(0),
        _ => ObjectOutcome::BelowFrontier,
    }
}

/// Decides an object that is next, or decides it once more.
fn commit_again(
    state: &mut State,
    index: AppliedIndex,
    command: &Command,
    commit: &CommitObjects,
    object: &CommitObject,
) -> ObjectOutcome {
    let next = broker_records(state, commit.author.broker).map(|(entry, _)| entry.next);
    let Some(next) = next.filter(|next| !state.is_fenced(commit.author) && object.seq < *next)
    else {
        return commit_one(state, index, command, commit, object);
    };
    *state = rewound(state, commit.author, object.seq);
    let outcome = commit_one(state, index, command, commit, object);
    *state = rewound(state, commit.author, next);
    outcome
}

fn author_of(body: &CommandBody) -> Option<BrokerAuthor> {
    match body {
        CommandBody::CommitObjects(commit) => Some(commit.author),
        CommandBody::AbandonObject(abandon) => Some(abandon.author),
        _ => None,
    }
}

//! The documents of a transactional id, and their change with a commit.

use bytes::Bytes;
use ottla_control_api::BoundedTable;
use ottla_format::hold::RecordHold;
use ottla_format::owned::{OwnerHead, OwnerKeys};

use super::*;
use crate::semantics::{
    OWNED_BYTES_MAX, OWNED_BYTES_PER_ID_MAX, OWNED_HOLDS_PER_TOPIC_MAX, OWNED_VALUE_BYTES_MAX,
};

pub(super) type OwnedReply = Result<OwnedReceipt, OwnedRefusal>;

const FENCED: OwnedReply = Err(OwnedRefusal::Transaction(Refusal::Fenced));

fn position(expected: OwnedVersion, value: &'static str) -> OwnedChange {
    OwnedChange::new("source", expected).put("position", value)
}

impl Client {
    pub(super) fn after(self, receipt: OwnedReceipt) -> Self {
        Self { producer: receipt.producer.unwrap(), ..self }
    }
}

impl Fixture {
    /// A command with a nonce of its own.
    pub(super) fn owned_command(&self, id: &str, change: OwnedChange) -> ChangeOwned {
        let nonce = 1_000 + self.log.len() as u64;
        ChangeOwned {
            id: id.into(),
            nonce,
            producer: None,
            clears: false,
            user: 0,
            renews: true,
            change: change.into(),
        }
    }

    pub(super) fn commit_command(&self, client: Client, change: OwnedChange) -> ChangeOwned {
        ChangeOwned { producer: Some(client.producer), ..self.owned_command(client.id, change) }
    }

    pub(super) fn apply_owned(&mut self, command: &ChangeOwned) -> OwnedReply {
        match self.apply(CommandBody::ChangeOwned(command.clone())) {
            CommandReply::OwnedChanged(result) => result,
            other => panic!("{other:?}"),
        }
    }

    /// Applies a command that must leave the state as it is.
    pub(super) fn without_effect(&mut self, command: &ChangeOwned) -> OwnedReply {
        self.apply(CommandBody::Tick);
        let digest = self.state.digest();
        let result = self.apply_owned(command);
        assert_eq!(self.state.digest(), digest, "{command:?}");
        result
    }

    fn change_owned(&mut self, id: &str, change: OwnedChange) -> OwnedReply {
        self.apply_owned(&self.owned_command(id, change))
    }

    fn position_of(&self, id: &str) -> Option<Bytes> {
        let entry = self.state.documents.get(&OwnerKeys(id).document("position"));
        entry.map(|entry| entry.value.clone())
    }

    pub(super) fn head_of(&self, id: &str) -> Option<OwnerHead> {
        let entry = self.state.documents.get(&OwnerKeys(id).head());
        entry.map(|entry| OwnerHead::decode(&entry.value).unwrap())
    }

    fn change_namespace(&mut self, change: SecurityChange) -> bool {
        match self.apply(CommandBody::ChangeSecurity(vec![change])) {
            CommandReply::SecurityChanged(mut results) => results.remove(0).unwrap(),
            other => panic!("{other:?}"),
        }
    }

    fn create_red(&mut self) {
        let name = NamespaceName::new("red").unwrap();
        let entry = NamespaceEntry { name, id: 7, is_deleting: false, limits: Default::default() };
        self.change_namespace(SecurityChange::Put(SecurityEntry::Namespace(entry.into())));
    }

    fn step_of_red(&mut self, step: NamespaceStep) -> bool {
        let name = NamespaceName::new("red").unwrap();
        let change = NamespaceChange { name, id: 7, step };
        self.change_namespace(SecurityChange::ChangeNamespace(change.into()))
    }
}

#[test]
fn records_offsets_and_documents_commit_together_or_not_at_all() {
    let mut fixture = Fixture::at_level(15);
    let client = fixture.init("a").modern();
    let first = fixture.change_owned("a", position(OwnedVersion::NONE, "0")).unwrap().version;
    fixture.write(client, FIRST, 0);
    fixture.send_offset(client, SECOND, 5).unwrap();

    let stale = fixture.commit_command(client, position(OwnedVersion::NONE, "1"));
    assert_eq!(fixture.without_effect(&stale), Err(OwnedRefusal::Conflict));
    assert_eq!((fixture.ends(FIRST), fixture.offset(SECOND)), ((0, 1), (None, true)));

    let commit = fixture.commit_command(client, position(first, "1"));
    let receipt = fixture.apply_owned(&commit).unwrap();
    assert_eq!((fixture.ends(FIRST), fixture.offset(SECOND)), ((2, 2), (Some(5), false)));
    assert_eq!(fixture.position_of("a").unwrap(), "1");
    assert_eq!(fixture.write(client.after(receipt), FIRST, 0), appended(2));
}

#[test]
fn from_level_16_an_id_has_a_note_of_its_topics_until_it_is_deleted() {
    use ottla_format::point::WrittenTopics;
    for (level, wanted) in [(15, None), (16, Some([FIRST.topic].into()))] {
        let mut fixture = Fixture::at_level(level);
        let note = |fixture: &Fixture| {
            let entry = fixture.state.documents.get(&WrittenTopics::key("a"))?;
            Some((WrittenTopics::decode(&entry.value).unwrap().topics, entry.revision))
        };
        let mut client = fixture.init("a").modern();
        let mut version = OwnedVersion::NONE;
        let mut notes = Vec::new();
        for value in ["1", "2"] {
            fixture.write(client, FIRST, 0);
            let commit = fixture.commit_command(client, position(version, value));
            let receipt = fixture.apply_owned(&commit).unwrap();
            client = client.after(receipt);
            version = receipt.version;
            notes.push(note(&fixture));
        }
        assert_eq!(notes[0], notes[1], "a known topic writes no note");
        assert_eq!(note(&fixture).map(|(topics, _)| topics), wanted);
        fixture.change_owned("a", OwnedChange::new("source", version).remove("position")).unwrap();
        assert_eq!(note(&fixture), None);
    }
}

#[test]
fn a_copy_gets_the_first_reply_and_never_commits_the_next_transaction() {
    let mut fixture = Fixture::at_level(15);
    let client = fixture.init("a").modern();
    // The transaction is empty.
    let first = fixture.commit_command(client, position(OwnedVersion::NONE, "1"));
    let receipt = fixture.apply_owned(&first).unwrap();
    assert_ne!(receipt.producer, Some(client.producer));
    fixture.write(client.after(receipt), FIRST, 0);
    assert_eq!(fixture.without_effect(&first), Ok(receipt));

    let second = fixture.commit_command(client.after(receipt), position(receipt.version, "2"));
    fixture.apply_owned(&second).unwrap();
    assert_eq!(fixture.without_effect(&first), FENCED);
    fixture.init("a");
    assert_eq!(
        fixture.without_effect(&second),
        FENCED,
        "a copy must not learn a successor's epoch"
    );
}

#[test]
fn an_equal_change_of_another_writer_is_no_repetition() {
    let mut fixture = Fixture::at_level(15);
    let client = fixture.init("a").modern();
    fixture.write(client, FIRST, 0);
    let commit = fixture.commit_command(client, position(OwnedVersion::NONE, "1"));
    fixture.apply(CommandBody::Tick);
    fixture.change_owned("a", position(OwnedVersion::NONE, "1")).unwrap();
    assert_eq!(fixture.without_effect(&commit), Err(OwnedRefusal::Conflict));
}

#[test]
fn a_replaced_timed_out_or_expired_producer_changes_nothing_and_the_documents_stay() {
    let mut fixture = Fixture::at_level(15);
    let version = fixture.change_owned("a", position(OwnedVersion::NONE, "0")).unwrap().version;
    let commit = |fixture: &mut Fixture, client| {
        fixture.without_effect(&fixture.commit_command(client, position(version, "1")))
    };
    let replaced = fixture.init("a").modern();
    let timed_out = fixture.init("a").modern();
    assert_eq!(commit(&mut fixture, replaced), FENCED);
    fixture.write(timed_out, FIRST, 0);
    fixture.wait(2 * TIMEOUT_MS);
    assert_eq!(commit(&mut fixture, timed_out), FENCED);

    let expired = fixture.init("a").modern();
    fixture.apply(CommandBody::ExpireTransactionalIds { until: fixture.state.time() });
    let unknown = Err(OwnedRefusal::Transaction(Refusal::UnknownProducer));
    assert_eq!(commit(&mut fixture, expired), unknown);
    assert_eq!(fixture.position_of("a").unwrap(), "0");
}

#[test]
fn a_loss_keeps_a_restored_version_valid_and_no_version_of_the_lost_time() {
    let mut fixture = Fixture::at_level(15);
    let client = fixture.init("a").modern();
    let kept = fixture.change_owned("a", position(OwnedVersion::NONE, "0")).unwrap().version;
    let restored = fixture.state.clone();
    fixture.apply(CommandBody::Tick);
    let lost = fixture.change_owned("a", position(kept, "1")).unwrap().version;

    fixture.state = restored;
    fixture.apply(CommandBody::AcceptLoss);
    let again = fixture.change_owned("a", position(kept, "2")).unwrap().version;
    assert_eq!((again.revision, again.losses), (lost.revision, 1));
    assert_eq!(fixture.change_owned("a", position(lost, "3")), Err(OwnedRefusal::Conflict));
    assert_eq!(
        fixture.without_effect(&fixture.commit_command(client, position(again, "3"))),
        FENCED
    );
}

#[test]
fn a_full_id_leaves_the_transaction_open_and_a_namespace_leaves_room_for_the_next() {
    let mut fixture = Fixture::at_level(15);
    fixture.create_red();
    let largest = Bytes::from(vec![0; OWNED_VALUE_BYTES_MAX]);
    let mut version = OwnedVersion::NONE;
    let growth =
        |version, key: usize| OwnedChange::new("", version).put(&key.to_string(), largest.clone());
    for key in 1..OWNED_BYTES_PER_ID_MAX / OWNED_VALUE_BYTES_MAX {
        version = fixture.change_owned("a", growth(version, key)).unwrap().version;
    }
    let client = fixture.init("a").modern();
    fixture.write(client, FIRST, 0);
    let refused = fixture.without_effect(&fixture.commit_command(client, growth(version, 0)));
    assert_eq!(refused, Err(OwnedRefusal::OwnerFull));
    let commit = fixture.commit_command(client, growth(version, 0).remove("1"));
    let version = fixture.apply_owned(&commit).unwrap().version;

    let mut fill = |prefix: &str| {
        for number in 0.. {
            let id = format!("{prefix}{number}");
            let command = fixture.owned_command(&id, growth(OwnedVersion::NONE, 0));
            let reply = fixture.apply_unchecked(CommandBody::ChangeOwned(command));
            if reply == CommandReply::OwnedChanged(Err(OwnedRefusal::TableFull)) {
                break;
            }
        }
        fixture.state.documents.owned_bytes().div_ceil(1 << 20)
    };
    assert_eq!(fill("b"), (OWNED_BYTES_MAX >> 20) / 2);
    assert_eq!(fill("~ottla~red~"), (OWNED_BYTES_MAX >> 20) * 3 / 4);
    let crowded = fixture.state.crowded_tables().remove(0);
    assert_eq!((crowded.table, crowded.percent), (BoundedTable::OwnedDocuments, 100));
    let longer = OwnedChange::new("", version).put("position", "a few bytes");
    assert!(fixture.change_owned("a", longer).is_ok(), "an id has the rest of its last step");
}

#[test]
fn a_user_leaves_room_for_the_others_of_its_namespace() {
    let mut fixture = Fixture::at_level(15);
    let largest = Bytes::from(vec![0; OWNED_VALUE_BYTES_MAX]);
    let growth = |version, key| OwnedChange::new("", version).put(key, largest.clone());
    let of_administrator = fixture.change_owned("a", position(OwnedVersion::NONE, "0")).unwrap();
    let mut send = |user: u64, id: &str, change| {
        let command = ChangeOwned { user, ..fixture.owned_command(id, change) };
        match fixture.apply_unchecked(CommandBody::ChangeOwned(command)) {
            CommandReply::OwnedChanged(result) => result,
            other => panic!("{other:?}"),
        }
    };
    let first = send(1, "first", growth(OwnedVersion::NONE, "a")).unwrap();
    let mut fill = |user: u64| {
        let ids = (0..OWNED_BYTES_MAX >> 20).map(|number| format!("{user}-{number}"));
        let replies = ids.map(|id| send(user, &id, growth(OwnedVersion::NONE, "a")));
        replies.take_while(|reply| *reply != Err(OwnedRefusal::UserFull)).count()
    };
    assert_eq!([fill(1), fill(2)], [30, 16], "each takes half of the 64 MiB that are left");
    let refused = send(1, "a", growth(of_administrator.version, "a"));
    assert_eq!(refused, Err(OwnedRefusal::UserFull), "the id of another user is no way out");
    assert!(send(1, "first", growth(first.version, "a")).is_ok(), "it adds no memory");
    assert!(send(0, "a", growth(of_administrator.version, "a")).is_ok());
}

#[test]
fn a_change_that_does_not_renew_keeps_the_time_of_the_last_one() {
    let mut fixture = Fixture::at_level(15);
    let mut version = fixture.change_owned("a", position(OwnedVersion::NONE, "0")).unwrap().version;
    let first = fixture.head_of("a").unwrap().changed;
    for renews in [false, true] {
        fixture.time += 1_000;
        let command = ChangeOwned { renews, ..fixture.owned_command("a", position(version, "1")) };
        version = fixture.apply_owned(&command).unwrap().version;
        assert_eq!(fixture.head_of("a").unwrap().changed > first, renews);
    }
}

#[test]
fn a_topic_takes_a_bounded_number_of_holds_and_their_owners_still_move_them() {
    let mut fixture = Fixture::at_level(15);
    let hold = |version, offset| {
        let hold = OwnedHold { topic: FIRST.topic, offsets: vec![Offset(offset)] };
        OwnedChange::new("", version).holding(vec![hold])
    };
    let version = fixture.change_owned("a", hold(OwnedVersion::NONE, 1)).unwrap().version;
    for number in 1..OWNED_HOLDS_PER_TOPIC_MAX {
        let command = fixture.owned_command(&number.to_string(), hold(OwnedVersion::NONE, 0));
        fixture.apply_unchecked(CommandBody::ChangeOwned(command));
    }
    assert_eq!(
        fixture.change_owned("b", hold(OwnedVersion::NONE, 0)),
        Err(OwnedRefusal::HoldsFull)
    );
    fixture.change_owned("a", hold(version, 2)).unwrap();
    let stored = fixture.state.documents.get(&OwnerKeys("a").hold(FIRST.topic)).unwrap();
    assert_eq!(
        RecordHold::decode(&stored.value),
        RecordHold { offsets: vec![Offset(2)], until: None }
    );
}

/// Gives ids of a namespace documents and holds, and deletes it.
pub(super) fn delete_namespace_with_owners(fixture: &mut Fixture) {
    let before = fixture.state.documents.memory_bytes();
    fixture.create_red();
    let hold = OwnedHold { topic: FIRST.topic, offsets: Vec::new() };
    let change = position(OwnedVersion::NONE, "0").holding(vec![hold]);
    for id in ["~ottla~red~a", "~ottla~red~b"] {
        fixture.change_owned(id, change.clone()).unwrap();
    }
    fixture.step_of_red(NamespaceStep::Close);
    assert_eq!(fixture.change_owned("~ottla~red~c", change), Err(OwnedRefusal::ClosedNamespace));
    while fixture.step_of_red(NamespaceStep::Empty) {}
    assert!(fixture.step_of_red(NamespaceStep::Forget));
    assert_eq!(fixture.state.documents.memory_bytes(), before);
}

#[test]
fn the_deletion_of_a_namespace_removes_its_documents_and_holds_and_no_others() {
    let mut fixture = Fixture::at_level(15);
    fixture.change_owned("a", position(OwnedVersion::NONE, "0")).unwrap();
    delete_namespace_with_owners(&mut fixture);
    assert_eq!(fixture.position_of("a").unwrap(), "0");
}

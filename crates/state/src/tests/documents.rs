//! Conditional changes and pages of documents.

use bytes::Bytes;
use ottla_control_api::DocumentRead;
use ottla_format::command::*;
use ottla_model::*;

use super::fixture::*;
use crate::semantics::{DOCUMENT_BYTES_MAX, DOCUMENTS_BYTES_MAX};

fn started() -> Fixture {
    let mut fixture = Fixture::new();
    fixture.apply(CommandBody::RegisterBroker(register_with_level(1, 13, 15)));
    fixture.apply(CommandBody::RaiseFeatureLevel { to: FeatureLevel(15) });
    fixture
}

fn put(key: &str, value: impl Into<Bytes>) -> DocumentWrite {
    DocumentWrite { key: key.into(), value: Some(value.into()) }
}

fn remove(key: &str) -> DocumentWrite {
    DocumentWrite { key: key.into(), value: None }
}

fn change(
    fixture: &mut Fixture,
    conditions: &[DocumentCondition],
    writes: &[DocumentWrite],
) -> Result<(), DocumentRefusal> {
    let change = DocumentChange { conditions: conditions.to_vec(), writes: writes.to_vec() };
    match fixture.apply(CommandBody::ChangeDocuments(change)) {
        CommandReply::DocumentsChanged(result) => result,
        other => panic!("{other:?}"),
    }
}

fn as_it_is(fixture: &Fixture, prefix: &str) -> [DocumentCondition; 1] {
    let range = DocumentRange::Prefix(prefix.into());
    let page = fixture.state.document_page(&[DocumentRead { range: range.clone(), after: None }]);
    [DocumentCondition { range, read_at: page.applied, count: page.found[0].len() }]
}

pub(super) fn documents_log() -> Vec<Command> {
    let mut fixture = started();
    change(&mut fixture, &[], &[put("a/1", "x"), put("a/2", "y"), put("b", "z")]).unwrap();
    let disturbances = [
        vec![put("a/3", "new")],
        vec![put("a/1", "changed")],
        vec![put("a/1", "changed")],
        vec![remove("a/3")],
        vec![remove("a/2"), put("a/4", "as many as before")],
    ];
    for writes in disturbances {
        let read = as_it_is(&fixture, "a/");
        change(&mut fixture, &[], &writes).unwrap();
        let digest = fixture.state.digest();
        let refused = change(&mut fixture, &read, &[put("c", "v")]);
        assert_eq!(refused, Err(DocumentRefusal::Conflict), "{writes:?}");
        assert_eq!(fixture.state.digest(), digest);
    }

    let read = as_it_is(&fixture, "a/");
    change(&mut fixture, &[], &[put("a", "outside"), put("a0", "outside")]).unwrap();
    let writes = [put("a/5", "v"), remove("a/1")];
    assert_eq!(change(&mut fixture, &read, &writes), Ok(()));
    let digest = fixture.state.digest();
    assert_eq!(change(&mut fixture, &read, &writes), Ok(()), "a repetition");
    assert_eq!(fixture.state.digest(), digest);
    fixture.reload();
    assert_eq!(as_it_is(&fixture, "a/")[0].count, 2);
    fixture.log
}

#[test]
fn a_change_applies_only_while_its_ranges_are_as_they_were_read() {
    documents_log();
}

#[test]
fn pages_continue_behind_their_last_key() {
    let mut fixture = started();
    let large = Bytes::from(vec![0; 600 << 10]);
    let writes = ["a/1", "a/2", "a/3", "b"].map(|key| put(key, large.clone()));
    change(&mut fixture, &[], &writes).unwrap();
    let keys_after = |after: Option<&str>| {
        let page = fixture.state.document_page(&[
            DocumentRead {
                range: DocumentRange::Prefix("a/".into()),
                after: after.map(Into::into),
            },
            DocumentRead { range: DocumentRange::Key("b".into()), after: None },
        ]);
        let keys: Vec<&str> = page.found.iter().flatten().map(|entry| &*entry.key).collect();
        (keys.join(" "), page.found.len(), page.is_cut)
    };
    assert_eq!(keys_after(None), ("a/1 a/2".to_owned(), 1, true));
    assert_eq!(keys_after(Some("a/2")), ("a/3 b".to_owned(), 2, false));
}

#[test]
fn a_full_table_refuses_growth_and_accepts_a_replacement() {
    let mut state = started().state;
    let largest = Bytes::from(vec![0; DOCUMENT_BYTES_MAX]);
    let mut apply = |writes: Vec<DocumentWrite>| {
        let body = CommandBody::ChangeDocuments(DocumentChange { conditions: Vec::new(), writes });
        let index = AppliedIndex(state.applied().0 + 1);
        state.apply(index, &Command { time: state.time(), body }).reply
    };
    let fitting = DOCUMENTS_BYTES_MAX / DOCUMENT_BYTES_MAX - 1;
    let writes = (0..fitting).map(|key| put(&key.to_string(), largest.clone())).collect();
    assert_eq!(apply(writes), CommandReply::DocumentsChanged(Ok(())));
    let refused = apply(vec![put("more", largest.clone())]);
    assert_eq!(refused, CommandReply::DocumentsChanged(Err(DocumentRefusal::Full)));
    let replaced = apply(vec![put("more", largest), remove("0")]);
    assert_eq!(replaced, CommandReply::DocumentsChanged(Ok(())));
}

use super::*;

/// The promises of the codec, for one message.
fn check<M: TransportMessage + PartialEq + Debug>(message: &M) {
    let bytes = message.encode();
    assert_eq!(M::decode(&bytes).as_ref(), Ok(message));
    for cut in 0..bytes.len() {
        assert!(M::decode(&bytes[..cut]).is_err(), "{message:?} cut at {cut}");
    }
    assert!(M::decode(&[&bytes[..], &[0]].concat()).is_err(), "{message:?} with a byte more");
    for bit in 0..bytes.len() * 8 {
        let mut flipped = bytes.clone();
        flipped[bit / 8] ^= 1 << (bit % 8);
        if let Ok(other) = M::decode(&flipped) {
            assert_eq!(other.encode(), flipped, "two encodings of {other:?}, bit {bit}");
        }
    }
}

#[test]
fn messages_round_trip_and_damaged_ones_are_errors_or_other_messages() {
    queries().iter().for_each(check);
    results().iter().chain(&inspection_results()).for_each(check);
    replies().iter().for_each(check);
    events().iter().for_each(check);
    errors().iter().for_each(check);
    let interest = [PARTITION, PartitionId { topic: TopicId(9), ..PARTITION }];
    check(&WatchStart {
        after: Some(AppliedIndex(9)),
        interest: interest.into(),
        ..WatchStart::default()
    });
    check(&WatchStart::default());
}

#[test]
fn an_interest_without_an_awaited_entry_is_as_older_nodes_know_it() {
    let (ended, begun) = (vec![PARTITION], vec![PartitionId { topic: TopicId(9), ..PARTITION }]);
    let mut older = vec![VERSION];
    (ended.clone(), begun.clone()).put(&mut older);
    let with = |awaited| InterestChange { ended: ended.clone(), begun: begun.clone(), awaited };
    let newer = with(Some(AppliedIndex(7))).encode();
    assert_eq!(with(None).encode(), older);
    assert_eq!(newer, [&older[..], &[7]].concat());
    assert_eq!(InterestChange::decode(&older), Ok(with(None)));
    assert_eq!(InterestChange::decode(&newer), Ok(with(Some(AppliedIndex(7)))));
    for cut in 0..older.len() {
        assert!(InterestChange::decode(&newer[..cut]).is_err(), "cut at {cut}");
    }
}

#[test]
fn a_message_of_another_version_is_named() {
    let mut bytes = Query::Condemned { max: 1 }.encode();
    bytes[0] = VERSION + 1;
    let error = Query::decode(&bytes).unwrap_err();
    assert!(error.is_of_another_version(), "{error}");
    let error = Query::decode(&[VERSION, 200]).unwrap_err();
    assert_eq!(error, DecodeError::Unknown { what: "query", value: 200 });
}

#[test]
fn a_claimed_length_reserves_no_memory() {
    let claims_a_billion = [VERSION, 8, 0xff, 0xff, 0xff, 0xff, 0x0f];
    let error = Query::decode(&claims_a_billion).unwrap_err();
    assert!(matches!(error, DecodeError::Truncated { .. }), "{error}");
}

#[test]
fn extents_of_one_object_share_it_again_after_decoding() {
    let page = ExtentPage { bounds: None, extents: extents(), aborted: Vec::new() };
    let QueryResult::Extents(page) =
        QueryResult::decode(&QueryResult::Extents(page).encode()).unwrap()
    else {
        panic!("another result");
    };
    let object = |at: usize| page.extents[at].object().unwrap();
    assert!(Arc::ptr_eq(object(0), object(1)));
    assert!(Arc::ptr_eq(object(2), object(4)));
}

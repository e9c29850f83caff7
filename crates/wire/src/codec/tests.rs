use kafka_protocol::messages::{DescribeShareGroupOffsetsResponse, ShareAcknowledgeRequest};

use super::*;
use crate::apis::APIS;

#[test]
fn every_request_survives_both_conversions() {
    for api in APIS {
        let codec = MessageCodec::request(api.key, api.served.max);
        let body = Bytes::from(api.shape.example(api.served.max, true, &mut |below| below - 1));
        assert_eq!(
            codec.convert(codec.for_struct(body.clone()).unwrap(), true).unwrap(),
            body,
            "{}",
            api.name
        );
        for end in (0..body.len()).filter(|_| !codec.layout.is_empty()) {
            assert!(codec.for_struct(body.slice(..end)).is_err(), "{} at {end}", api.name);
        }
    }
}

#[test]
fn a_tagged_field_of_a_client_does_not_replace_an_added_one() {
    // No renewal, no topics, and then tag 10,002 with the value 1.
    let mut body = Bytes::from_static(&[2, b'g', 2, b'm', 0, 0, 0, 7, 0, 1, 1, 0x92, 0x4e, 1, 1]);
    let request: ShareAcknowledgeRequest =
        MessageCodec::request(ApiKey::ShareAcknowledge, 2).decode(&mut body).unwrap();
    assert_eq!((request.share_session_epoch, request.unknown_tagged_fields.len()), (7, 1));
    assert_eq!(IS_RENEWAL.get(&request.unknown_tagged_fields), 0);
}

#[test]
fn the_lag_follows_the_leader_epoch() {
    let body = |lag: i64| -> Bytes {
        let head = [0, 0, 0, 0, 2, 2, b'g', 2, 2, b't'];
        [&head[..], &[9; 16], &[2], &[0; 16], &lag.to_be_bytes(), &[0; 9], &[0]].concat().into()
    };
    let codec = MessageCodec::response(ApiKey::DescribeShareGroupOffsets, 1);
    let mut response: DescribeShareGroupOffsetsResponse = codec.decode(&mut body(300)).unwrap();
    assert_eq!(codec.encode(&response).unwrap(), body(300));
    let fields =
        std::mem::take(&mut response.groups[0].topics[0].partitions[0].unknown_tagged_fields);
    assert_eq!(LAG.get(&fields), 300);
    assert_eq!(codec.encode(&response).unwrap(), body(-1));
}

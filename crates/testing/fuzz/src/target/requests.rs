//! Frames and their requests.

use bytes::Bytes;
use kafka_protocol::messages::RequestKind;
use kafka_protocol::protocol::Decodable as _;
use ottla_env::Random;
use ottla_format::owned::{OwnedCall, OwnedChange, OwnedHold, OwnedVersion, OwnerQuery};
use ottla_model::{Offset, TopicId};
use ottla_wire::apis::{APIS, Api};
use ottla_wire::codec::MessageCodec;
use ottla_wire::frame::FrameReader;
use ottla_wire::owned::{OWNED_KEY, OWNED_VERSION, OwnedRequest};
use ottla_wire::request::{self, RequestHead};
use ottla_wire::{messages, otlp};
use tokio::runtime;

use super::{Inputs, Target, Verdict};
use crate::damage::below;

/// Values that are kept of a push.
const POINTS_MAX: usize = 100;

/// The correlation id and the client id of a request.
const IDS: [u8; 8] = [0, 0, 0, 7, 0, 2, b'm', b'e'];

pub(super) const TARGETS: &[Target] = &[
    Target { name: "frames", read: read_frames, examples: frames, reseal: None },
    Target { name: "requests", read: read_request, examples: requests, reseal: None },
    Target {
        name: "client-metrics",
        read: |bytes| Ok(otlp::read_points(bytes, POINTS_MAX).map(drop)?),
        examples: |_| Ok(vec![otlp::example("org.apache.kafka.producer.record.size", 2.5, "1")]),
        reseal: None,
    },
];

/// A request of every API in every version, without the length of its frame, in ASCII and in Latin-1.
fn requests(random: &Random) -> Inputs {
    let versions = APIS
        .iter()
        .flat_map(|api| (api.served.min..=api.served.max).map(move |version| (api, version)));
    let texts = |(api, version)| {
        [None, Some(&b"gr\xfcn"[..])].map(|text| request(api, version, text, random))
    };
    Ok(versions.flat_map(texts).chain(owned_requests()).collect())
}

/// A request with each call of the private API.
fn owned_requests() -> [Vec<u8>; 5] {
    let id = || "orders".to_owned();
    let hold = OwnedHold { topic: TopicId(5), offsets: vec![Offset(0), Offset(500)] };
    let change = OwnedChange::new("source", OwnedVersion::NONE).put("a", "value").remove("b");
    let calls = [
        OwnedCall::Read { id: id(), prefix: "step/".into(), after: Some("step/1".into()) },
        OwnedCall::Change {
            id: id(),
            nonce: 7,
            producer: None,
            change: change.holding(vec![hold]),
        },
        OwnedCall::AwaitArchive { id: id(), version: OwnedVersion::NONE },
        OwnedCall::List(OwnerQuery { after: id(), ..OwnerQuery::default() }),
        OwnedCall::Delete(id()),
    ];
    calls.map(|call| {
        let call = call.encode();
        let head = [OWNED_KEY.to_be_bytes(), OWNED_VERSION.to_be_bytes()].concat();
        [&head[..], &IDS, &(call.len() as u32).to_be_bytes(), &call[..]].concat()
    })
}

fn request(api: &Api, version: i16, text: Option<&[u8]>, random: &Random) -> Vec<u8> {
    let flexible = api.request_is_flexible(version);
    let mut bytes = (api.key as i16).to_be_bytes().to_vec();
    bytes.extend(version.to_be_bytes());
    bytes.extend(IDS);
    // No tagged fields.
    bytes.extend(flexible.then_some(0));
    let mut next = |bound: usize| below(random, bound);
    bytes.extend(match text {
        Some(text) => api.shape.example_with(version, flexible, text, &mut next),
        None => api.shape.example(version, flexible, &mut next),
    });
    bytes
}

/// Processes a request as the broker does, up to its handler.
fn read_request(bytes: &[u8]) -> Verdict {
    let mut rest = Bytes::copy_from_slice(bytes);
    let head = RequestHead::take(&mut rest)?;
    let api = Api::find(head.api_key).ok_or("no such API")?;
    api.served.contains(head.version).then_some(()).ok_or("no such version")?;
    let flexible = api.request_is_flexible(head.version);
    request::take_client_id(&mut rest, flexible)?;
    let checked = api.shape.check(&rest, head.version, flexible)?;
    if checked.has_malformed_text {
        rest = api.shape.with_valid_text(&rest, head.version, flexible)?.into();
        let again = api.shape.check(&rest, head.version, flexible)?;
        assert!(!again.has_malformed_text, "a string is still not UTF-8");
    }
    if api.is_private() {
        let request = OwnedRequest::decode(&mut rest, head.version)?;
        return Ok(OwnedCall::decode(&request.call).map(drop)?);
    }
    let codec = MessageCodec::request(api.key, head.version);
    let mut body = codec.for_struct(rest)?;
    match api.key.in_kafka_protocol() {
        Some(key) => drop(RequestKind::decode(key, &mut body, codec.struct_version)?),
        None => messages::read_request(api.key, &mut body, head.version)?,
    }
    Ok(())
}

/// Several requests in a row, as a connection delivers them.
fn frames(random: &Random) -> Inputs {
    let framed = |request: &Vec<u8>| [&(request.len() as u32).to_be_bytes()[..], request].concat();
    Ok(requests(random)?.chunks(8).map(|some| some.iter().flat_map(framed).collect()).collect())
}

fn read_frames(bytes: &[u8]) -> Verdict {
    runtime::Builder::new_current_thread().build()?.block_on(async {
        let mut reader = FrameReader::new(bytes);
        while let Some(head) = reader.head().await? {
            reader.fill(head, head.length).await?;
            read_request(&reader.take(head))?;
        }
        Ok(())
    })
}

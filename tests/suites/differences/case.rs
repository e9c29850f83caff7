//! A question, in any version of its API.

use std::any::Any;
use std::collections::BTreeSet;
use std::fmt::Debug;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use kafka_protocol::messages::{
    DeleteGroupsResponse, FetchRequest, FetchResponse, ProduceRequest, ResponseHeader,
    ShareFetchResponse, TxnOffsetCommitResponse,
};
use kafka_protocol::protocol::{Decodable, Request, StrBytes};
use ottla_tests::topic;
use ottla_wire::apis::{Api, ApiKey};
use ottla_wire::codec::{ERROR_MESSAGE, MessageCodec};
use ottla_wire::shape::Variation;
use uuid::Uuid;

use super::answer::changed_field;

/// The topic that most questions are about. It has two partitions with one batch each, and none writes to it.
pub const TOPIC: &str = "orders";
/// The topic for records that may be stored.
pub const WRITTEN: &str = "written";
/// A topic whose records need keys.
pub const COMPACTED: &str = "compacted";
/// The topic with the committed offsets.
pub const OFFSETS: &str = "__consumer_offsets";
/// A topic that does not exist.
pub const MISSING: &str = "missing";

/// Encodes the body of a request in a version, for the member of a group that the version has.
type Encode = Box<dyn Fn(i16, StrBytes) -> Result<Vec<u8>> + Send + Sync>;

/// A question to both servers.
pub struct Case {
    /// The API.
    pub key: i16,
    /// The special thing about the question.
    pub name: &'static str,
    /// Whether it is also asked with each of its fields changed.
    pub is_varied: bool,
    /// Whether the question before it has changed the answer.
    pub follows_change: bool,
    /// Whether all such questions use one connection.
    pub keeps_connection: bool,
    encode: Encode,
    /// The debug texts of a request and of an answer.
    request_text: fn(&[u8], i16) -> Result<String>,
    answer_text: fn(Bytes, i16) -> Result<String>,
}

/// A question of the member that joined the classic group of the version.
pub fn by_member<R>(
    name: &'static str,
    request: impl Fn(i16, StrBytes) -> R + Send + Sync + 'static,
) -> Case
where
    R: Request + Debug + 'static,
    R::Response: Debug + 'static,
{
    fn api<R: Request>() -> ApiKey {
        ApiKey::try_from(R::KEY).expect("a request has an API")
    }
    Case {
        key: R::KEY,
        name,
        is_varied: false,
        follows_change: false,
        keeps_connection: false,
        encode: Box::new(move |version, member| {
            Ok(MessageCodec::request(api::<R>(), version)
                .encode(&request(version, member))?
                .to_vec())
        }),
        request_text: |body, version| {
            let request: R = MessageCodec::request(api::<R>(), version)
                .decode(&mut Bytes::copy_from_slice(body))?;
            Ok(format!("{request:#?}"))
        },
        answer_text: |mut frame, version| {
            ResponseHeader::decode(&mut frame, api::<R>().response_header_version(version))?;
            let mut response: R::Response =
                MessageCodec::response(api::<R>(), version).decode(&mut frame)?;
            clear_leader_epochs(&mut response);
            omit_idle_partitions(&mut response);
            clear_added_fields(&mut response);
            Ok(format!("{response:#?}"))
        },
    }
}

/// A question whose request depends on the version, for example because each version needs a topic of its own.
pub fn by_version<R>(name: &'static str, request: impl Fn(i16) -> R + Send + Sync + 'static) -> Case
where
    R: Request + Debug + 'static,
    R::Response: Debug + 'static,
{
    by_member(name, move |version, _| request(version))
}

/// A question.
pub fn case<R>(name: &'static str, request: R) -> Case
where
    R: Request + Clone + Debug + Send + Sync + 'static,
    R::Response: Debug + 'static,
{
    by_version(name, move |_| request.clone())
}

/// The leader epoch of stored batches is the server's own, and their checksum leaves it out.
fn clear_leader_epochs(response: &mut dyn Any) {
    let clear = |records: &mut Option<Bytes>| {
        if let Some(batch) = records.as_mut().filter(|batch| batch.len() >= 16) {
            *batch = [&batch[..12], &[0; 4], &batch[16..]].concat().into();
        }
    };
    if let Some(fetched) = response.downcast_mut::<FetchResponse>() {
        fetched
            .responses
            .iter_mut()
            .flat_map(|topic| &mut topic.partitions)
            .for_each(|one| clear(&mut one.records));
    } else if let Some(fetched) = response.downcast_mut::<ShareFetchResponse>() {
        fetched
            .responses
            .iter_mut()
            .flat_map(|topic| &mut topic.partitions)
            .for_each(|one| clear(&mut one.records));
    }
}

/// Whether Kafka's ShareFetch lists a partition without records and errors depends on its timing.
fn omit_idle_partitions(response: &mut dyn Any) {
    let Some(fetched) = response.downcast_mut::<ShareFetchResponse>() else { return };
    fetched.responses.retain_mut(|topic| {
        topic.partitions.retain(|one| {
            (one.error_code, one.acknowledge_error_code, one.acquired_records.len()) != (0, 0, 0)
        });
        !topic.partitions.is_empty()
    });
}

/// Topic ids and the words of messages do not count, also where they are among the tagged fields.
fn clear_added_fields(response: &mut dyn Any) {
    if let Some(committed) = response.downcast_mut::<TxnOffsetCommitResponse>() {
        committed.topics.iter_mut().for_each(|topic| topic.unknown_tagged_fields.clear());
    } else if let Some(deleted) = response.downcast_mut::<DeleteGroupsResponse>() {
        for fields in deleted.results.iter_mut().map(|result| &mut result.unknown_tagged_fields) {
            fields.extend(ERROR_MESSAGE.get(fields).map(|_| ERROR_MESSAGE.with(text("a text"))));
        }
    }
}

/// A text in a message.
pub fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

/// A name that belongs to one version.
pub fn own_name(name: &str, version: i16) -> String {
    format!("{name}-of-{version}")
}

/// Stands for the id of a topic in a request: each server gets its own id there.
pub fn id_of(topic: &str) -> Uuid {
    let mut id = [b'-'; 16];
    // The last byte stays, so that the id is no part of a long name.
    id[..15].iter_mut().zip(topic.bytes()).for_each(|(place, byte)| *place = byte);
    Uuid::from_bytes(id)
}

/// A produce request that names its topic in every version.
pub fn produce(topic: &str, partition: i32, batch: Bytes) -> ProduceRequest {
    let mut request = topic::produce_request(topic, partition, batch);
    request.topic_data.iter_mut().for_each(|data| data.topic_id = id_of(topic));
    request
}

/// A fetch that names its topic in every version.
pub fn fetch(topic: &str, partition: i32, offset: i64) -> FetchRequest {
    let mut request = topic::fetch_request(topic, partition, offset);
    request.topics.iter_mut().for_each(|fetched| fetched.topic_id = id_of(topic));
    request
}

impl Case {
    /// Also asks the question with each of its fields changed.
    pub fn varied(self) -> Self {
        Self { is_varied: true, ..self }
    }

    /// Repeats the question until the brokers know of the change before it.
    pub fn after_change(self) -> Self {
        Self { follows_change: true, ..self }
    }

    /// Leaves out the versions before `first`, which would drop a field of the question.
    pub fn since(self, first: i16) -> Self {
        let encode = self.encode;
        let encode: Encode = Box::new(move |version, member| {
            ensure!(version >= first, "version {version} lacks a field");
            encode(version, member)
        });
        Self { encode, ..self }
    }

    /// Asks on the connection that share sessions end with.
    pub fn in_session(self) -> Self {
        Self { keeps_connection: true, ..self }
    }

    /// The name of the API.
    pub fn api(&self) -> String {
        ApiKey::try_from(self.key).map_or(self.key.to_string(), |api| format!("{api:?}"))
    }

    /// The body of the request. `None`: this version cannot ask the question.
    pub fn body(&self, version: i16, member: StrBytes) -> Option<Vec<u8>> {
        (self.encode)(version, member).ok()
    }

    /// The debug text of an answer.
    pub fn answer_text(&self, frame: Bytes, version: i16) -> Result<String> {
        (self.answer_text)(frame, version)
    }

    /// The bodies that differ from this one in a single field, by the shape of the request. Each has a name: the
    /// field and its new value.
    pub fn variations(&self, version: i16, body: &[u8]) -> Result<Vec<(String, Vec<u8>)>> {
        let api = Api::find(self.key).context("an API without a shape")?;
        let original = (self.request_text)(body, version)?;
        let mut named = Vec::new();
        for variations in api.shape.variations(body, version, api.request_is_flexible(version))? {
            // The decoder refuses null where none may be. Another value names the field then.
            let read = |variation: &Variation| (self.request_text)(&variation.body, version).ok();
            let texts: Vec<_> = variations.iter().map(read).collect();
            let changed = |text: &String| changed_field(&original, text);
            let Some(field) = texts.iter().flatten().find_map(changed) else { continue };
            let mut known = BTreeSet::from([original.clone()]);
            for (variation, text) in variations.into_iter().zip(texts) {
                // Both numbers are the same truth value.
                if text.is_none_or(|text| known.insert(text)) {
                    named.push((format!("{field} {}", variation.change), variation.body));
                }
            }
        }
        Ok(named)
    }
}

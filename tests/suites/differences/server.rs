//! A server that is asked, and its answers without the names and numbers that it chose itself.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::{
    ApiVersionsRequest, FindCoordinatorRequest, GroupId, HeartbeatRequest, InitProducerIdRequest,
    MetadataRequest,
};
use kafka_protocol::protocol::StrBytes;
use ottla_env::delay;
use ottla_tests::raw::{Frames, RawClient, topic_name, version};
use ottla_tests::topic;
use ottla_tests::wait::{SOON, Wait};
use ottla_wire::apis::ApiKey;
use tokio::time::Instant;
use tokio::time::error::Elapsed;
use uuid::Uuid;

use super::answer::fields;
use super::case::{COMPACTED, Case, MISSING, OFFSETS, TOPIC, WRITTEN, id_of, own_name, text};
use super::logins;
use super::transactions::PRODUCER;

/// Kafka's UNKNOWN_MEMBER_ID.
const UNKNOWN_MEMBER: i16 = 25;
const READY_WITHIN: Duration = Duration::from_secs(120);
/// Records in each of the two partitions of the topic that most questions are about.
const RECORDS: usize = 3;

/// The only field of a request without an answer.
pub const CONNECTION: &str = "connection";
/// Its value when the server sends nothing.
pub const SILENT: &str = "silent";

/// The fields of an answer by their paths.
pub type Fields = BTreeMap<String, String>;

/// One of the two servers.
pub struct Server {
    bootstrap: String,
    /// The versions of each API that it advertises.
    pub versions: BTreeMap<i16, (i16, i16)>,
    /// Names of topics with their ids here.
    topic_ids: Vec<(&'static str, Uuid)>,
    /// The last member id that each version of JoinGroup has answered.
    members: BTreeMap<i16, StrBytes>,
    /// The producer id in the last answer to InitProducerId.
    producer: i64,
    /// The address of the listener with SASL; empty without one.
    pub sasl_address: String,
    /// The open connection of each user.
    sessions: BTreeMap<String, RawClient>,
}

impl Server {
    /// Prepares a new server for the questions.
    pub async fn prepare(bootstrap: String) -> Result<Self> {
        create_topics(&bootstrap).await?;
        let mut client = RawClient::connect(&bootstrap).await?;
        await_coordinators(&mut client).await?;
        let apis = client.call(2, &ApiVersionsRequest::default()).await?.api_keys;
        let versions =
            apis.iter().map(|api| (api.api_key, (api.min_version, api.max_version))).collect();
        let all = MetadataRequest::default().with_topics(None);
        let topics = client.call(version::METADATA, &all).await?.topics;
        // The id of no topic has no name.
        let mut topic_ids = vec![(MISSING, id_of(MISSING)), ("", Uuid::nil())];
        for name in [TOPIC, WRITTEN, COMPACTED, OFFSETS] {
            let named = Some(topic_name(name));
            let topic = topics.iter().find(|topic| topic.name == named).context("no such topic")?;
            topic_ids.push((name, topic.topic_id));
        }
        let (members, sasl_address, sessions) = Default::default();
        Ok(Self { bootstrap, versions, topic_ids, members, producer: -1, sasl_address, sessions })
    }

    /// The member that joined the classic group of a version.
    pub fn member(&self, version: i16) -> StrBytes {
        self.members.get(&version).cloned().unwrap_or_default()
    }

    /// Sends a request on the connection of a user, or anonymously on a new one. A server that closes the connection
    /// has answered, too. One that is silent for so long does not answer.
    pub async fn ask(
        &mut self,
        user: Option<&str>,
        case: &Case,
        version: i16,
        body: &[u8],
        within: Duration,
    ) -> Result<Fields> {
        let mut body = body.to_vec();
        for (name, id) in &self.topic_ids {
            replace(&mut body, id_of(name).as_bytes(), id.as_bytes());
        }
        replace(&mut body, &PRODUCER.to_be_bytes(), &self.producer.to_be_bytes());
        let frame = Frames::default().frame_of(case.key, version, &body)?;
        let kept = user.or(case.keeps_connection.then_some(""));
        let client = match (user, kept.and_then(|user| self.sessions.remove(user))) {
            (_, Some(session)) => session,
            (Some(user), None) => logins::log_in(&self.sasl_address, user).await?,
            (None, None) => RawClient::connect(&self.bootstrap).await?,
        };
        let mut client = client.with_response_timeout(within);
        client.send_bytes(&frame).await?;
        let end = match client.receive_frame().await {
            Ok(frame) => match case.answer_text(frame, version) {
                Ok(answer) => {
                    self.sessions.extend(kept.map(|user| (user.to_owned(), client)));
                    return Ok(self.comparable(case.key, version, answer));
                }
                Err(_) => "malformed",
            },
            Err(error) if error.is::<Elapsed>() => SILENT,
            Err(_) => "closed",
        };
        Ok(Fields::from([(CONNECTION.to_owned(), end.to_owned())]))
    }

    /// The fields of an answer that have to be the same on both servers.
    fn comparable(&mut self, key: i16, version: i16, mut answer: String) -> Fields {
        for (name, id) in &self.topic_ids {
            answer = answer.replace(&id.to_string(), name);
        }
        if key == ApiKey::JoinGroup as i16 {
            let id = answer.lines().find_map(|line| line.trim().strip_prefix("member_id: \""));
            let id = id.unwrap_or_default().trim_end_matches("\",").to_owned();
            if !id.is_empty() {
                answer = answer.replace(&id, "the member");
                self.members.insert(version, text(&id));
            }
        }
        if key == ApiKey::InitProducerId as i16 {
            let id = answer.lines().map(str::trim).find_map(|line| {
                line.trim_start_matches("producer_id: ").trim_end_matches(',').parse().ok()
            });
            self.producer = id.unwrap_or(-1);
        }
        // Names of one version are the same in all.
        let mut fields = fields(&answer.replace(&own_name("", version), ""));
        // The writes of one version are there for the next one.
        let written = fields.iter_mut().filter(|(field, _)| field.ends_with(".base_offset"));
        written.filter(|(_, offset)| *offset != "-1").for_each(|(_, offset)| {
            "an offset".clone_into(offset);
        });
        fields.retain(|field, _| match ApiKey::try_from(key) {
            // DescribeConfigs shows the same as the answer to a new topic.
            Ok(ApiKey::CreateTopics) => !field.contains("].configs"),
            // The log of the quorum has any length.
            Ok(ApiKey::DescribeQuorum) => !field.ends_with(".high_watermark"),
            _ => true,
        });
        fields
    }
}

/// Puts another id into the place of each one like this.
fn replace<const BYTES: usize>(bytes: &mut [u8], id: &[u8; BYTES], other: &[u8; BYTES]) {
    for at in 0..bytes.len().saturating_sub(id.len() - 1) {
        if bytes[at..].starts_with(id) {
            bytes[at..at + id.len()].copy_from_slice(other);
        }
    }
}

/// The topics of all questions, one of them with records.
async fn create_topics(bootstrap: &str) -> Result<()> {
    topic::create(bootstrap, TOPIC, 2).await?;
    topic::create(bootstrap, WRITTEN, 1).await?;
    topic::create_with(bootstrap, COMPACTED, 1, &[("cleanup.policy", "compact")]).await?;
    let mut client = RawClient::connect(bootstrap).await?;
    for partition in [0, 1] {
        let values: Vec<String> = (0..RECORDS).map(|at| at.to_string()).collect();
        let request = topic::produce_request(TOPIC, partition, topic::batch(&values, 1_000, None)?);
        let stored = async |client: &mut RawClient| {
            let response = client.call(version::PRODUCE, &request).await?;
            Ok::<_, anyhow::Error>(response.responses[0].partition_responses[0].error_code == 0)
        };
        // A new partition has no leader for a moment.
        let wait = Wait::new("a leader of the partition", SOON);
        while !stored(&mut client).await? {
            wait.pause().await?;
        }
    }
    Ok(())
}

/// A new Kafka creates the topics of its coordinators when it is asked for the first time.
async fn await_coordinators(client: &mut RawClient) -> Result<()> {
    let begin = Instant::now();
    let group = HeartbeatRequest::default().with_group_id(GroupId(text("none")));
    let producer = InitProducerIdRequest::default().with_transactional_id(None);
    loop {
        let found = FindCoordinatorRequest::default().with_key(text("readers"));
        let found = client.call(2, &found).await?.error_code;
        let asked = client.call(version::HEARTBEAT, &group).await?.error_code;
        let given = client.call(version::INIT_PRODUCER_ID, &producer).await?.error_code;
        let of_id = FindCoordinatorRequest::default().with_key_type(1).with_key(text("none"));
        let given = given.max(client.call(2, &of_id).await?.error_code);
        if (found, asked, given) == (0, UNKNOWN_MEMBER, 0) {
            return Ok(());
        }
        ensure!(begin.elapsed() < READY_WITHIN, "not ready: {found}, {asked}, {given}");
        delay(Duration::from_millis(100)).await;
    }
}

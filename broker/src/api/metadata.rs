//! Metadata (key 3), versions 0–13.
//!
//! Lists the brokers, and for each partition the broker that this client should use (see
//! [`ottla_service::routing::placement`]). Every existing topic has a leader: LEADER_NOT_AVAILABLE, which makes some
//! clients repeat the request without a pause, is never sent. A missing topic is created when the
//! broker and the request allow it, and the response waits until it exists. One request creates a
//! bounded number of topics, and the next one the rest.
//!
//! A blocked librdkafka producer also sees [spare ids](ottla_service::routing::spare_ids) of its leaders.
//! Ottla's library asks for the topic behind each alias, with [`STORED_ID_TAG`].
//!
//! - v1: all topics by null instead of an empty list; controller id, rack, internal flag.
//! - v2: cluster id. v3: throttle time.
//! - v4: a flag in the request allows the creation of topics.
//! - v5: offline replicas. v7: leader epoch (KIP-320), which rises when leaders move ([`ottla_service::routing::route`]).
//! - v8: authorized operations (KIP-430).
//! - v9: flexible versions. v10: topic ids (KIP-516). v11: cluster operations went to
//!   DescribeCluster. v12: topics by id.
//! - v13: an error for the whole request (KIP-1102), never sent.
//!
//! Sources: Kafka's `MetadataRequest.json`, `KafkaApis.handleTopicMetadataRequest`.

use std::collections::BTreeSet;

use bytes::Bytes;
use kafka_protocol::messages::metadata_request::{MetadataRequest, MetadataRequestTopic};
use kafka_protocol::messages::metadata_response::{
    MetadataResponse, MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::{BrokerId, TopicName as WireName};
use kafka_protocol::protocol::StrBytes;
use ottla_control_api::BrokerInfo;
use ottla_model::{PartitionId, PartitionIndex, ResourceType, TopicId};
use ottla_service::routing::libraries::{
    gains_from_spare_ids, needs_fallback, needs_previous_coordinator,
};
use ottla_service::routing::placement::{Placement, RankedTopic};
use ottla_service::routing::route::ClientRoute;
use ottla_service::routing::spare_ids::SpareIds;
use ottla_service::{
    Caller, ClientChannel, ClientTopic, Service, ServiceError, ServiceErrorKind, TopicKey,
    is_internal,
};
use ottla_wire::apis::ApiKey;
use uuid::Uuid;

use super::Handler;
use crate::errors::KafkaError as _;
use crate::limits;
use crate::request::{
    self, ApiResponse, CloseConnection, EncodedResponse, ErrorCodes, PendingResponse,
    RequestContext, ResponsePart, ResponsePartError,
};

/// Ottla's own tagged field of Metadata. In a request it is empty. Each alias in the response then has the id of its topic in it.
pub const STORED_ID_TAG: i32 = 10_105;

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::Metadata,
    start: |request| Box::pin(respond(request)),
    refuse: request::refuse::<MetadataResponse>,
};

/// Answers a request. The response may be far longer than the request: its memory is reserved when
/// the topics are found, and before it is made.
async fn respond(scope: RequestContext<'_>) -> Result<PendingResponse, CloseConnection> {
    let RequestContext { service, caller, channel, mut request, memory, responses, .. } = scope;
    let body = request.decode()?;
    let encoder = request.encoder(service);
    drop(request);
    let is_of_producer = is_of_producer(&body) && gains_from_spare_ids(&caller.software);
    let found = find_topics(service, caller, encoder.version, body).await;
    if is_of_producer {
        update_spare_ids(service, caller, channel, &found.topics).await;
    }
    let has_spare_ids = channel.window.lock().has_spare_ids;
    let found = FoundTopics { has_spare_ids, ..found };
    let bytes_max = found.response_bytes(service, caller).min(responses.bytes_max());
    let Ok(reserved) = responses.reserve(bytes_max).await else {
        // Clients treat a response without a broker as a failed update, and repeat the request.
        let response = encoder.encode(responses, MetadataResponse::default()).await?;
        return Ok(PendingResponse::ready(response));
    };
    let frame = encoder.frame(found.response(service, caller))?;
    drop(memory);
    let memory = responses.correct(reserved, frame.len()).await?;
    Ok(PendingResponse::ready(EncodedResponse { frame, memory }))
}

/// Only producers ask for named topics and allow their creation. So consumers and admin clients see no spare ids, even with
/// the address and client id of a blocked producer.
fn is_of_producer(request: &MetadataRequest) -> bool {
    request.allow_auto_topic_creation
        && request.topics.as_ref().is_some_and(|topics| !topics.is_empty())
}

/// Asks the leader whether the producer of these topics sees spare ids.
async fn update_spare_ids(
    service: &Service,
    caller: &Caller,
    channel: &ClientChannel,
    found: &[FoundTopic],
) {
    let asked = found.iter().filter_map(|found| match found {
        FoundTopic::Topic(topic) => Some(topic.id),
        FoundTopic::Missing { .. } => None,
    });
    let topics = channel.window.lock().spare_id_topics(asked);
    let are_needed = channel.window.lock().needs_spare_ids();
    if let Some(are_shown) = service.has_spare_ids(caller, &topics, are_needed).await {
        channel.window.lock().has_spare_ids = are_shown;
    }
}

impl ApiResponse for MetadataResponse {
    type Request = MetadataRequest;

    fn refusal(request: Self::Request, version: i16, error: &ServiceError) -> Self {
        let topics = request
            .topics
            .into_iter()
            .flatten()
            .map(|topic| missing_topic(topic.name, topic.topic_id, error.kind, version));
        // Clients of all versions treat a response without a broker as a failed update.
        Self::default().with_error_code(error.code()).with_topics(topics.collect())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for MetadataResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
        for topic in &self.topics {
            count(topic.error_code);
            topic.partitions.iter().for_each(|partition| count(partition.error_code));
        }
    }

    fn for_each_error(&self, note: &mut dyn FnMut(ResponsePartError<'_>)) {
        note(ResponsePart::Whole.with(self.error_code));
        for topic in &self.topics {
            let name = topic.name.as_ref().map_or(&[][..], |name| name.as_bytes());
            let part = ResponsePart::Topic(name, topic.topic_id.as_u128());
            note(part.with(topic.error_code));
            topic.partitions.iter().for_each(|partition| note(part.with(partition.error_code)));
        }
    }
}

/// The topics of a request. They are found, and created, before the response is made: that may wait
/// for the control plane, and holds no memory of responses meanwhile.
pub(crate) struct FoundTopics {
    version: i16,
    topics: Vec<FoundTopic>,
    operations: RequestedOperations,
    has_spare_ids: bool,
    has_stored_ids: bool,
}

/// The allowed operations that a request asks for; in older versions it cannot ask.
struct RequestedOperations {
    on_topics: bool,
    on_cluster: bool,
}

/// Finds the topics of a request, and creates the missing ones where that is allowed.
pub(crate) async fn find_topics(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: MetadataRequest,
) -> FoundTopics {
    let may_create = version < 4 || request.allow_auto_topic_creation;
    let wants_all = match &request.topics {
        None => true,
        Some(topics) => version == 0 && topics.is_empty(),
    };
    let operations = RequestedOperations {
        on_topics: request.include_topic_authorized_operations,
        on_cluster: request.include_cluster_authorized_operations,
    };
    let has_stored_ids = request.unknown_tagged_fields.contains_key(&STORED_ID_TAG);
    let topics = if wants_all {
        service.list_topics(caller).await.into_iter().map(FoundTopic::Topic).collect()
    } else {
        find_named(service, caller, request.topics.unwrap_or_default(), may_create).await
    };
    FoundTopics { version, topics, operations, has_spare_ids: false, has_stored_ids }
}

impl FoundTopics {
    /// An upper bound on the bytes of the response: encoded, and as a structure when that is large.
    pub fn response_bytes(&self, service: &Service, caller: &Caller) -> usize {
        let placement = service.placement(&caller.listener);
        let text = |broker: &BrokerInfo| {
            let address = broker.profile.endpoint(&caller.listener);
            address.map_or(0, |address| address.host.len()) + broker.profile.az.0.len()
        };
        let listed = || listed_brokers(&placement, caller);
        let spare_ids = if self.has_spare_ids { limits::IDS_OF_LEADERS_MAX } else { 0 };
        let texts =
            listed().map(text).sum::<usize>() + spare_ids * listed().map(text).max().unwrap_or(0);
        let brokers = listed().count() + spare_ids;
        let mut encoded = RESPONSE_FIELDS_BYTES + brokers * BROKER_FIELDS_BYTES + texts;
        let mut structure = brokers * size_of::<MetadataResponseBroker>() + texts;
        for topic in &self.topics {
            encoded += TOPIC_FIELDS_BYTES;
            structure += size_of::<MetadataResponseTopic>();
            match topic {
                FoundTopic::Topic(topic) => {
                    let nodes = placement.topic(topic).listed_ids() * size_of::<BrokerId>();
                    let partitions = usize::try_from(topic.partitions).unwrap_or(0);
                    let name = topic.name.as_str().len();
                    encoded += usize::from(self.has_stored_ids) * STORED_ID_BYTES;
                    encoded += name + partitions * PARTITION_FIELDS_BYTES + nodes;
                    structure += name + partitions * size_of::<MetadataResponsePartition>() + nodes;
                }
                // The structure shares the request's string.
                FoundTopic::Missing { name, .. } => {
                    encoded += name.as_ref().map_or(0, |name| name.len());
                }
            }
        }
        encoded + limits::counted_structure(structure)
    }

    /// The response.
    pub fn response(self, service: &Service, caller: &Caller) -> MetadataResponse {
        let Self { version, topics, operations, has_spare_ids, has_stored_ids } = self;
        let access = service.access(caller);
        // Read after the topics: a topic that was just created must not miss the broker that serves
        // it.
        let route = service.route(caller);
        let spare_ids = has_spare_ids.then(|| SpareIds::new(&route, &caller.listener));
        let spare_ids = spare_ids.unwrap_or_default();
        let topics = topics.into_iter().map(|found| {
            let name = found.described_name();
            let is_asked = operations.on_topics && name.is_some();
            let allowed = access.operations(is_asked, ResourceType::Topic, name.unwrap_or(""));
            let stored_id = found.stored_id_field().filter(|_| has_stored_ids);
            let mut topic = topic_response(found, version, &route, &spare_ids);
            topic.unknown_tagged_fields.extend(stored_id);
            topic.with_topic_authorized_operations(allowed)
        });
        let listed = listed_brokers(&route.placement, caller);
        let shown = listed.filter_map(|broker| broker_response(broker, &caller.listener));
        MetadataResponse::default()
            .with_topics(topics.collect())
            .with_brokers(with_spare_ids(shown.collect(), &spare_ids))
            .with_cluster_id(Some(StrBytes::from(service.cluster_id_for(caller).to_string())))
            .with_controller_id(controller(route.placement.brokers()))
            .with_cluster_authorized_operations(access.cluster_operations(operations.on_cluster))
    }
}

/// The brokers that serve, and for a client that needs them, those that drain and the fallback.
fn listed_brokers<'a>(
    placement: &'a Placement,
    caller: &Caller,
) -> impl Iterator<Item = &'a BrokerInfo> {
    let leaving = needs_previous_coordinator(&caller.software).then(|| placement.leaving());
    let fallback = placement.fallback().filter(|_| needs_fallback(&caller.software));
    placement.brokers().iter().chain(leaving.into_iter().flatten()).chain(fallback)
}

/// Adds the spare ids behind the brokers. Of two with one id, the first stays.
fn with_spare_ids(
    mut brokers: Vec<MetadataResponseBroker>,
    spare_ids: &SpareIds,
) -> Vec<MetadataResponseBroker> {
    for at in 0..brokers.len() {
        for spare_id in spare_ids.of(ottla_model::BrokerId(brokers[at].node_id.0)) {
            if brokers.iter().all(|broker| broker.node_id.0 != spare_id.0) {
                brokers.push(brokers[at].clone().with_node_id(BrokerId(spare_id.0)));
            }
        }
    }
    brokers
}

/// The most bytes of header, throttle time, cluster id, controller and counts.
const RESPONSE_FIELDS_BYTES: usize = 128;
/// The fields of a broker without its texts.
const BROKER_FIELDS_BYTES: usize = 24;
/// The fields of a topic without its name.
const TOPIC_FIELDS_BYTES: usize = 40;
/// The field [`STORED_ID_TAG`] with its tag and length.
const STORED_ID_BYTES: usize = 20;
/// The fields of a partition without its replicas.
const PARTITION_FIELDS_BYTES: usize = 32;

/// One topic of a request.
enum FoundTopic {
    Topic(ClientTopic),
    Missing { name: Option<WireName>, id: Uuid, error: ServiceErrorKind },
}

impl FoundTopic {
    fn stored_id_field(&self) -> Option<(i32, Bytes)> {
        let Self::Topic(topic) = self else { return None };
        topic.is_alias().then(|| (STORED_ID_TAG, Bytes::copy_from_slice(&topic.id.0.to_be_bytes())))
    }

    /// Its name, if the client may describe it.
    fn described_name(&self) -> Option<&str> {
        match self {
            Self::Topic(topic) => Some(topic.name.as_str()),
            Self::Missing { error: ServiceErrorKind::TopicDenied, .. } => None,
            Self::Missing { name, .. } => name.as_ref().map(|name| name.as_str()),
        }
    }
}

async fn find_named(
    service: &Service,
    caller: &Caller,
    mut requested: Vec<MetadataRequestTopic>,
    may_create: bool,
) -> Vec<FoundTopic> {
    // As in Kafka, a name beside an id is ignored: Java's client leaves it empty.
    requested.iter_mut().filter(|t| !t.topic_id.is_nil()).for_each(|topic| topic.name = None);
    // As in Kafka, a repeated topic is answered once.
    let mut seen = BTreeSet::new();
    requested.retain(|topic| seen.insert((topic.name.clone(), topic.topic_id)));
    drop(seen);
    let keys = requested.iter().map(|topic| match &topic.name {
        Some(name) => TopicKey::Name(name),
        None => TopicKey::Id(TopicId(topic.topic_id.as_u128())),
    });
    let found = service.describe_topics(caller, keys.collect(), may_create).await;
    let found = requested.into_iter().zip(found).map(|(named, found)| match found {
        Ok(topic) => FoundTopic::Topic(topic),
        Err(error) => FoundTopic::Missing { name: named.name, id: named.topic_id, error },
    });
    found.collect()
}

fn topic_response(
    found: FoundTopic,
    version: i16,
    route: &ClientRoute,
    spare_ids: &SpareIds,
) -> MetadataResponseTopic {
    match found {
        FoundTopic::Topic(topic) => {
            let ranked = route.placement.topic(&topic);
            let partitions = (0..topic.partitions).map(|index| {
                let partition = PartitionId { topic: topic.id, index: PartitionIndex(index) };
                partition_response(partition, &ranked, route, spare_ids)
            });
            MetadataResponseTopic::default()
                .with_name(Some(WireName(StrBytes::from(topic.name.as_str().to_owned()))))
                .with_topic_id(Uuid::from_u128(topic.client_id().0))
                .with_is_internal(is_internal(&topic))
                .with_partitions(partitions.collect())
        }
        FoundTopic::Missing { name, id, error } => missing_topic(name, id, error, version),
    }
}

fn missing_topic(
    name: Option<WireName>,
    id: Uuid,
    error: ServiceErrorKind,
    version: i16,
) -> MetadataResponseTopic {
    // Only version 12 and later have room for "no name".
    let name = if version >= 12 { name } else { Some(name.unwrap_or_default()) };
    MetadataResponseTopic::default().with_error_code(error.code()).with_name(name).with_topic_id(id)
}

fn partition_response(
    partition: PartitionId,
    ranked: &RankedTopic,
    route: &ClientRoute,
    spare_ids: &SpareIds,
) -> MetadataResponsePartition {
    let index = partition.index.0;
    let mut state = ranked.state(index, &route.zone);
    let leader = spare_ids.leader(state.leader, partition);
    let listed = state.replicas.iter_mut().chain(&mut state.in_sync);
    listed.filter(|id| **id == state.leader).for_each(|id| *id = leader);
    MetadataResponsePartition::default()
        .with_partition_index(index)
        .with_leader_id(BrokerId(leader.0))
        .with_leader_epoch(route.epoch.0)
        .with_isr_nodes(nodes(state.in_sync))
        .with_replica_nodes(nodes(state.replicas))
        .with_offline_replicas(nodes(state.offline))
}

/// The ids of brokers as responses have them.
pub(super) fn nodes(brokers: Vec<ottla_model::BrokerId>) -> Vec<BrokerId> {
    brokers.into_iter().map(|id| BrokerId(id.0)).collect()
}

/// A broker as clients of a listener see it; `None` when they cannot reach it.
fn broker_response(broker: &BrokerInfo, listener: &str) -> Option<MetadataResponseBroker> {
    let (az, address) = (&broker.profile.az.0, broker.profile.endpoint(listener)?);
    Some(
        MetadataResponseBroker::default()
            .with_node_id(BrokerId(broker.author.broker.0))
            .with_host(StrBytes::from(address.host.clone()))
            .with_port(i32::from(address.port))
            .with_rack((!az.is_empty()).then(|| StrBytes::from(az.clone()))),
    )
}

/// The broker that is shown as controller. Clients send admin requests there, which any broker can
/// handle. It is the lowest id, so that every broker names the same. `brokers` are those of a
/// placement.
pub(super) fn controller(brokers: &[BrokerInfo]) -> BrokerId {
    BrokerId(brokers[0].author.broker.0)
}

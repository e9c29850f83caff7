//! Requests about groups that arrive through a load balancer, while brokers of an earlier release run.
//!
//! Those brokers forward Kafka's own messages, and take no others. Their coordinator checks the client's rights and runs
//! the API's handler. Between later brokers, the service layer forwards, and its contract holds here too.

mod envelope;
mod parts;
mod reset;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use kafka_protocol::messages::{
    ConsumerGroupDescribeResponse, ConsumerGroupHeartbeatResponse, DeleteGroupsResponse,
    DescribeGroupsResponse, HeartbeatResponse, JoinGroupResponse, LeaveGroupResponse,
    OffsetCommitResponse, OffsetDeleteResponse, OffsetFetchResponse, ShareGroupDescribeResponse,
    ShareGroupHeartbeatResponse, SyncGroupResponse, TxnOffsetCommitResponse,
};
use ottla_control_api::BrokerInfo;
use ottla_groups::limits::{LOOKUPS_AT_ONCE, REBALANCE_TIMEOUT_MAX};
use ottla_groups::{Coordinators, GroupError};
use ottla_rpc::RpcError;
use ottla_service::{
    Caller, ClientName, EarlierReleases, PartitionsOf, Service, ServiceError, ServiceErrorKind,
    is_of_earlier_release,
};
use ottla_storage::budget::Reservation;
use ottla_wire::apis::{Api, ApiKey, ApiKind};
use ottla_wire::codec::MessageCodec;
use tokio::time::Instant;

use self::envelope::Envelope;
use self::parts::AboutGroups;
use crate::api::{self, stakes};
use crate::limits;
use crate::request::text::text;
use crate::request::{HandlerFuture, RequestContext};

/// Starts a request: at its groups' coordinators if they need Kafka's messages, and otherwise here.
pub(crate) fn start(scope: RequestContext<'_>, refusal: Option<ServiceError>) -> HandlerFuture<'_> {
    match router(scope.request.api.key)
        .filter(|_| scope.caller.needs_forwarding && refusal.is_none())
    {
        Some(route) => route(scope),
        None => api::start(scope, refusal),
    }
}

/// The function that routes the requests of an API; `None` if any broker can answer them.
fn router(key: ApiKey) -> Option<for<'a> fn(RequestContext<'a>) -> HandlerFuture<'a>> {
    Some(match key {
        ApiKey::JoinGroup => route::<JoinGroupResponse>,
        ApiKey::SyncGroup => route::<SyncGroupResponse>,
        ApiKey::Heartbeat => route::<HeartbeatResponse>,
        ApiKey::LeaveGroup => route::<LeaveGroupResponse>,
        ApiKey::ConsumerGroupHeartbeat => route::<ConsumerGroupHeartbeatResponse>,
        ApiKey::OffsetCommit => route::<OffsetCommitResponse>,
        ApiKey::TxnOffsetCommit => route::<TxnOffsetCommitResponse>,
        ApiKey::OffsetFetch => route::<OffsetFetchResponse>,
        ApiKey::OffsetDelete => route::<OffsetDeleteResponse>,
        ApiKey::DescribeGroups => route::<DescribeGroupsResponse>,
        ApiKey::ConsumerGroupDescribe => route::<ConsumerGroupDescribeResponse>,
        ApiKey::ShareGroupHeartbeat => route::<ShareGroupHeartbeatResponse>,
        ApiKey::ShareGroupDescribe => route::<ShareGroupDescribeResponse>,
        ApiKey::DeleteGroups => route::<DeleteGroupsResponse>,
        _ => return None,
    })
}

fn route<A: AboutGroups>(scope: RequestContext<'_>) -> HandlerFuture<'_> {
    let api = scope.request.api;
    let coordinators = scope.service.groups(scope.caller).real_coordinators();
    let is_elsewhere = |request: &A::Request| {
        let groups = scope.service.groups(scope.caller);
        let mut found = A::groups(request)
            .map(|group| groups.route_to(&coordinators, &ClientName(text(group))));
        found.any(|found| found.is_some_and(is_of_earlier_release))
    };
    // The handler reports a request that cannot be decoded.
    if !scope.request.peek().is_some_and(|request| is_elsewhere(&request)) {
        return api::start(scope, None);
    }
    let wait = match api.kind {
        ApiKind::Rebalance => REBALANCE_TIMEOUT_MAX,
        _ => limits::REQUEST_WAIT_MAX,
    };
    let deadline = Instant::now() + wait;
    scope.respond_with_memory(move |service, caller, version, request| async move {
        Forwarder { service, caller, api, version, coordinators, deadline }.all::<A>(request).await
    })
}

/// Takes the parts of one request to their coordinators.
struct Forwarder<'a> {
    service: &'a Service,
    caller: &'a Caller,
    api: &'static Api,
    version: i16,
    coordinators: Coordinators,
    deadline: Instant,
}

impl Forwarder<'_> {
    /// The response to a request, and its memory.
    async fn all<A: AboutGroups>(&self, request: A::Request) -> (A, Option<Reservation>) {
        let Some(mut memory) = self.service.groups(self.caller).reserve(0) else {
            return (self.unavailable(request), None);
        };
        let codec = MessageCodec::response(self.api.key, self.version);
        let replies = stream::iter(A::split(request)).map(|part| self.one::<A>(part));
        let (mut replies, mut whole) = (replies.buffered(LOOKUPS_AT_ONCE), None::<A>);
        while let Some((mut refusal, reply)) = replies.next().await {
            let reply = reply.filter(|body| memory.try_grow(body.len()));
            let response = reply.and_then(|mut body| codec.decode::<A>(&mut body).ok());
            let response = response.or_else(|| codec.decode(&mut refusal).ok());
            let response = response.expect("a refusal is a valid response");
            match &mut whole {
                Some(whole) => whole.append(response),
                None => whole = Some(response),
            }
        }
        let mut whole = whole.expect("a forwarded request names a group");
        whole.adapt_to(self.caller);
        (whole, Some(memory))
    }

    /// The bodies of the refusal of a part with one group, and of its response. Nothing of the part is kept meanwhile.
    async fn one<A: AboutGroups>(&self, part: A::Request) -> (Bytes, Option<Bytes>) {
        let group = A::groups(&part).next().map(|group| ClientName(text(group)));
        let groups = self.service.groups(self.caller);
        let coordinator = group.and_then(|group| groups.route_to(&self.coordinators, &group));
        let body = MessageCodec::request(self.api.key, self.version).encode(&part);
        let refusal = MessageCodec::response(self.api.key, self.version)
            .encode(&self.unavailable::<A>(part))
            .unwrap_or_default();
        let reply = match body {
            Ok(body) => self.exchange(coordinator, body).await,
            Err(error) => Err(RpcError::Refused(error.0)),
        };
        let (api, client) = (self.api.name, self.caller.address);
        let reply = reply.inspect_err(|error| {
            tracing::warn!(api, %client, %error, "cannot forward a request to its group's coordinator");
        });
        (refusal, reply.ok())
    }

    /// Sends a request to a coordinator. Without one, this broker gives the reason.
    async fn exchange(
        &self,
        coordinator: Option<&BrokerInfo>,
        body: Bytes,
    ) -> Result<Bytes, RpcError> {
        let unsent = |reason: &str| RpcError::Unreachable(reason.to_owned());
        let within = self.deadline.checked_duration_since(Instant::now());
        let within = within.ok_or_else(|| unsent("the request has timed out"))?;
        let envelope =
            Envelope { caller: self.caller.clone(), api: self.api, version: self.version, body };
        let own = self.service.options().node_id;
        let Some(other) = coordinator.filter(|broker| broker.author.broker != own) else {
            return Box::pin(answer(self.service, envelope)).await;
        };
        let request = envelope.encode();
        drop(envelope);
        self.service.call_coordinator(self.caller, other, request, within).await
    }

    fn unavailable<A: AboutGroups>(&self, request: A::Request) -> A {
        A::refusal(request, self.version, &ServiceErrorKind::Group(GroupError::NotAvailable).into())
    }
}

/// Runs the handler of a forwarded request, and returns the body of its response.
async fn answer(service: &Service, envelope: Envelope) -> Result<Bytes, RpcError> {
    let (mut caller, request) = envelope.open()?;
    let api = request.api;
    if router(api.key).is_none() {
        return Err(RpcError::Refused(format!("{} is not forwarded", api.name)));
    }
    // The sender cannot tell that its client has left, so any pause makes the request late.
    let is_late = service.fence().pauses.of_request(Instant::now(), None).is_some();
    let refusal = stakes::refusal_of(stakes::stake_of(api.key)).filter(|_| is_late);
    let answered = api::answer(service, &mut caller, request, refusal).await;
    answered.map_err(|error| RpcError::OutcomeUnknown(error.to_string()))
}

/// Gives the service layer its way to brokers of earlier releases.
pub(crate) struct KafkaForwarding;

#[async_trait]
impl EarlierReleases for KafkaForwarding {
    async fn answer(&self, service: &Service, request: Bytes) -> Result<Bytes, RpcError> {
        let envelope = Envelope::decode(&request);
        answer(service, envelope.map_err(|error| RpcError::Refused(error.to_string()))?).await
    }

    async fn commit(
        &self,
        service: &Service,
        caller: &Caller,
        group: &str,
        offsets: Vec<PartitionsOf<String, i64>>,
    ) -> Result<(), ServiceError> {
        reset::commit(service, caller, group, offsets).await
    }
}

//! Requests about groups from callers that cannot choose their broker: clients behind a load balancer, and code in
//! this process.
//!
//! A group has one coordinator. The broker that has the caller checks its rights, charges its quotas and audits its
//! changes. It then sends the coordinator's part over the RPC port, with the caller's identity.
//!
//! # Contract
//!
//! * A request is forwarded once. A receiver that does not coordinate the group says so.
//! * A request that cannot be forwarded, or has no reply, fails as not available. Callers retry after both.
//! * The sender cancels a request whose client has given it up. A receiver that was paused first looks for that.
//! * A request, while it is sent, and its reply are charged to the caller's share of `group_requests`. A member that
//!   waits for others holds none of it, because they need it.

use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use ottla_control_api::BrokerInfo;
use ottla_format::codec::{ByteReader, DecodeError};
use ottla_format::feature_level::{FORWARDS_CANCELLED_FROM, GROUP_REQUESTS_FROM};
use ottla_format::wire_value::{WireValue, wire_struct};
use ottla_groups::limits::{FORWARDED_SENT_WITHIN, REBALANCE_TIMEOUT_MAX};
use ottla_groups::{GroupError, GroupRelay, GroupRequest, GroupResponse};
use ottla_model::{GroupId, Principal};
use ottla_rpc::{GroupsService, Method, RpcError};
use tokio::time::{Instant, timeout};

use super::{Caller, PartitionsOf, Service, ServiceError};
use crate::late_requests::is_late;
use crate::late_requests::limits::PULSE_INTERVAL;
use crate::limits::REQUEST_WAIT_MAX;

/// The first byte of a [`ForwardedRequest`]. Earlier releases send lower ones.
const VERSION: u8 = 3;

/// The exchange with brokers of earlier releases, which forward Kafka's messages.
#[async_trait]
pub trait EarlierReleases: Send + Sync {
    /// Answers a request that such a broker has forwarded.
    async fn answer(&self, service: &Service, request: Bytes) -> Result<Bytes, RpcError>;

    /// Commits offsets without membership at such a coordinator.
    async fn commit(
        &self,
        service: &Service,
        caller: &Caller,
        group: &str,
        offsets: Vec<PartitionsOf<String, i64>>,
    ) -> Result<(), ServiceError>;
}

/// Whether a coordinator takes only Kafka's messages.
pub fn is_of_earlier_release(coordinator: &BrokerInfo) -> bool {
    coordinator.profile.feature_level < GROUP_REQUESTS_FROM
}

/// A request with its caller. The reply is a [`ForwardedReply`].
struct ForwardedRequest {
    principal: Principal,
    namespace_id: Option<u128>,
    groups: Arc<[Principal]>,
    client_id: Arc<str>,
    address: String,
    listener: Arc<str>,
    group: GroupId,
    request: GroupRequest,
}

wire_struct!(ForwardedRequest {
    principal,
    namespace_id,
    groups,
    client_id,
    address,
    listener,
    group,
    request
});

type ForwardedReply = Result<GroupResponse, GroupError>;

fn decode<T: WireValue>(bytes: &[u8]) -> Result<T, RpcError> {
    let refused = |error: DecodeError| RpcError::Refused(error.to_string());
    let mut reader = ByteReader::new(bytes);
    let value = T::read(&mut reader, "a forwarded message").map_err(refused)?;
    reader.finish("a forwarded message").map_err(refused)?;
    Ok(value)
}

/// Forwards the requests of one caller.
pub(super) struct CallerRelay {
    pub service: Service,
    pub caller: Caller,
}

#[async_trait]
impl GroupRelay for CallerRelay {
    async fn relay(
        &self,
        to: &BrokerInfo,
        group: &GroupId,
        request: GroupRequest,
    ) -> ForwardedReply {
        let Caller { principal, namespace_id, groups, client_id, address, listener, .. } =
            self.caller.clone();
        let within =
            if request.is_part_of_rebalance() { REBALANCE_TIMEOUT_MAX } else { REQUEST_WAIT_MAX };
        let mut bytes = vec![VERSION];
        ForwardedRequest {
            principal,
            namespace_id,
            groups,
            client_id,
            address: address.to_string(),
            listener,
            group: group.clone(),
            request,
        }
        .put(&mut bytes);
        let unavailable = |error: RpcError| {
            tracing::warn!(%group, client = %address, %error, "cannot forward a request to its group's coordinator");
            GroupError::NotAvailable
        };
        let reply = self.service.call_coordinator(&self.caller, to, bytes.into(), within).await;
        let reply = reply.map_err(unavailable)?;
        let memory = self.service.groups(&self.caller).reserve(reply.len());
        let memory = memory.ok_or(GroupError::NotAvailable)?;
        let mut response = decode::<ForwardedReply>(&reply).map_err(unavailable)??;
        response.keep(memory);
        Ok(response)
    }
}

impl Service {
    /// Sends an encoded request to the coordinator on another broker, and returns its reply.
    pub async fn call_coordinator(
        &self,
        caller: &Caller,
        to: &BrokerInfo,
        request: Bytes,
        within: Duration,
    ) -> Result<Bytes, RpcError> {
        let unsent = |reason: &str| RpcError::Unreachable(reason.to_owned());
        let memory = self.groups(caller).reserve(request.len());
        let memory = memory.ok_or_else(|| unsent("the memory for group requests is full"))?;
        let peers = self.peers.as_ref().ok_or_else(|| unsent("this broker has no RPC port"))?;
        let peers = peers.expecting(to.author.broker);
        let until_given_up = async {
            ottla_env::delay(FORWARDED_SENT_WITHIN).await;
            drop(memory);
            // As the members that wait at this broker's own coordinator.
            let is_late = || caller.request.as_ref().is_some_and(is_late);
            while !is_late()
                && timeout(PULSE_INTERVAL, self.context.until_draining()).await.is_err()
            {
            }
        };
        tokio::select! {
            biased;
            reply = Box::pin(peers.call(&to.profile.internal, Method::Forward, request, within)) => reply,
            () = until_given_up => Err(RpcError::OutcomeUnknown("this broker stops, or the client has left".to_owned())),
        }
    }

    async fn answer_forwarded(&self, forwarded: ForwardedRequest) -> ForwardedReply {
        let ForwardedRequest {
            principal,
            namespace_id,
            groups,
            client_id,
            address,
            listener,
            group,
            mut request,
        } = forwarded;
        if !request.is_harmless() {
            // A sender of an earlier release does not cancel its call.
            let is_cancelled = self.context.cluster.feature_level() >= FORWARDS_CANCELLED_FROM;
            if !is_cancelled && self.fence.pauses.of_request(Instant::now(), None).is_some() {
                return Err(GroupError::NotAvailable);
            }
            self.fence.pauses.until_closes_are_noticed().await;
        }
        let address = address.parse().map_err(|_| GroupError::InvalidRequest)?;
        let anonymous = Caller::new(listener, address);
        let caller = Caller { principal, namespace_id, groups, client_id, ..anonymous };
        // The sender or this broker has not yet seen a change of the namespace.
        if self.access(&caller).has_lost_namespace() {
            return Err(GroupError::NotAvailable);
        }
        request.set_client(caller.key(), self.access(&caller).viewer());
        self.groups(&caller).paid_coordinator().request(&group, request).await
    }
}

/// Answers the requests that other brokers forward. It is weak, because the broker's parts hold the list of services.
pub(crate) struct ForwardingPort(pub Weak<Service>);

#[async_trait]
impl GroupsService for ForwardingPort {
    async fn forward(&self, request: Bytes) -> Result<Bytes, RpcError> {
        let stopped = || RpcError::Unreachable("the broker has stopped".to_owned());
        let service = self.0.upgrade().ok_or_else(stopped)?;
        let Some((&VERSION, encoded)) = request.split_first() else {
            return service.earlier_releases.answer(&service, request).await;
        };
        let forwarded = decode(encoded)?;
        drop(request);
        let mut reply = Vec::new();
        service.answer_forwarded(forwarded).await.put(&mut reply);
        Ok(reply.into())
    }
}

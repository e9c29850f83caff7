//! The begin of a ShareFetch or ShareAcknowledge: its rights, its session, and the partitions that this broker serves.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_control_api::ShareNumber;
use ottla_control_api::names::ClientTopic;
use ottla_env::compiled_once;
use ottla_format::command::Acknowledgement;
use ottla_model::{ClientName, PartitionId};
use tokio::time::{Instant, timeout};

use super::exchange::{PendingExchange, ShareReply};
use super::offers::OfferSource;
use super::{check_member_id, invalid};
use crate::limits::CHANGE_WAIT_MAX;
use crate::routing::route::ClientRoute;
use crate::service::resolver::Resolver;
use crate::service::{
    AclOperation, Caller, ClientChannel, FetchOptions, Service, ServiceError,
    ServiceErrorKind as Kind, TopicKey, is_internal, partition_of,
};
use crate::share::limits::SESSION_PART_BYTES;
use crate::share::{FINAL_EPOCH, LocalPartition, ShareSession};

/// A request in a share session.
pub struct ShareRequest {
    /// The group.
    pub group: ClientName,
    /// The member's id.
    pub member: Arc<str>,
    /// 0 opens the session, and −1 closes it.
    pub epoch: i32,
    /// The named partitions, each with its acknowledgements or their fault.
    pub partitions: BTreeMap<PartitionId, Result<Vec<Acknowledgement>, ServiceError>>,
    /// The partitions that leave the session.
    pub forgotten: Vec<PartitionId>,
    /// `None`: it only acknowledges.
    pub fetch: Option<ShareFetchOptions>,
}

/// The terms of a ShareFetch.
#[derive(Clone, Copy, Debug, Default)]
pub struct ShareFetchOptions {
    /// Its wait and its bytes.
    pub limits: FetchOptions,
    /// The most records to acquire.
    pub records_max: u32,
    /// Whether that limit may divide a batch.
    pub is_strict: bool,
}

/// The topic of a partition that the caller may consume.
pub(super) fn readable(
    resolver: Resolver<'_>,
    id: PartitionId,
) -> Result<ClientTopic, ServiceError> {
    let topic = resolver.topic(AclOperation::Read, TopicKey::Id(id.topic))?;
    partition_of(&topic, id.index.0)?;
    match is_internal(&topic) {
        true => Err(ServiceError::fixed(
            Kind::InvalidTopic,
            "A share group cannot consume this internal topic.",
        )),
        false => Ok(topic),
    }
}

impl Service {
    /// Begins a request. An error is that of the whole request, which then has acknowledged nothing.
    #[compiled_once]
    pub async fn begin_share_request(
        &self,
        caller: &mut Caller,
        channel: &mut ClientChannel,
        mut request: ShareRequest,
    ) -> Result<PendingExchange, ServiceError> {
        let acls = self.acls_version();
        let session = self.share_session(caller, channel, &request).await?;
        self.resolve_aliases(caller, &session, &mut request);
        let ranges: usize = request.partitions.values().flatten().map(Vec::len).sum();
        let bytes = ranges * size_of::<Acknowledgement>()
            + request.partitions.len() * SESSION_PART_BYTES / 2;
        let memory = self
            .context
            .budgets
            .fetch_plans
            .try_reserve(caller.key(), bytes)
            .ok_or(Kind::ShareSessionLimit)?;
        let is_final = request.epoch == FINAL_EPOCH;
        let options = paced(request.fetch.unwrap_or_default(), &session);
        let mut wanted = Vec::new();
        if request.fetch.is_some() && !is_final {
            wanted = session.partitions(
                &request.partitions.keys().copied().collect::<Vec<_>>(),
                &request.forgotten,
            )?;
        }
        let configs = self.context.groups.configs().stored();
        let lock_ms = configs.of_group(&session.member.0).number(ShareNumber::LOCK);
        let mut reply = ShareReply { lock_ms, ..ShareReply::default() };
        let memo = Default::default();
        let resolver = self.resolver(caller).remembering(&memo);
        let mut acknowledgements = Vec::new();
        for (id, sent) in request.partitions {
            let result = reply.partitions.entry(id).or_default();
            if request.fetch.is_none() || !sent.as_ref().is_ok_and(Vec::is_empty) {
                match readable(resolver, session.named(id)).and(sent) {
                    Ok(sent) => acknowledgements.extend((!sent.is_empty()).then_some((id, sent))),
                    Err(error) => result.acknowledge_error = Some(error),
                }
            }
        }
        retain_served(
            &mut wanted,
            resolver,
            &session,
            self.moved_route(caller, &session),
            &mut reply,
        );
        let arrivals = if options.records_max > 0 { session.arrivals(&wanted) } else { Vec::new() };
        Ok(PendingExchange {
            source: OfferSource {
                service: self.clone(),
                caller: caller.clone(),
                session,
                wanted,
                options,
                acls,
                sizing: None,
            },
            acknowledgements,
            arrivals,
            is_final,
            reply,
            long_poll: channel.long_polls.begin(),
            traffic: channel.traffic.clone(),
            _memory: memory,
        })
    }

    /// Replaces the ids of aliases by those of their topics. The session keeps them for the rights and the reply.
    fn resolve_aliases(&self, caller: &Caller, session: &ShareSession, request: &mut ShareRequest) {
        let resolver = self.resolver(caller).granted();
        if resolver.access.aliases().is_none() && !session.has_aliases() {
            return;
        }
        let topic_of = |id: PartitionId| readable(resolver, id).map_or(id.topic, |topic| topic.id);
        let forgotten: BTreeSet<_> = request.forgotten.drain(..).collect();
        let mut named = Vec::from_iter(std::mem::take(&mut request.partitions));
        // A member that changes the name acknowledges under the old one, and forgets it.
        named.sort_by_key(|(id, _)| !forgotten.contains(id));
        for (id, sent) in named {
            let stored = session.note_name(id, topic_of(id));
            let known = request.partitions.entry(stored).or_insert(Ok(Vec::new()));
            if known.as_ref().is_ok_and(Vec::is_empty) {
                *known = sent;
            }
        }
        request.forgotten.extend(session.stored_partitions(&forgotten));
    }

    async fn share_session(
        &self,
        caller: &mut Caller,
        channel: &mut ClientChannel,
        request: &ShareRequest,
    ) -> Result<Arc<ShareSession>, ServiceError> {
        let group = self.share_group(caller, AclOperation::Read, request.group.clone()).await?;
        check_member_id(&request.member)?;
        let (owner, member) = (&mut channel.share_sessions, (group, request.member.clone()));
        if request.epoch != 0 {
            return Ok(self.share.continue_session(owner, &member, request.epoch)?);
        }
        if request.fetch.is_none() {
            return Err(Kind::InvalidShareSessionEpoch.into());
        }
        if request.partitions.values().any(|sent| !sent.as_ref().is_ok_and(Vec::is_empty)) {
            return Err(invalid(
                "The first request of a share session cannot acknowledge records.",
            ));
        }
        // Only heartbeats have the rack.
        let rack = self.context.control.member_rack(member.0.clone(), member.1.clone());
        if let Ok(Ok(Some(rack))) = timeout(CHANGE_WAIT_MAX, rack).await {
            caller.note_rack(&rack);
        }
        Ok(self.share.open_session(owner, member, (caller.key(), channel.id.0))?)
    }

    /// The route of a consumer that should fetch some partitions elsewhere. ShareFetch has no preferred replica, so a
    /// consumer with the rack of another zone gets another leader.
    fn moved_route(&self, caller: &Caller, session: &ShareSession) -> Option<ClientRoute> {
        let context = &self.context;
        let may_be_far = !caller.zone.is_empty() && !context.options.is_balanced(&caller.listener);
        // Also during departures, so that the session sees a time in which its zone has no broker.
        let to_own_zone = may_be_far.then(|| context.route(caller)).filter(|route| {
            session.is_redirected(
                route.placement.serves(&route.zone) && route.zone != context.options.az.0,
            )
        });
        context.departures(caller).map(|departures| departures.route).or(to_own_zone)
    }
}

/// Shortens a fetch to the pace of its session.
fn paced(mut options: ShareFetchOptions, session: &ShareSession) -> ShareFetchOptions {
    if let Some(pace) = session.pace.as_ref().filter(|_| options.records_max > 0) {
        options.records_max = options.records_max.min(pace.lock().begin_fetch(Instant::now()));
        options.is_strict = true;
    }
    options
}

/// Moves the partitions that are denied, unknown or served elsewhere into the reply.
fn retain_served(
    wanted: &mut Vec<Arc<LocalPartition>>,
    resolver: Resolver<'_>,
    session: &ShareSession,
    moved: Option<ClientRoute>,
    reply: &mut ShareReply,
) {
    wanted.retain(|partition| {
        let leader = readable(resolver, session.named(partition.id))
            .map(|topic| moved.as_ref()?.other_leader(&topic, partition.id.index.0));
        let (error, leader) = match leader {
            Ok(None) => return true,
            Ok(leader) => (Kind::WrongBroker.into(), leader),
            Err(error) => (error, None),
        };
        let result = reply.partitions.entry(partition.id).or_default();
        (result.error, result.leader) = (Some(error), leader);
        false
    });
    let is_named = |broker| {
        reply.partitions.values().any(|one| one.leader.is_some_and(|hint| hint.broker == broker))
    };
    reply.leaders = moved.map(|route| route.endpoints(is_named)).unwrap_or_default();
}

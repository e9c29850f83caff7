//! Acknowledges and acquires records. In a busy group, one operation does both.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use ottla_env::compiled_once;
use ottla_format::command::{
    AcknowledgeType, Acknowledgement, AcquiredRange, RecordExchange, ShareOperation, ShareOutcome,
    ShareRefusal,
};
use ottla_model::{Offset, PartitionId, ResourceType};
use ottla_storage::budget::Reservation;
use ottla_storage::read::{FetchPartition, FetchPartitions};
use tokio::time::{Instant, sleep_until, timeout};

use super::offers::{OfferSource, PreparedOffers};
use crate::limits::{CHANGE_WAIT_MAX, FETCH_WAIT_MAX};
use crate::security::quotas::QuotaTicket;
use crate::service::access::CHECK_PAUSE;
use crate::service::fetch::LongPoll;
use crate::service::traffic::TrafficMeter;
use crate::service::{
    AclOperation, LeaderEndpoint, LeaderHint, Service, ServiceError, ServiceErrorKind as Kind,
    TopicKey,
};
use crate::share::limits::{CURSOR_AGE_MAX, OFFER_WAIT, RETRY_PAUSE};

type Acknowledgements = Vec<(PartitionId, Vec<Acknowledgement>)>;

/// A request that is admitted to its session.
pub struct PendingExchange {
    pub(super) source: OfferSource,
    /// Those that are not sent yet, by partition.
    pub(super) acknowledgements: Acknowledgements,
    /// The partitions that the member may have fetched elsewhere before.
    pub(super) arrivals: Vec<PartitionId>,
    pub(super) is_final: bool,
    pub(super) reply: ShareReply,
    pub(super) long_poll: LongPoll,
    pub(super) traffic: TrafficMeter,
    pub(super) _memory: Reservation,
}

/// The result of a ShareFetch or ShareAcknowledge.
#[derive(Debug, Default)]
pub struct ShareReply {
    /// The duration of locks.
    pub lock_ms: i32,
    /// The named partitions, and those with records or errors.
    pub partitions: BTreeMap<PartitionId, SharePartitionReply>,
    /// The endpoints of the leaders that they name.
    pub leaders: Vec<LeaderEndpoint>,
    /// The memory of the records.
    pub memory: Option<Reservation>,
}

/// That result in one partition.
#[derive(Debug, Default)]
pub struct SharePartitionReply {
    pub acknowledge_error: Option<ServiceError>,
    pub error: Option<ServiceError>,
    pub leader: Option<LeaderHint>,
    /// Whole batches, which may have other records than the acquired ones.
    pub records: Vec<Bytes>,
    pub acquired: Vec<AcquiredRange>,
}

impl PendingExchange {
    /// Returns when the acknowledgements are durable, and records are acquired or the wait for them is over.
    #[compiled_once]
    pub async fn complete(mut self) -> ShareReply {
        let wants_records = self.source.options.records_max > 0 && !self.source.wanted.is_empty();
        let admitted = if wants_records { self.admit().await } else { Err(()) };
        if admitted.is_ok() {
            Box::pin(self.arrive()).await;
            Box::pin(self.acquire()).await;
        } else {
            let sent = std::mem::take(&mut self.acknowledgements);
            self.source.exchange(sent, &mut PreparedOffers::default(), &mut self.reply).await;
        }
        let (OfferSource { service, session, options, .. }, partitions) =
            (&self.source, &self.reply.partitions);
        if self.is_final {
            let (group, member) = session.member.clone();
            // Otherwise the locks expire.
            let _ = service
                .share
                .operate(&group, ShareOperation::Close { member, connection: None })
                .await;
        }
        if partitions.values().any(|one| one.error.is_some() && one.leader.is_none())
            && !self.has_records()
        {
            // Clients retry without a pause.
            ottla_env::delay(options.limits.max_wait.min(RETRY_PAUSE)).await;
        }
        let lengths = partitions
            .iter()
            .map(|(id, reply)| (id.topic, reply.records.iter().map(Bytes::len).sum::<usize>()));
        if let Ok(Some(ticket)) = admitted {
            ticket.charge_fetch(lengths.clone().map(|(_, bytes)| bytes).sum());
        }
        self.traffic.note_fetched(lengths);
        if let Some(pace) = &session.pace {
            let ranges = partitions.values().flat_map(|reply| &reply.acquired);
            let records = ranges.map(|(offsets, _)| offsets.end.0.abs_diff(offsets.start.0));
            pace.lock().note_delivery(records.sum(), Instant::now());
        }
        if session.has_aliases() {
            let stored = std::mem::take(&mut self.reply.partitions).into_iter();
            self.reply.partitions = stored.map(|(id, reply)| (session.named(id), reply)).collect();
        }
        self.reply
    }

    /// Waits for the quotas of a caller that the service meters, and shortens the read to them.
    async fn admit(&mut self) -> Result<Option<Box<QuotaTicket>>, ()> {
        let OfferSource { service, caller, options, .. } = &mut self.source;
        let Some(meter) = service.meter_fetch(caller, &self.traffic) else { return Ok(None) };
        let limits = &mut options.limits;
        let ticket = Box::pin(meter.admit(limits.max_wait)).await.map_err(drop)?;
        if let Some(allowed) = ticket.as_ref().and_then(QuotaTicket::fetch_bytes_max) {
            limits.max_bytes = limits.max_bytes.min(allowed.max(1));
            limits.min_bytes = limits.min_bytes.min(limits.max_bytes);
        }
        Ok(ticket.map(Box::new))
    }

    fn has_records(&self) -> bool {
        self.reply.partitions.values().any(|one| !one.acquired.is_empty())
    }

    /// Releases the records that the member has left at other brokers. After a failure, their locks expire.
    async fn arrive(&mut self) {
        let mut partitions = std::mem::take(&mut self.arrivals);
        partitions
            .retain(|id| self.acknowledgements.binary_search_by_key(id, |one| one.0).is_err());
        if !partitions.is_empty() {
            let (group, member) = self.source.session.member.clone();
            let arrival = self
                .source
                .service
                .share
                .operate(&group, ShareOperation::Arrive { member, partitions });
            let _ = timeout(CHANGE_WAIT_MAX, arrival).await;
        }
    }

    async fn acquire(&mut self) {
        let (context, session) = (self.source.service.context.clone(), self.source.session.clone());
        let mut deadline = Instant::now() + self.source.options.limits.max_wait.min(FETCH_WAIT_MAX);
        let followed = self.source.wanted.iter().map(|one| FetchPartition {
            partition: one.id,
            offset: Offset::ZERO,
            max_bytes: 0,
        });
        let mut checked_acls = self.source.acls;
        let appended = context.view.subscribe(Arc::new(followed.collect::<FetchPartitions>()));
        let is_aliased = |id: PartitionId| session.named(id).topic != id.topic;
        let has_aliases = self.source.wanted.iter().any(|wanted| is_aliased(wanted.id));
        loop {
            let acls = self.source.service.acls_version();
            // The first attempt sends the acknowledgements.
            let is_due = self.acknowledgements.is_empty()
                && (acls != std::mem::replace(&mut checked_acls, acls) || has_aliases);
            if is_due && self.deny_without_rights() {
                return;
            }
            // Before the attempt, so that no change is missed.
            let mut moved: FuturesUnordered<_> =
                self.source.wanted.iter().map(|one| one.changed()).collect();
            let has_errors =
                |reply: &ShareReply| reply.partitions.values().any(|one| one.error.is_some());
            let is_last = Instant::now() >= deadline || has_errors(&self.reply);
            let is_futile = self.attempt(is_last).await;
            if is_last || self.has_records() || has_errors(&self.reply) {
                return;
            }
            let pause = if is_futile { RETRY_PAUSE } else { CURSOR_AGE_MAX };
            tokio::select! {
                biased;
                () = session.until_closed() => return,
                () = context.until_stop_ends_fetch() => return,
                () = self.long_poll.interrupted() => deadline = Instant::now(),
                () = sleep_until(deadline.min(Instant::now() + pause)) => {}
                () = appended.changed() => {}
                () = self.source.until_acls_change(checked_acls) => {}
                _ = moved.next(), if !is_futile => {}
            }
        }
    }

    /// Fails the partitions that the member may not read any more. Returns whether there are any.
    fn deny_without_rights(&mut self) -> bool {
        let OfferSource { service, caller, session, wanted, .. } = &self.source;
        let resolver = service.resolver(caller);
        let of_group = resolver.access.of_stored().require(
            AclOperation::Read,
            ResourceType::Group,
            session.member.0.as_str(),
        );
        let mut is_denied = false;
        for partition in wanted {
            let named = session.named(partition.id).topic;
            let topic = resolver.topic(AclOperation::Read, TopicKey::Id(named));
            let denial = match (&of_group, topic) {
                (Err(denial), _) => *denial,
                (Ok(_), Err(Kind::TopicDenied)) => Kind::TopicDenied,
                (Ok(_), Err(Kind::UnknownTopicId)) if named != partition.id.topic => {
                    Kind::UnknownTopicId
                }
                _ => continue,
            };
            self.reply.partitions.entry(partition.id).or_default().error = Some(denial.into());
            is_denied = true;
        }
        is_denied
    }

    /// Offers records once. Returns whether a repetition would offer the same ones in vain.
    async fn attempt(&mut self, is_last: bool) -> bool {
        let (source, reply) = (&self.source, &mut self.reply);
        let mut sent = std::mem::take(&mut self.acknowledgements);
        let acknowledged: Vec<_> = sent.iter().map(|(id, _)| *id).collect();
        let mut prepare = Box::pin(async {
            tokio::select! {
                biased;
                () = source.session.until_closed() => PreparedOffers::default(),
                prepared = source.prepare(&acknowledged) => prepared,
            }
        });
        let mut prepared = match timeout(OFFER_WAIT, &mut prepare).await {
            Ok(prepared) => prepared,
            // Locks must not expire while the store is slow.
            Err(_) => {
                let mut none = PreparedOffers::default();
                tokio::join!(prepare, source.exchange(std::mem::take(&mut sent), &mut none, reply))
                    .0
            }
        };
        let is_short = (1..source.options.limits.min_bytes).contains(&prepared.bytes())
            && !prepared.is_truncated;
        let is_ending = source.session.is_closed()
            || source.service.context.until_draining().now_or_never().is_some();
        if is_ending || (is_short && !is_last && prepared.errors.is_empty()) {
            prepared.offers.clear();
        }
        source.exchange(sent, &mut prepared, reply).await;
        for (id, error) in prepared.errors {
            reply.partitions.entry(id).or_default().error = Some(error);
        }
        let is_unmoved =
            prepared.claims.iter().all(|(claim, before)| claim.partition.cursor() == Some(*before));
        acknowledged.is_empty() && !prepared.claims.is_empty() && is_unmoved
    }
}

/// Adds stored verdicts to the metrics.
pub(super) fn count_verdicts(service: &Service, verdicts: &[Acknowledgement]) {
    let metrics = service.context.metrics.share();
    for (offsets, verdict) in verdicts {
        let name = match verdict {
            AcknowledgeType::Accept => "accept",
            AcknowledgeType::Release => "release",
            AcknowledgeType::Reject => "reject",
            AcknowledgeType::Renew => "renew",
        };
        metrics.acknowledged.with([name]).add(offsets.end.0.abs_diff(offsets.start.0));
    }
}

impl OfferSource {
    async fn until_acls_change(&self, since: Option<u64>) {
        let Some((authorizer, since)) = self.service.security().authorizer.as_ref().zip(since)
        else {
            return std::future::pending().await;
        };
        authorizer.changed(since).await;
        ottla_env::delay(CHECK_PAUSE).await;
    }

    /// Sends acknowledgements and offers, if there are any, and adds their results to the reply.
    async fn exchange(
        &self,
        sent: Acknowledgements,
        prepared: &mut PreparedOffers,
        reply: &mut ShareReply,
    ) {
        if sent.is_empty() && prepared.offers.is_empty() {
            return;
        }
        let exchange = RecordExchange {
            member: self.session.member.1.clone(),
            connection: self.session.connection,
            acknowledgements: sent.clone(),
            offers: prepared.offers.iter().map(|(id, batches)| (*id, batches.offer())).collect(),
            records_max: self.options.records_max,
            is_strict: self.options.is_strict,
        };
        let error = match self
            .service
            .share
            .operate(&self.session.member.0, ShareOperation::Exchange(exchange))
            .await
        {
            Ok(Ok(outcome)) => return self.add_outcome(outcome, &sent, prepared, reply),
            // The group was deleted.
            Ok(Err(_)) => ServiceError::from(ShareRefusal::UnknownPartition),
            Err(kind) => kind.into(),
        };
        for (id, _) in sent {
            reply.partitions.entry(id).or_default().acknowledge_error = Some(error.clone());
        }
        prepared.claims.iter().for_each(|(claim, _)| claim.partition.doubt());
        prepared
            .errors
            .extend(prepared.offers.iter().map(|(id, _)| (*id, Kind::WrongBroker.into())));
    }

    fn add_outcome(
        &self,
        outcome: ShareOutcome,
        sent: &Acknowledgements,
        prepared: &mut PreparedOffers,
        reply: &mut ShareReply,
    ) {
        let metrics = self.service.context.metrics.share();
        reply.lock_ms = outcome
            .cursors
            .iter()
            .find_map(|(_, cursor)| *cursor)
            .map_or(reply.lock_ms, |one| one.lock_ms);
        for (id, refusal) in outcome.refused {
            reply.partitions.entry(id).or_default().acknowledge_error = Some(refusal.into());
        }
        let confirmed =
            sent.iter().filter(|(id, _)| reply.partitions[id].acknowledge_error.is_none());
        confirmed.for_each(|(_, verdicts)| count_verdicts(&self.service, verdicts));
        if outcome.acquired.iter().any(|(_, acquired)| !acquired.is_empty()) {
            reply.memory = prepared.memory.take();
        }
        for (id, acquired) in outcome.acquired {
            if acquired.is_empty() {
                self.session.note_reservation(id);
                continue;
            }
            for (offsets, count) in &acquired {
                let delivery = if *count == 1 { "first" } else { "repeated" };
                metrics.acquired.with([delivery]).add(offsets.end.0.abs_diff(offsets.start.0));
            }
            let (_, batches) = prepared
                .offers
                .iter()
                .find(|(one, _)| *one == id)
                .expect("only offered records are acquired");
            let result = reply.partitions.entry(id).or_default();
            (result.records, result.acquired) = (batches.pieces(&acquired), acquired);
        }
    }
}

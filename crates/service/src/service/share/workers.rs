//! Deliveries to workers without a connection, such as those of HTTP.
//!
//! Each acquisition locks its records under a member id of its own, which never joins the group. The control plane has
//! the locks, so any broker takes the verdicts. An acquisition reads all partitions: an assignment would leave some with a
//! broker that no worker asks.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_control_api::ShareNumber;
use ottla_format::command::{
    AcknowledgeType, Acknowledgement, RecordExchange, ShareOperation, ShareRefusal,
};
use ottla_groups::{ConsumerEpoch, ConsumerHeartbeat};
use ottla_model::{ClientKey, ClientName, PartitionId, PartitionIndex};
use tokio::time::Instant;

use super::check_member_id;
use super::exchange::{PendingExchange, ShareReply, count_verdicts};
use super::offers::OfferSource;
use super::request::{ShareFetchOptions, readable};
use super::sizing::{OfferSizer, OfferSizing};
use crate::service::{
    AclOperation, Caller, ClientChannel, Service, ServiceError, ServiceErrorKind as Kind, TopicKey,
    random_uuid,
};
use crate::share::{FINAL_EPOCH, ShareDelivery, ShareSession};

/// The result of [`Service::acquire_records`].
pub struct WorkerDelivery {
    /// The member id under which the records are locked.
    pub member: Arc<str>,
    /// The records.
    pub reply: ShareReply,
    /// Their locks.
    pub locks: WorkerLocks,
}

/// The locks of one acquisition. Dropping it releases the records, unless they are [kept](Self::keep).
pub struct WorkerLocks {
    session: Arc<ShareSession>,
    share: Arc<ShareDelivery>,
    /// `None` without records.
    holder: Option<ClientKey>,
    _channel: ClientChannel,
}

impl WorkerLocks {
    /// Leaves the records locked until they are acknowledged, their locks expire, or this broker's session ends.
    pub fn keep(self) {
        self.session.keep_locks();
        if let Some(holder) = self.holder {
            let (group, member) = self.session.member.clone();
            self.share.worker_paces.lock().note_delivery((group, holder), member, Instant::now());
        }
    }
}

impl Service {
    /// Acquires records of any partition of these topics, as far as `sizer` allows. A missing group is created. A
    /// pipeline's tasks are paced.
    pub async fn acquire_records(
        &self,
        caller: &Caller,
        name: ClientName,
        topics: &[String],
        mut options: ShareFetchOptions,
        sizer: Arc<dyn OfferSizer>,
    ) -> Result<WorkerDelivery, ServiceError> {
        let acls = self.acls_version();
        let group = self.share_group(caller, AclOperation::Read, name.clone()).await?;
        let site = (group.clone(), caller.key());
        let paced = self.share.worker_paces.lock().begin_fetch(&site, Instant::now());
        options.records_max = options.records_max.min(paced);
        let resolver = self.resolver(caller);
        let lacks = |topic: &String| resolver.lacks(AclOperation::Read, TopicKey::Name(topic));
        resolver.catch_up(topics.iter().any(lacks)).await;
        let mut names = BTreeMap::new();
        let mut partitions = Vec::new();
        for topic in topics {
            let topic = resolver.named_topic(AclOperation::Read, topic)?;
            let id_of =
                |index| PartitionId { topic: topic.client_id(), index: PartitionIndex(index) };
            readable(resolver.granted(), id_of(0))?;
            if names.insert(topic.client_id(), topic.name.clone()).is_none() {
                partitions.extend((0..topic.partitions).map(|index| (id_of(index), topic.id)));
            }
        }
        let member: Arc<str> = random_uuid(self.random()).to_string().into();
        let mut channel = self.open_channel(caller);
        let session = self.share.open_session(
            &mut channel.share_sessions,
            (group.clone(), Arc::clone(&member)),
            (caller.key(), channel.id.0),
        )?;
        let partitions: Vec<_> =
            partitions.into_iter().map(|(named, topic)| session.note_name(named, topic)).collect();
        let mut wanted = session.partitions(&partitions, &[])?;
        // A busy partition starves no other.
        let first = self.random().u64() as usize % wanted.len().max(1);
        wanted.rotate_left(first);
        let errors = self.refresh_cursors(caller, &group, &wanted).await;
        if errors.iter().any(|(_, error)| error.kind == Kind::UnknownTopic) {
            // A member creates the group, and its start offsets keep it.
            let heartbeat = |epoch| heartbeat_of(caller, &member, epoch, topics);
            Box::pin(self.share_heartbeat(caller, name.clone(), heartbeat(0))).await?;
            self.refresh_cursors(caller, &group, &wanted).await;
            // Otherwise its session ends.
            drop(Box::pin(self.share_heartbeat(caller, name, heartbeat(FINAL_EPOCH))).await);
        }
        let configs = self.context.groups.configs().stored();
        let lock_ms = configs.of_group(&group).number(ShareNumber::LOCK);
        let exchange = PendingExchange {
            source: OfferSource {
                service: self.clone(),
                caller: caller.clone(),
                session: Arc::clone(&session),
                wanted,
                options,
                acls,
                sizing: Some(Box::new(OfferSizing { sizer, topics: names })),
            },
            acknowledgements: Vec::new(),
            arrivals: Vec::new(),
            is_final: false,
            reply: ShareReply { lock_ms, ..ShareReply::default() },
            long_poll: channel.long_polls.begin(),
            traffic: channel.traffic.clone(),
            _memory: self.context.budgets.fetch_plans.charge(caller.key(), 0),
        };
        let reply = Box::pin(exchange.complete()).await;
        let has_records = reply.partitions.values().any(|partition| !partition.acquired.is_empty());
        let holder = has_records.then_some(site.1);
        let share = Arc::clone(&self.share);
        let locks = WorkerLocks { session, share, holder, _channel: channel };
        Ok(WorkerDelivery { member, reply, locks })
    }

    /// Stores verdicts on records of one partition that any broker has acquired under this member id. They ascend, and
    /// succeed or fail together.
    pub async fn acknowledge_records(
        &self,
        caller: &Caller,
        name: ClientName,
        member: &str,
        partition: PartitionId,
        verdicts: Vec<Acknowledgement>,
    ) -> Result<(), ServiceError> {
        let group = self.share_group(caller, AclOperation::Read, name).await?;
        check_member_id(member)?;
        let resolver = self.resolver(caller);
        resolver.catch_up(resolver.lacks(AclOperation::Read, TopicKey::Id(partition.topic))).await;
        let partition = PartitionId { topic: readable(resolver, partition)?.id, ..partition };
        let exchange = RecordExchange {
            member: member.into(),
            acknowledgements: vec![(partition, verdicts.clone())],
            ..RecordExchange::default()
        };
        let outcome = self.share.operate(&group, ShareOperation::Exchange(exchange)).await??;
        let refusal: Option<ShareRefusal> = outcome.refused.first().map(|(_, refusal)| *refusal);
        if let Some(refusal) = refusal {
            return Err(refusal.into());
        }
        count_verdicts(self, &verdicts);
        let finished = verdicts.iter().filter(|(_, kind)| *kind != AcknowledgeType::Renew);
        let records = finished.map(|(offsets, _)| offsets.end.0.abs_diff(offsets.start.0));
        let records = records.fold(0, u64::saturating_add);
        let site = (group, caller.key());
        self.share.worker_paces.lock().note_finished(&site, member, records, Instant::now());
        Ok(())
    }
}

fn heartbeat_of(
    caller: &Caller,
    member: &Arc<str>,
    epoch: i32,
    topics: &[String],
) -> ConsumerHeartbeat {
    ConsumerHeartbeat {
        member: ConsumerEpoch { member_id: Arc::clone(member), epoch },
        instance_id: None,
        client_id: Arc::clone(&caller.client_id),
        client_host: caller.client_host().into(),
        client: caller.key(),
        rack: None,
        rebalance_timeout_ms: None,
        topics: Some(topics.iter().map(|topic| Arc::from(topic.as_str())).collect()),
        regex: None,
        assignor: None,
        owned: Some(Default::default()),
        classic: None,
        viewer: None,
    }
}

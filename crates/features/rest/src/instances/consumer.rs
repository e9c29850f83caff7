//! The partitions of an instance: by a subscription, or by hand.
//!
//! A subscribed instance is a member of its group, also between polls. It gives up a revoked partition at once, unless the
//! client has unconfirmed records of it. That one stays until the client commits or polls again, as in Kafka's consumer.

use std::collections::{BTreeMap, BTreeSet};

use ottla_groups::GroupError;
use ottla_http_server::{HttpError, HttpResult};
use ottla_model::{ClientName, Offset, PartitionId, TopicId};
use ottla_service::records::GroupMembership;
use ottla_service::{Caller, ServiceError, ServiceErrorKind as Kind};
use ottla_wire::key_hash::{java_hash, librdkafka_hash};
use tokio::time::Instant;

use super::commands::{
    AssignmentV2, InstanceCommand, InstanceKey, InstanceReply, NamedPartitionV2, PartitionListV2,
    SubscribedTopicsV2, SubscriptionV2,
};
use super::settings::InstanceSettings;
use super::unconfirmed::UnconfirmedRecords;
use crate::errors::{
    DENIED, ILLEGAL_STATE, UNPROCESSABLE, failure, of_service, quoted, unavailable,
};
use crate::limits::{
    ASSIGNMENT_WAIT, HEARTBEAT_INTERVAL, INSTANCE_NAME_BYTES_MAX, INSTANCE_TEXT_BYTES_MAX,
    RETRY_PAUSE, RETRY_TIME,
};
use crate::metadata::{find_partition, find_topic};
use crate::reading::PageFetcher;
use crate::state::RestBackend;

/// The state of one instance.
pub struct InstanceConsumer {
    pub backend: RestBackend,
    /// The caller of its last request.
    pub caller: Caller,
    /// The arrival of that request.
    pub request_arrived: Instant,
    pub key: InstanceKey,
    pub settings: InstanceSettings,
    /// `None`: its partitions, if it has any, are assigned by hand.
    pub subscription: Option<InstanceSubscription>,
    pub partitions: BTreeMap<PartitionId, InstancePartition>,
    /// The ids that topics had when their last records were delivered.
    pub read_topics: BTreeMap<ClientName, TopicId>,
    pub fetcher: PageFetcher,
    /// The number of the response whose fate is unknown.
    pub delivery: Option<u64>,
    /// The time of the last response with records.
    pub answered: Instant,
    /// After a failure, no automatic commit is due before this time.
    pub next_commit: Instant,
}

/// The membership of a subscribed instance.
pub struct InstanceSubscription {
    pub member: GroupMembership,
    topics: Vec<String>,
    /// Empty for none.
    pattern: String,
    /// Until this time, a poll waits for partitions.
    pub settles: Instant,
    /// `None` after a refusal: the next request tries again.
    next_heartbeat: Option<Instant>,
}

/// The offsets of an instance in one partition.
pub struct InstancePartition {
    pub topic: ClientName,
    /// The offset behind the delivered records. `None` before the first poll or seek.
    pub position: Option<Offset>,
    /// The position that follows if the pending response is delivered.
    pub delivering: Option<Offset>,
    /// The end at the time of the assignment, for `auto.offset.reset=latest`.
    pub first_end: Option<Offset>,
    /// The last committed offset that the instance knows.
    pub committed: Option<Offset>,
    /// The delivered records that the client may not have processed.
    pub unconfirmed: UnconfirmedRecords,
    /// Whether its topic is deleted. Its position is then never committed.
    pub is_deleted: bool,
}

impl InstancePartition {
    pub fn new(topic: ClientName) -> Self {
        Self {
            topic,
            position: None,
            delivering: None,
            first_end: None,
            committed: None,
            unconfirmed: UnconfirmedRecords::default(),
            is_deleted: false,
        }
    }

    /// The offset that an automatic commit may store.
    pub fn confirmed_position(&self) -> Option<Offset> {
        let position = self.position?;
        Some(self.unconfirmed.first().map_or(position, |first| first.min(position)))
    }

    /// Whether its next owner has to wait for the client.
    fn is_in_work(&self) -> bool {
        self.unconfirmed.first().is_some() || self.delivering.is_some()
    }
}

impl InstanceConsumer {
    pub fn new(
        backend: RestBackend,
        caller: Caller,
        key: InstanceKey,
        settings: InstanceSettings,
    ) -> Self {
        Self {
            fetcher: PageFetcher::new(&backend, &caller),
            backend,
            caller,
            request_arrived: Instant::now(),
            key,
            settings,
            subscription: None,
            partitions: BTreeMap::new(),
            read_topics: BTreeMap::new(),
            delivery: None,
            answered: Instant::now(),
            next_commit: Instant::now(),
        }
    }

    /// Continues with a request, and with the present login of its user.
    pub fn begin_request(&mut self, caller: Caller, arrived: Instant) {
        self.request_arrived = arrived;
        if let Some(subscription) = &mut self.subscription {
            subscription.member.set_caller(caller.clone());
            subscription.next_heartbeat.get_or_insert_with(Instant::now);
        }
        self.caller = caller;
    }

    /// Runs an operation. Cancelling it skips no record.
    pub async fn run(&mut self, command: InstanceCommand) -> HttpResult<InstanceReply> {
        match command {
            InstanceCommand::Poll(terms) => return Box::pin(self.poll(terms)).await,
            InstanceCommand::GetSubscription => return Ok(self.subscribed_topics()),
            InstanceCommand::GetAssignment => return Ok(self.assignment()),
            InstanceCommand::GetCommitted(named) => return Box::pin(self.committed(named)).await,
            InstanceCommand::Commit(offsets) => return Box::pin(self.commit(offsets)).await,
            InstanceCommand::Subscribe(wanted) => Box::pin(self.subscribe(wanted)).await?,
            InstanceCommand::Unsubscribe | InstanceCommand::Delete => {
                Box::pin(self.unsubscribe()).await
            }
            InstanceCommand::Assign(named) => Box::pin(self.assign(named)).await?,
            InstanceCommand::Seek(positions) => Box::pin(self.seek(positions)).await?,
            InstanceCommand::SeekToBeginning(named) => {
                Box::pin(self.seek_to(named, ottla_service::OffsetTarget::Earliest)).await?;
            }
            InstanceCommand::SeekToEnd(named) => {
                Box::pin(self.seek_to(named, ottla_service::OffsetTarget::Latest)).await?;
            }
        }
        Ok(InstanceReply::default())
    }

    /// The same for an instance of this name and user at any time. A successor gets the partitions of a lost instance at
    /// once, and not after the end of its session.
    fn member_id(&self) -> String {
        let InstanceKey { principal, name, .. } = &self.key;
        let identity = format!("{principal}\0{name}");
        let shown = &name[..name.floor_char_boundary(100)];
        format!(
            "rest-{shown}-{:08x}{:08x}",
            java_hash(identity.as_bytes()),
            librdkafka_hash(identity.as_bytes())
        )
    }

    fn new_member(&self) -> GroupMembership {
        let service = &self.backend.service;
        GroupMembership::new(service, self.caller.clone(), &self.key.group, &self.member_id())
    }

    async fn subscribe(&mut self, wanted: SubscriptionV2) -> HttpResult<()> {
        let (topics, pattern) = checked_subscription(wanted)?;
        let has_other_kind = match &self.subscription {
            Some(present) => present.pattern.is_empty() != pattern.is_empty(),
            None => !self.partitions.is_empty(),
        };
        if topics.is_empty() && pattern.is_empty() {
            self.unsubscribe().await;
            return Ok(());
        }
        if has_other_kind {
            return Err(exclusive());
        }
        let member = self.new_member();
        let is_new = self.subscription.is_none();
        let subscription = self.subscription.get_or_insert_with(|| InstanceSubscription {
            member,
            topics: Vec::new(),
            pattern: String::new(),
            settles: Instant::now(),
            next_heartbeat: Some(Instant::now()),
        });
        subscription.member.subscribe(&topics, &pattern);
        let joined = self.join().await;
        let subscription = self.subscription.as_mut().expect("it was set above");
        if joined.is_ok() {
            subscription.topics = topics;
            subscription.pattern = pattern;
            subscription.settles = Instant::now() + ASSIGNMENT_WAIT;
            // The next heartbeat tries again.
            drop(self.note_first_ends().await);
        } else if is_new {
            self.leave().await;
        } else {
            subscription.member.subscribe(&subscription.topics, &subscription.pattern);
        }
        joined
    }

    async fn join(&mut self) -> HttpResult<()> {
        let give_up = Instant::now() + RETRY_TIME;
        loop {
            self.keep_up().await?;
            if self
                .subscription
                .as_ref()
                .is_some_and(|subscription| subscription.member.has_joined())
            {
                return Ok(());
            }
            if Instant::now() >= give_up {
                return Err(unavailable(
                    "the group's coordinator does not answer; subscribe again",
                ));
            }
            ottla_env::delay(RETRY_PAUSE).await;
        }
    }

    /// Confirms the responses that precede the present request, in the selected partitions.
    pub fn confirm(&mut self, is_selected: impl Fn(&PartitionId) -> bool) {
        for (_, own) in self.partitions.iter_mut().filter(|(id, _)| is_selected(id)) {
            own.unconfirmed.confirm(self.request_arrived);
        }
    }

    /// Gives up all partitions at the client's request, which confirms their records.
    async fn unsubscribe(&mut self) {
        self.confirm(|_| true);
        self.commit_and_leave().await;
    }

    /// Commits the confirmed records if it does so automatically, and gives up all partitions.
    pub async fn commit_and_leave(&mut self) {
        self.commit_before_revocation().await;
        self.leave().await;
    }

    /// Gives up all partitions without a commit.
    pub async fn leave(&mut self) {
        self.partitions.clear();
        self.read_topics.clear();
        if let Some(subscription) = self.subscription.take()
            && let Err(error) = Box::pin(subscription.member.leave()).await
        {
            tracing::debug!(group = self.key.group, %error, "a consumer instance cannot leave its group");
        }
    }

    async fn assign(&mut self, named: PartitionListV2) -> HttpResult<()> {
        if self.subscription.is_some() {
            return Err(exclusive());
        }
        let mut topics = BTreeMap::new();
        let mut assigned = BTreeMap::new();
        for NamedPartitionV2 { topic: name, partition } in &named.partitions.0 {
            if !topics.contains_key(name) {
                topics.insert(name, find_topic(&self.backend.service, &self.caller, name).await?);
            }
            assigned.insert(find_partition(&topics[name], *partition)?, topics[name].name.clone());
        }
        self.confirm(|id| !assigned.contains_key(id));
        self.commit_before_revocation().await;
        follow(&mut self.partitions, &assigned);
        // Otherwise the first poll finds the ends.
        drop(self.note_first_ends().await);
        Ok(())
    }

    /// The time at which [`Self::beat`] is due.
    pub fn next_heartbeat(&self) -> Option<Instant> {
        let subscription = self.subscription.as_ref()?;
        Some(subscription.next_heartbeat?.min(subscription.member.next_heartbeat()))
    }

    /// Keeps the membership between requests.
    pub async fn beat(&mut self) {
        let mut result = self.keep_up().await;
        if self
            .subscription
            .as_ref()
            .is_some_and(|subscription| subscription.member.holds_revoked())
        {
            self.commit_automatically().await;
        }
        if result.is_ok() {
            result = self.note_first_ends().await;
        }
        if result.is_err_and(|error| error.code == DENIED) {
            Box::pin(self.suspend_membership()).await;
        }
    }

    /// Leaves the group until the next request. A member without heartbeats would hold up all others until its session ends.
    async fn suspend_membership(&mut self) {
        let mut successor = self.new_member();
        let Some(subscription) = &mut self.subscription else { return };
        successor.subscribe(&subscription.topics, &subscription.pattern);
        subscription.next_heartbeat = None;
        let member = std::mem::replace(&mut subscription.member, successor);
        self.partitions.clear();
        if member.has_joined()
            && let Err(error) = member.leave().await
        {
            tracing::debug!(group = self.key.group, %error, "a consumer instance cannot leave its group");
        }
    }

    /// Sends a heartbeat if one is due, and follows the assignment and its topics.
    pub async fn keep_up(&mut self) -> HttpResult<()> {
        self.keep_membership().await?;
        self.follow_topics().await;
        Ok(())
    }

    async fn keep_membership(&mut self) -> HttpResult<()> {
        let Some(subscription) = &mut self.subscription else { return Ok(()) };
        // Before the heartbeat, too: a cancelled poll may have lost a partition that now returns.
        follow(&mut self.partitions, subscription.member.assigned());
        if subscription.next_heartbeat.is_none_or(|due| due <= Instant::now()) {
            subscription.member.hurry();
            subscription.next_heartbeat = Some(Instant::now() + HEARTBEAT_INTERVAL);
        }
        let held = self.partitions.iter().filter(|(_, own)| own.is_in_work());
        let result = Box::pin(subscription.member.keep_up(held.map(|(id, _)| *id).collect())).await;
        follow(&mut self.partitions, subscription.member.assigned());
        let result = result.map_err(of_group);
        if let Err(error) = &result {
            // After a denial, the next beat leaves the group.
            subscription.next_heartbeat = (error.code == DENIED).then(Instant::now);
        }
        result
    }

    fn subscribed_topics(&self) -> InstanceReply {
        let topics: BTreeSet<&str> = match &self.subscription {
            None => BTreeSet::new(),
            Some(named) if named.pattern.is_empty() => {
                named.topics.iter().map(String::as_str).collect()
            }
            Some(_) => self.partitions.values().map(|own| own.topic.as_str()).collect(),
        };
        InstanceReply::json(&SubscribedTopicsV2 {
            topics: topics.into_iter().map(str::to_owned).collect(),
        })
    }

    fn assignment(&self) -> InstanceReply {
        let name = |(id, own): (&PartitionId, &InstancePartition)| NamedPartitionV2 {
            topic: own.topic.to_string(),
            partition: id.index.0,
        };
        InstanceReply::json(&AssignmentV2 {
            partitions: self.partitions.iter().map(name).collect(),
        })
    }
}

/// Forgets the partitions that are not assigned, and adds the new ones.
fn follow(
    partitions: &mut BTreeMap<PartitionId, InstancePartition>,
    assigned: &BTreeMap<PartitionId, ClientName>,
) {
    partitions.retain(|id, _| assigned.contains_key(id));
    for (id, topic) in assigned {
        partitions.entry(*id).or_insert_with(|| InstancePartition::new(topic.clone()));
    }
}

/// The topics and the pattern of a subscription, of which at least one is empty.
fn checked_subscription(wanted: SubscriptionV2) -> HttpResult<(Vec<String>, String)> {
    if wanted.topics.is_none() && wanted.topic_pattern.as_ref().is_none_or(String::is_empty) {
        return Err(failure(UNPROCESSABLE, "a subscription has topics or a topic_pattern"));
    }
    let topics = wanted.topics.unwrap_or_default().0;
    let pattern = wanted.topic_pattern.unwrap_or_default();
    if let Some(name) =
        topics.iter().find(|name| !(1..=INSTANCE_NAME_BYTES_MAX).contains(&name.len()))
    {
        return Err(failure(UNPROCESSABLE, format!("{} is no name of a topic", quoted(name))));
    }
    if pattern.len() > INSTANCE_TEXT_BYTES_MAX {
        return Err(failure(
            UNPROCESSABLE,
            format!("a pattern has at most {INSTANCE_TEXT_BYTES_MAX} bytes"),
        ));
    }
    if !topics.is_empty() && !pattern.is_empty() {
        return Err(exclusive());
    }
    Ok((topics, pattern))
}

fn exclusive() -> HttpError {
    let message = "an instance has topics, a pattern or assigned partitions, and only one of these; \
                   DELETE its subscription to change that";
    failure(ILLEGAL_STATE, message)
}

/// The error of an operation on the instance's group.
pub fn of_group(error: impl Into<ServiceError>) -> HttpError {
    let error = error.into();
    let Kind::Group(cause) = error.kind else { return of_service(error) };
    match cause {
        GroupError::TopicDenied => {
            failure(DENIED, "not authorized for a topic of the subscription")
        }
        GroupError::InvalidRegex | GroupError::InvalidGroupId => {
            failure(UNPROCESSABLE, cause.to_string())
        }
        GroupError::GroupNotFound | GroupError::InconsistentProtocol => {
            failure(ILLEGAL_STATE, "a group of another kind has this name; choose another one")
        }
        GroupError::UnknownMember
        | GroupError::FencedMemberEpoch
        | GroupError::StaleMemberEpoch => {
            let message = "the group has members, and this instance is none of them; subscribe, or poll again";
            failure(ILLEGAL_STATE, message)
        }
        _ => of_service(error),
    }
}

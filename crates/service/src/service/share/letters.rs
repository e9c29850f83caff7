//! Dead letters (KIP-1191). A group's coordinator writes them, and two that disagree about that role do no harm.
//!
//! 1. It builds a batch for the first dead records of a partition.
//! 2. The control plane stores the plan of that batch, and assigns a producer epoch to it.
//! 3. The batch takes the usual write path, which stores one first batch per epoch.
//! 4. The control plane finds that epoch in the dead-letter topic, and finishes the records.
//!
//! After a failure at any step, the next attempt gets the same plan. So each record has exactly one letter.
//!
//! Letters are written as their owner, who needs WRITE on their topic, and READ on the source for copies. Without these
//! rights, and beyond the owner's quotas, the records wait.

use futures_util::{StreamExt, stream};
use ottla_control_api::names::{ClientTopic, NameScope};
use ottla_control_api::topic_configs::SchemaValidation;
use ottla_control_api::{DueLetters, ShareConfigs};
use ottla_format::command::ShareOperation;
use ottla_model::{GroupId, Offset, PartitionId, ResourceType};
use ottla_storage::read::ReadError;
use tokio::sync::Mutex;

use super::letter_batch::{LetterBatch, LetterOrigin, Omission};
use super::letter_turns::LetterTurns;
use crate::client_errors::{ClientErrorKey, ErrorPersistence, ErrorResource};
use crate::service::resolver::{Resolver, check_changeable};
use crate::service::{
    AclOperation, Caller, IsolationLevel, QuotaUse, Service, ServiceError,
    ServiceErrorKind as Kind, TopicKey, partition_of,
};
use crate::share::limits::{LETTER_GROUPS_PER_QUERY, LETTER_WRITES, LETTERS_INTERVAL};
use crate::share::read_from;

/// The client id of dead letters, for quotas and the audit log.
const CLIENT_ID: &str = "ottla-dead-letters";

impl Service {
    /// The topic with this name, if the caller may direct dead letters to it.
    pub(in crate::service) fn letter_topic(
        &self,
        resolver: Resolver<'_>,
        name: &str,
    ) -> Result<ClientTopic, ServiceError> {
        let refusal = |reason: &str| {
            ServiceError::new(
                Kind::InvalidConfig,
                format!("The dead-letter topic {name:?} {reason}."),
            )
        };
        let topic = match resolver.topic(AclOperation::Write, TopicKey::Name(name)) {
            Err(Kind::UnknownTopic) => return Err(refusal("does not exist: create it")),
            found => found.map_err(ServiceError::explained)?,
        };
        if topic.is_alias() {
            return Err(refusal("is an alias: name its topic"));
        }
        check_changeable(&topic).map_err(|_| refusal("is internal: choose another one"))?;
        if topic
            .configs
            .get(ShareConfigs::TOPIC_TAKES_LETTERS)
            .is_some_and(|value| value.trim().eq_ignore_ascii_case("false"))
        {
            return Err(refusal("has errors.deadletterqueue.group.enable=false"));
        }
        match self.context.cluster.of_topic(&topic).keys_required {
            true => Err(refusal("is compacted, and would lose letters: set cleanup.policy=delete")),
            false => Ok(topic),
        }
    }

    /// Dead letters are not checked against schemas. So a topic that checks records takes them only with the consent of a
    /// user who could turn that check off.
    pub(in crate::service) fn check_skipped_validation(
        &self,
        resolver: Resolver<'_>,
        topic: &ClientTopic,
    ) -> Result<(), ServiceError> {
        let name = topic.name.as_str();
        if self.context.cluster.of_topic(topic).schema_validation == SchemaValidation::None
            || topic.configs.contains_key(ShareConfigs::TOPIC_TAKES_LETTERS)
            || resolver.permits(AclOperation::AlterConfigs, name)
        {
            return Ok(());
        }
        let message = format!(
            "The dead-letter topic {name:?} validates records, and letters skip that check: this needs ALTER_CONFIGS \
             on the topic, or errors.deadletterqueue.group.enable=true in it."
        );
        Err(ServiceError::new(Kind::InvalidConfig, message))
    }

    /// Never returns.
    pub(super) async fn write_dead_letters(&self) {
        let mut turns = LetterTurns::default();
        loop {
            let mut has_stored = false;
            for (groups, mut after) in
                std::mem::take(&mut turns).next_round(self.own_letter_groups().await)
            {
                for some in groups.chunks(LETTER_GROUPS_PER_QUERY) {
                    has_stored |=
                        self.write_all_letters(some.to_vec(), after.take(), &mut turns).await;
                }
            }
            if !has_stored {
                ottla_env::delay(LETTERS_INTERVAL).await;
            }
        }
    }

    /// The groups with a dead-letter topic that this broker coordinates, in order.
    async fn own_letter_groups(&self) -> Vec<GroupId> {
        let groups = &self.context.groups;
        let configs = groups.configs().stored();
        let mut rest = configs.letter_groups().peekable();
        let mut own = Vec::new();
        while rest.peek().is_some() {
            let coordinators = groups.coordinators();
            let is_own = |id: &GroupId| {
                coordinators
                    .of(id)
                    .is_ok_and(|coordinator| coordinator.author.broker == groups.own())
            };
            own.extend(rest.by_ref().take(LETTER_GROUPS_PER_QUERY).filter(is_own));
            tokio::task::yield_now().await;
        }
        own.sort();
        own
    }

    /// Writes one batch for each partition of these groups, while its namespace has its turn. In the first group it begins
    /// behind `after`. Returns whether any batch was stored.
    async fn write_all_letters(
        &self,
        mut groups: Vec<GroupId>,
        mut after: Option<PartitionId>,
        turns: &mut LetterTurns,
    ) -> bool {
        let mut has_stored = false;
        let decompression = &Mutex::new(());
        groups.retain(|group| !turns.has_ended(group));
        while !groups.is_empty() {
            let mut page =
                self.context.control.due_letters(groups.clone(), after).await.unwrap_or_default();
            let Some(last) = page.last().map(|due| (due.group.clone(), due.source)) else { break };
            page.retain(|due| turns.admit(&due.group, due.source));
            let (last_group, last_source) = last;
            groups.retain(|group| *group >= last_group && !turns.has_ended(group));
            after = (groups.first() == Some(&last_group)).then_some(last_source);
            let mut writes = stream::iter(page).map(|due| async move {
                let written = self.write_as_owner(&due, decompression).await;
                written.inspect_err(|error| {
                    self.note_letter_failure(&due.group, error);
                    tracing::warn!(group = %due.group, %error, "cannot write dead letters; their partition stalls");
                })
            }).buffer_unordered(LETTER_WRITES);
            while let Some(written) = writes.next().await {
                has_stored |= written == Ok(true);
            }
        }
        has_stored
    }

    fn note_letter_failure(&self, group: &GroupId, error: &ServiceError) {
        self.context.metrics.share().letter_failures.inc();
        let key = ClientErrorKey {
            client: (&self.own_caller(CLIENT_ID)).into(),
            operation: "DeadLetters",
            error: "DeadLetterNotWritten".to_owned(),
            resource: ErrorResource::named("group", group.as_str()),
        };
        self.client_errors.note(&key, ErrorPersistence::Refusal, &error.to_string());
    }

    /// Returns `false` if the letters have to wait for a quota, or for this broker to know their present configs.
    async fn write_as_owner(
        &self,
        due: &DueLetters,
        decompression: &Mutex<()>,
    ) -> Result<bool, ServiceError> {
        let stored = self.context.groups.configs().stored();
        let configs = stored.of_group(&due.group);
        if configs.text(ShareConfigs::LETTER_TOPIC) != Some(&due.topic)
            || configs.is(ShareConfigs::LETTER_COPY, "true") != due.copies
        {
            return Ok(false);
        }
        let scope = NameScope::of_stored(due.group.as_str());
        let Some(owner) = stored.entry(&due.group).and_then(|entry| entry.letter_owner.as_ref())
        else {
            return self
                .without_acls()
                .write_letters(&self.own_caller(CLIENT_ID), due, &scope, decompression)
                .await;
        };
        let caller = Caller { api: "DeadLetters", ..self.caller_for(owner, CLIENT_ID)? };
        let mut uses = [QuotaUse::Write].into_iter().chain(due.copies.then_some(QuotaUse::Read));
        if uses.any(|wanted| !self.quota_pause(&caller, wanted).is_zero()) {
            return Ok(false);
        }
        if due.copies {
            let source =
                self.resolver(&caller).under_any_name(AclOperation::Read, due.source.topic);
            source.map_err(ServiceError::explained)?;
        }
        self.write_letters(&caller, due, &scope, decompression).await
    }

    /// Returns `false` if another broker or an operator has changed the records meanwhile.
    async fn write_letters(
        &self,
        caller: &Caller,
        due: &DueLetters,
        scope: &NameScope,
        decompression: &Mutex<()>,
    ) -> Result<bool, ServiceError> {
        let (context, source) = (&*self.context, due.source);
        let resolver = self.resolver(caller).of_stored();
        let topic = self.letter_topic(resolver, &due.topic)?;
        // The topic may have begun to validate since the letters were directed to it.
        self.check_skipped_validation(resolver, &topic)?;
        let origin = self.letter_origin(caller, source)?;
        let planned = due.planned.filter(|target| target.topic == topic.id);
        let target =
            planned.map_or_else(|| partition_of(&topic, source.index.0 % topic.partitions), Ok)?;

        let group =
            scope.shown(ResourceType::Group, due.group.as_str()).unwrap_or(due.group.as_str());
        let empty = || {
            let origin = LetterOrigin {
                topic: origin.name.to_string(),
                partition: source.index.0.to_string(),
                group: group.to_owned(),
            };
            LetterBatch::new(origin, &due.ranges, context.cluster.of_topic(&topic).batch_bytes_max)
        };
        let is_short =
            |batch: &LetterBatch| batch.count == 0 || (planned.is_some() && !batch.is_complete());
        let mut batch = if due.copies {
            self.copy_records(caller, source, empty(), decompression).await?
        } else {
            empty()
        };
        // Also for a plan from before a change of the configs.
        if is_short(&batch) {
            batch = empty();
            batch.add_bare(Offset(i64::MAX), due.copies.then_some(Omission::TooLarge));
        }
        if is_short(&batch) {
            return Err(ServiceError::fixed(
                Kind::BatchTooLarge,
                "raise max.message.bytes of the dead-letter topic",
            ));
        }
        let plan = ShareOperation::PlanLetters { source, offsets: batch.offsets, target };
        let Some(producer) =
            self.share.operate(&due.group, plan).await?.ok().and_then(|outcome| outcome.producer)
        else {
            return Ok(false);
        };
        let bytes = batch.builder.finish(producer, context.clock.now());
        let topic = TopicKey::Id(target.topic);
        self.produce_own(
            caller,
            crate::service::AddressedBatch { topic, partition: target.index.0, bytes },
        )
        .await?;
        context.metrics.share().letters.add(batch.count as u64);
        Ok(true)
    }

    /// The source of letters, under a name that their owner may describe if there is one.
    fn letter_origin(&self, caller: &Caller, source: PartitionId) -> Result<ClientTopic, Kind> {
        let resolver = self.resolver(caller).quiet();
        resolver
            .under_any_name(AclOperation::Describe, source.topic)
            .or_else(|_| resolver.granted().under_any_name(AclOperation::Describe, source.topic))
    }

    async fn copy_records(
        &self,
        caller: &Caller,
        source: PartitionId,
        mut batch: LetterBatch,
        decompression: &Mutex<()>,
    ) -> Result<LetterBatch, ServiceError> {
        while let Some(offset) = batch.next() {
            let records = match read_from(
                &self.context,
                (source, offset),
                1,
                IsolationLevel::ReadUncommitted,
            )
            .await
            {
                Err(ReadError::OffsetOutOfRange) => {
                    batch.add_bare(offset.plus(1), Some(Omission::Deleted));
                    continue;
                }
                read => {
                    read.map_err(|error| ServiceError::new(Kind::Storage, error.to_string()))?
                }
            };
            let end = records
                .next_offset
                .ok_or(ServiceError::fixed(Kind::Storage, "the record is not readable yet"))?;
            if caller.is_metered_by_service {
                self.quotas.charge_read(caller, records.length);
            }
            let time = self.quotas.request_time(caller);
            let _turn = decompression.lock().await;
            let copied = ottla_env::spawn_blocking(move || {
                time.charge(|| batch.add_copies(end, &records.pieces.concat()));
                batch
            });
            batch = copied.await.map_err(|_| Kind::Internal)?;
        }
        Ok(batch)
    }
}

//! Cuts: their creation, description and deletion.
//!
//! One query takes the offsets of all topics from one state. One command then stores them as documents, with the holds.
//! A cut has topics of the namespace `default`, under their own names. Other namespaces have no cuts.
//! A reader of an alias gets the offsets of its topic under the name and the id of the alias.
//!
//! A change needs ALTER on the cluster: a cut takes memory of every controller, and a hold defers the deletions of other
//! users. The admin listener audits it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_control_api::{CallError, TypedCalls as _, queries};
use ottla_format::codec::DecodeError;
use ottla_format::command::{DocumentRange, DocumentRefusal, DocumentWrite};
use ottla_format::cut::{CutHead, CutKeys, OffsetsAtOnce, written_bytes};
use ottla_format::hold::RecordHold;
use ottla_format::limits::CUT_BYTES_MAX;
use ottla_format::state::DocumentEntry;
use ottla_model::cut::{ClusterCut, CutError, CutSummary, DescribedCut, TopicCut, check_cut_name};
use ottla_model::{AppliedIndex, ResourceType, TimestampMs, TopicId, printable};
use tokio::time::Instant;

use super::{
    AclOperation, Caller, DocumentCommitError, DocumentTransaction, Service, ServiceError,
    ServiceErrorKind as Kind, TopicKey, is_internal,
};
use crate::late_requests::deadlines::retry;
use crate::limits::{
    CUT_ATTEMPTS_MAX, CUT_HOLD_MAX, CUT_QUIET_PAUSE, CUT_QUIET_WAIT, CUTS_BYTES_MAX, CUTS_MAX,
    DOCUMENT_CALL_TIME_MAX,
};

/// A cut to create.
#[derive(Clone, Debug, Default)]
pub struct NewCut {
    /// Its name.
    pub name: String,
    /// Its topics; none stands for all.
    pub topics: Vec<String>,
    /// The time for which retention and key compaction leave its topics alone.
    pub hold: Option<Duration>,
    /// An earlier cut, whose records the hold leaves out.
    pub hold_from: Option<String>,
    /// Whether an existing cut of this name is a success.
    pub may_exist: bool,
}

/// The result of a creation.
#[derive(Clone, Debug)]
pub struct CreatedCut {
    /// The cut of that name.
    pub summary: CutSummary,
    /// False if it existed.
    pub is_new: bool,
}

impl Service {
    /// Creates a cut, and returns once the archive has it. Needs ALTER on the cluster.
    pub async fn create_cut(
        &self,
        caller: &Caller,
        new: &NewCut,
    ) -> Result<CreatedCut, ServiceError> {
        self.access(caller).cluster(AclOperation::Alter).map_err(ServiceError::explained)?;
        check_new(new)?;
        let scope = self.cut_scope(caller);
        let keys = CutKeys { scope: &scope, name: &new.name };
        let selected = self.selected_topics(caller, &new.topics).await?;
        let mut cut = self.take_cut(caller, new, selected.as_deref()).await?;
        let holds = self.holds_of_cut(caller, new, &cut).await?;
        let writes = keys.writes(&cut, &holds);
        if written_bytes(&writes) > CUT_BYTES_MAX {
            return Err(too_large());
        }
        let (revision, existing) = self.store_cut(caller, keys, &writes).await?;
        self.confirm_revision(revision).await?;
        match existing {
            Some(summary) if new.may_exist => return Ok(CreatedCut { summary, is_new: false }),
            Some(CutSummary { name, .. }) => {
                let message = format!("cut {name} exists; choose another name, or delete it");
                return Err(ServiceError::new(Kind::DuplicateResource, message));
            }
            None => {}
        }
        // Retention may have trimmed between the query and the hold. The cut promises only what is left.
        if !holds.is_empty() && follow_trims(&mut cut, &self.offsets_at_once(selected).await?) {
            let mut transaction = self.documents(caller);
            let found = transaction.read(vec![DocumentRange::Key(keys.head())]).await?.concat();
            if found.first().is_some_and(|head| head.revision <= revision) {
                commit(&mut transaction, &keys.writes(&cut, &holds)).await?;
                self.confirmed(Ok::<(), ServiceError>(())).await?;
            }
        }
        Ok(CreatedCut { summary: cut.summary, is_new: true })
    }

    /// All cuts, the oldest first. Needs DESCRIBE on the cluster.
    pub async fn list_cuts(&self, caller: &Caller) -> Result<Vec<CutSummary>, ServiceError> {
        self.access(caller).cluster(AclOperation::Describe).map_err(ServiceError::explained)?;
        let heads = CutKeys::heads_of(&self.cut_scope(caller));
        let heads = self.documents(caller).read(vec![heads]).await?.concat();
        let summaries = heads.iter().map(|entry| Ok(head_of(entry)?.summary));
        let mut summaries = summaries.collect::<Result<Vec<_>, ServiceError>>()?;
        summaries.sort_by_key(|summary| summary.position);
        Ok(summaries)
    }

    /// A cut with the topics that the caller may describe. DESCRIBE on the cluster shows all.
    pub async fn describe_cut(
        &self,
        caller: &Caller,
        name: &str,
    ) -> Result<DescribedCut, ServiceError> {
        let access = self.access(caller);
        if !access.permits_any_topic(AclOperation::Describe) {
            access.cluster(AclOperation::Describe).map_err(ServiceError::explained)?;
        }
        let ClusterCut { summary, mut topics } = self.stored_cut(caller, name).await?;
        let resolver = self.resolver(caller).or_cluster(AclOperation::Describe).quiet();
        resolver.catch_up(true).await;
        topics.retain(|topic| resolver.permits(AclOperation::Describe, &topic.name));
        let present = topics.iter().filter_map(|topic| {
            let known = resolver.topic(AclOperation::Describe, TopicKey::Id(topic.id)).ok()?;
            Some((topic.id, known.partitions))
        });
        let present = present.collect();
        Ok(DescribedCut { cut: ClusterCut::new(summary, topics), present })
    }

    /// A cut of one topic, under the name and the id that the caller uses. Needs DESCRIBE on that name, which may be an
    /// alias. The result has no topic if the cut lacks it.
    pub async fn describe_cut_of(
        &self,
        caller: &Caller,
        name: &str,
        topic: &str,
    ) -> Result<DescribedCut, ServiceError> {
        let resolver = self.resolver(caller).or_cluster(AclOperation::Describe);
        resolver.catch_up(true).await;
        let topic = resolver.named_topic(AclOperation::Describe, topic)?;
        let stored = self.stored_cut(caller, name).await?;
        if topic.is_shared() {
            let message = format!(
                "{} is an alias of a topic of another namespace, which no cut has; use an offset \
                 or a time",
                topic.name
            );
            return Err(ServiceError::new(Kind::InvalidRequest, message));
        }
        let used_name = topic.name.to_string();
        let id = topic.client_id();
        let topics = match stored.topic(topic.stored_name().as_str()) {
            Ok(known) if known.id == topic.id => {
                vec![TopicCut { name: used_name, id, partitions: known.partitions.clone() }]
            }
            Ok(_) => {
                return Err(CutError::Recreated { cut: name.to_owned(), topic: used_name }.into());
            }
            Err(_) => Vec::new(),
        };
        let present = [(id, topic.partitions)].into();
        Ok(DescribedCut { cut: ClusterCut::new(stored.summary, topics), present })
    }

    /// Deletes a cut with its holds. Needs ALTER on the cluster.
    pub async fn delete_cut(&self, caller: &Caller, name: &str) -> Result<(), ServiceError> {
        self.access(caller).cluster(AclOperation::Alter).map_err(ServiceError::explained)?;
        let mut result = self.remove_cut(caller, name).await;
        self.confirm_deletions(vec![&mut result], None).await;
        result
    }

    async fn remove_cut(&self, caller: &Caller, name: &str) -> Result<(), ServiceError> {
        let scope = self.cut_scope(caller);
        let keys = CutKeys { scope: &scope, name };
        for _ in 0..CUT_ATTEMPTS_MAX {
            let mut transaction = self.documents(caller);
            let cut = read_cut(&mut transaction, keys).await?;
            let held_topics = cut.summary.held_until.map_or(0, |_| cut.topics.len());
            let mut writes = keys.writes(&cut, &vec![RecordHold::default(); held_topics]);
            writes.iter_mut().for_each(|write| write.value = None);
            if commit(&mut transaction, &writes).await?.is_some() {
                return Ok(());
            }
        }
        Err(contended())
    }

    fn cut_scope(&self, caller: &Caller) -> String {
        self.access(caller).scope().stored(ResourceType::Topic, "").into_owned()
    }

    async fn stored_cut(&self, caller: &Caller, name: &str) -> Result<ClusterCut, ServiceError> {
        let scope = self.cut_scope(caller);
        read_cut(&mut self.documents(caller), CutKeys { scope: &scope, name }).await
    }

    /// The ids of named topics; `None` stands for all.
    async fn selected_topics(
        &self,
        caller: &Caller,
        names: &[String],
    ) -> Result<Option<Vec<TopicId>>, ServiceError> {
        let resolver = self.resolver(caller).granted();
        resolver.catch_up(!names.is_empty()).await;
        let mut ids = BTreeSet::new();
        for name in names {
            let found = resolver.topic(AclOperation::Describe, TopicKey::Name(name)).ok();
            let Some(topic) = found.filter(|topic| !is_internal(topic)) else {
                let name = printable(name);
                let message = format!("there is no topic {name} to cut; see `ottla topic list`");
                return Err(ServiceError::new(Kind::ResourceNotFound, message));
            };
            if topic.is_alias() {
                let message =
                    format!("{name} is an alias; name its topic, which `ottla alias list` shows");
                return Err(ServiceError::new(Kind::InvalidRequest, message));
            }
            ids.insert(topic.id);
        }
        Ok((!ids.is_empty()).then(|| ids.into_iter().collect()))
    }

    /// A cut at the first moment without open transactions, or else at the end of a short wait.
    async fn take_cut(
        &self,
        caller: &Caller,
        new: &NewCut,
        selected: Option<&[TopicId]>,
    ) -> Result<ClusterCut, ServiceError> {
        let scope = self.access(caller).scope();
        let deadline = Instant::now() + CUT_QUIET_WAIT;
        loop {
            let offsets = self.offsets_at_once(selected.map(<[_]>::to_vec)).await?;
            if selected.is_some_and(|ids| ids.len() != offsets.topics.len()) {
                let message = "one of the topics has just been deleted; see `ottla topic list`";
                return Err(ServiceError::fixed(Kind::ResourceNotFound, message));
            }
            let topics = offsets.topics.into_iter().filter_map(|topic| {
                let name = scope.shown(ResourceType::Topic, &topic.name)?.to_owned();
                Some(TopicCut { name, ..topic })
            });
            let created = self.now();
            let summary = CutSummary {
                name: new.name.clone(),
                position: offsets.position,
                created,
                held_until: new.hold.map(|hold| TimestampMs(created.0 + hold.as_millis() as i64)),
                has_all_topics: selected.is_none(),
                ..CutSummary::default()
            };
            let cut = ClusterCut::new(summary, topics.collect());
            if cut.summary.open_transactions == 0 || Instant::now() >= deadline {
                return Ok(cut);
            }
            ottla_env::delay(CUT_QUIET_PAUSE).await;
        }
    }

    async fn offsets_at_once(
        &self,
        selected: Option<Vec<TopicId>>,
    ) -> Result<OffsetsAtOnce, ServiceError> {
        let context = &*self.context;
        let ask = || context.control.ask(queries::cut_offsets(selected.clone()));
        match retry(&context.random, Instant::now() + DOCUMENT_CALL_TIME_MAX, ask).await {
            Ok(offsets) => offsets.ok_or_else(too_large),
            Err(CallError::Internal(_)) => Err(ServiceError::fixed(
                Kind::Unsupported,
                "the leader's version has no cuts: upgrade the controllers",
            )),
            Err(error) => Err(error.into()),
        }
    }

    /// The hold of each topic, if the cut has one.
    async fn holds_of_cut(
        &self,
        caller: &Caller,
        new: &NewCut,
        cut: &ClusterCut,
    ) -> Result<Vec<RecordHold>, ServiceError> {
        let until = cut.summary.held_until;
        let earlier = match &new.hold_from {
            _ if until.is_none() => return Ok(Vec::new()),
            Some(name) => Some(self.stored_cut(caller, name).await?),
            None => None,
        };
        let hold = |topic: &TopicCut| {
            let known = earlier.as_ref().and_then(|earlier| earlier.topic(&topic.name).ok());
            let partitions =
                known.filter(|known| known.id == topic.id).map(|known| &known.partitions);
            // A hold has all records of a partition for which it has no offset.
            let offsets = partitions.into_iter().flatten().map(|partition| partition.stable());
            RecordHold { offsets: offsets.collect(), until }
        };
        Ok(cut.topics.iter().map(hold).collect())
    }

    /// Writes a cut unless its name is taken. Returns the revision of the cut of that name, and an existing one.
    async fn store_cut(
        &self,
        caller: &Caller,
        keys: CutKeys<'_>,
        writes: &[DocumentWrite],
    ) -> Result<(AppliedIndex, Option<CutSummary>), ServiceError> {
        let key = keys.head();
        for _ in 0..CUT_ATTEMPTS_MAX {
            let mut transaction = self.documents(caller);
            let heads = transaction.read(vec![CutKeys::all_heads()]).await?.concat();
            if let Some(existing) = heads.iter().find(|head| head.key == key) {
                return Ok((existing.revision, Some(head_of(existing)?.summary)));
            }
            check_room(&heads, writes)?;
            if let Some(revision) = commit(&mut transaction, writes).await? {
                return Ok((revision, None));
            }
        }
        Err(contended())
    }
}

fn check_new(new: &NewCut) -> Result<(), ServiceError> {
    check_cut_name(&new.name)?;
    let message = match new.hold {
        Some(hold) if !(Duration::from_millis(1)..=CUT_HOLD_MAX).contains(&hold) => {
            format!("a hold lasts from 1 ms to {} days", CUT_HOLD_MAX.as_secs() / 86_400)
        }
        None if new.hold_from.is_some() => "the start of a hold needs its duration".to_owned(),
        _ => return Ok(()),
    };
    Err(ServiceError::new(Kind::InvalidRequest, message))
}

fn check_room(heads: &[DocumentEntry], writes: &[DocumentWrite]) -> Result<(), ServiceError> {
    let own = writes.last().and_then(|head| head.value.as_ref());
    let values = heads.iter().map(|head| &head.value).chain(own);
    let bytes: usize =
        values.flat_map(|value| CutHead::decode(value)).map(|head| head.memory_bytes).sum();
    let excess = if heads.len() >= CUTS_MAX {
        format!("the cluster has {CUTS_MAX} cuts, which is the limit")
    } else if bytes > CUTS_BYTES_MAX {
        format!("the cuts of the cluster would exceed their {} MiB", CUTS_BYTES_MAX >> 20)
    } else {
        return Ok(());
    };
    let message = format!("{excess}; delete some with `ottla cut delete`");
    Err(ServiceError::new(Kind::PolicyViolation, message))
}

/// Moves the log starts of a cut to later ones. Returns whether any has moved.
fn follow_trims(cut: &mut ClusterCut, later: &OffsetsAtOnce) -> bool {
    let later: BTreeMap<TopicId, &TopicCut> =
        later.topics.iter().map(|topic| (topic.id, topic)).collect();
    let mut has_moved = false;
    for topic in &mut cut.topics {
        let Some(present) = later.get(&topic.id) else { continue };
        for (partition, present) in topic.partitions.iter_mut().zip(&present.partitions) {
            let log_start = present.log_start.min(partition.end);
            has_moved |= log_start > partition.log_start;
            partition.log_start = partition.log_start.max(log_start);
        }
    }
    has_moved
}

async fn read_cut(
    transaction: &mut DocumentTransaction<'_>,
    keys: CutKeys<'_>,
) -> Result<ClusterCut, ServiceError> {
    check_cut_name(keys.name)?;
    let found = transaction.read(vec![DocumentRange::Key(keys.head()), keys.parts()]).await?;
    let head = found[0].first().ok_or_else(|| CutError::Unknown(keys.name.to_owned()))?;
    let parts = found[1].iter().map(|part| &part.value[..]);
    head_of(head)?.with_parts(parts).map_err(|error| match error {
        // Its pages are of two states.
        DecodeError::BadChecksum { .. } => contended(),
        error => unreadable(&error),
    })
}

/// The revision of the writes; `None` after a conflict.
async fn commit(
    transaction: &mut DocumentTransaction<'_>,
    writes: &[DocumentWrite],
) -> Result<Option<AppliedIndex>, ServiceError> {
    for DocumentWrite { key, value } in writes.iter().cloned() {
        transaction.write(key, value);
    }
    match transaction.commit().await {
        Ok(revision) => Ok(Some(revision)),
        Err(DocumentCommitError::Refused(DocumentRefusal::Conflict)) => Ok(None),
        Err(DocumentCommitError::Refused(DocumentRefusal::Full)) => Err(ServiceError::fixed(
            Kind::PolicyViolation,
            "the cluster's table of documents is full; delete cuts or schemas",
        )),
        Err(DocumentCommitError::Failed(error)) => Err(error),
    }
}

fn head_of(entry: &DocumentEntry) -> Result<CutHead, ServiceError> {
    CutHead::decode(&entry.value).map_err(|error| unreadable(&error))
}

fn unreadable(error: &DecodeError) -> ServiceError {
    ServiceError::new(Kind::Unsupported, format!("cannot read a cut: {error}"))
}

fn contended() -> ServiceError {
    ServiceError::fixed(Kind::TimedOut, "other requests have changed the cuts meanwhile")
}

fn too_large() -> ServiceError {
    let message = format!("the cut would exceed {} MiB; select fewer topics", CUT_BYTES_MAX >> 20);
    ServiceError::new(Kind::PolicyViolation, message)
}

impl From<CutError> for ServiceError {
    fn from(error: CutError) -> Self {
        let kind = match error {
            CutError::IllegalName | CutError::Reversed { .. } => Kind::InvalidRequest,
            CutError::Unknown(_) | CutError::NotCovered { .. } => Kind::ResourceNotFound,
            CutError::Recreated { .. } => Kind::PolicyViolation,
        };
        Self::new(kind, error.to_string())
    }
}

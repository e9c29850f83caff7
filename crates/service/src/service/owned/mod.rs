//! The documents and holds that a transactional id owns: their changes, with or without a commit.
//!
//! Each change is one command, and the state machine has the rules. A change needs WRITE on the id, and READ on each
//! topic that it holds. It names the version that it expects, so a writer that keeps its version never reads.
//!
//! After an error the change may still apply. A new producer of the id fences a commit that is in flight, and a read
//! then tells the outcome.

mod reads;

use ottla_control_api::{CallError, TypedCalls as _, commands};
use ottla_env::compiled_once;
use ottla_format::command::{ChangeOwned, OwnedReceipt, OwnedRefusal, TransactionRefusal};
use ottla_format::limits::{OWNED_BYTES_MAX, OWNED_BYTES_PER_ID_MAX, OWNED_HOLDS_PER_TOPIC_MAX};
use ottla_format::owned::{OwnedChange, OwnedCommit, OwnedHold, OwnedOutcome, OwnedVersion};
use ottla_model::{ProducerIdAndEpoch, ResourceType, TransactionalId};

use super::documents::repeat_call;
use super::resolver::{AclOperation, Resolver, TopicKey, is_internal, transactional_id};
use super::{
    Access, Caller, Service, ServiceError, ServiceErrorKind as Kind, TransactionalProducer,
};
use crate::limits::OWNED_ATTEMPTS_MAX;

/// One change as its sender identifies it. A repetition has the same values.
#[derive(Clone, Copy, Debug)]
pub struct OwnedAttempt<'a> {
    /// The transactional id.
    pub id: &'a str,
    /// A random number.
    pub nonce: u64,
    /// The producer whose transaction commits with the change.
    pub producer: Option<ProducerIdAndEpoch>,
}

impl Service {
    /// Changes the documents of a transactional id, and leaves its transaction alone.
    pub async fn change_owned(
        &self,
        caller: &Caller,
        id: &str,
        change: &OwnedChange,
    ) -> Result<OwnedOutcome, ServiceError> {
        let attempt = OwnedAttempt { id, nonce: self.random().u64(), producer: None };
        let receipt = self.attempt_owned(caller, attempt, change).await?;
        Ok(receipt.map_or(OwnedOutcome::Conflict, |receipt| OwnedOutcome::Applied(receipt.version)))
    }

    /// Commits a transaction, which may be empty, together with a change. `None`: the id does not have the expected
    /// version, and the transaction stays open.
    pub async fn commit_owned(
        &self,
        caller: &Caller,
        TransactionalProducer { id, producer }: TransactionalProducer<'_>,
        change: &OwnedChange,
    ) -> Result<Option<OwnedCommit>, ServiceError> {
        let attempt = OwnedAttempt { id, nonce: self.random().u64(), producer: Some(producer) };
        Ok(self.attempt_owned(caller, attempt, change).await?.and_then(OwnedCommit::of))
    }

    /// Either of the two with a client's own bytes. It cannot reach the documents of a pipeline.
    pub async fn attempt_for_client(
        &self,
        caller: &Caller,
        attempt: OwnedAttempt<'_>,
        change: &OwnedChange,
    ) -> Result<Option<OwnedReceipt>, ServiceError> {
        let id = owner_id(self.access(caller).quiet(), AclOperation::Write, attempt.id);
        // The next call reports and audits a denial.
        if let Ok(id) = id {
            self.check_client_change(&id, change).await?;
        }
        self.attempt_owned(caller, attempt, change).await
    }

    /// Either of the two, for a sender that repeats it after a time-out.
    #[compiled_once]
    pub async fn attempt_owned(
        &self,
        caller: &Caller,
        OwnedAttempt { id, nonce, producer }: OwnedAttempt<'_>,
        change: &OwnedChange,
    ) -> Result<Option<OwnedReceipt>, ServiceError> {
        let id = owner_id(self.access(caller), AclOperation::Write, id)?;
        if let Some(excess) = change.excess() {
            return Err(ServiceError::new(Kind::InvalidRequest, excess.to_string()));
        }
        let mut change = Box::new(change.clone());
        if let Some(holds) = &mut change.holds {
            self.resolve_holds(caller, holds).await?;
        }
        let renews = change.holds.is_some() || Box::pin(self.may_read_held(caller, &id)).await?;
        let user = share_holder(self.access(caller));
        let command = ChangeOwned { id, nonce, producer, clears: false, user, renews, change };
        self.propose_owned(caller, command).await
    }

    /// The caller in the shares of users. `None` for an administrator, who has only the bounds of its namespace.
    pub fn user_with_share(&self, caller: &Caller) -> Option<u64> {
        Some(share_holder(self.access(caller))).filter(|user| *user != 0)
    }

    /// Whether the caller has READ on all topics that an id holds. Otherwise it could defer their purge for ever.
    async fn may_read_held(
        &self,
        caller: &Caller,
        id: &TransactionalId,
    ) -> Result<bool, ServiceError> {
        let Some(acls) = self.acls_version() else { return Ok(true) };
        let checked = &self.context.producers.holders;
        let writer = (caller.principal.clone(), id.clone());
        if checked.contains(acls, &writer) {
            return Ok(true);
        }
        let held = self.held_topics(id).await?;
        let resolver = self.resolver(caller).quiet();
        let mut found =
            held.iter().map(|topic| resolver.under_any_name(AclOperation::Read, *topic));
        let is_denied = found.any(|topic| matches!(topic, Err(Kind::TopicDenied)));
        if !is_denied {
            checked.insert(acls, writer);
        }
        Ok(!is_denied)
    }

    /// Removes all documents and holds of a transactional id. Needs WRITE on it, or ALTER on the namespace.
    /// Those of a pipeline need the latter.
    #[compiled_once]
    pub async fn delete_owned(&self, caller: &Caller, id: &str) -> Result<(), ServiceError> {
        let access = self.access(caller);
        let stored = owner_id(or_administrator(access), AclOperation::Write, id)?;
        let audit = access.audit("DeleteOwnedDocuments", ResourceType::TransactionalId, id);
        let deletion = async {
            if access.quiet().namespace(AclOperation::Alter).is_err() {
                self.check_is_no_pipeline(&stored).await?;
            }
            self.clear_owner(caller, &stored).await
        };
        let mut deleted = deletion.await;
        audit.finish(&deleted);
        self.confirm_deletions(vec![&mut deleted], None).await;
        deleted
    }

    /// The same for one version. Returns false if the id has another.
    pub async fn delete_owned_at(
        &self,
        caller: &Caller,
        id: &str,
        version: OwnedVersion,
    ) -> Result<bool, ServiceError> {
        let access = self.access(caller);
        let stored = owner_id(or_administrator(access), AclOperation::Write, id)?;
        let audit = access.audit("DeleteOwnedDocuments", ResourceType::TransactionalId, id);
        let mut deleted = self.clear_version(caller, &stored, version).await;
        if matches!(deleted, Ok(false)) {
            audit.finish(&Err::<(), _>("the documents have changed"));
            return deleted;
        }
        audit.finish(&deleted);
        self.confirm_deletions(vec![&mut deleted], None).await;
        deleted
    }

    /// Returns false after a conflict.
    async fn clear_version(
        &self,
        caller: &Caller,
        id: &TransactionalId,
        version: OwnedVersion,
    ) -> Result<bool, ServiceError> {
        let command = ChangeOwned {
            id: id.clone(),
            nonce: self.random().u64(),
            producer: None,
            clears: true,
            user: 0,
            renews: false,
            change: OwnedChange::new("", version).into(),
        };
        Ok(self.propose_owned(caller, command).await?.is_some())
    }

    /// Each command names the version that it removes, so a late copy leaves a later owner of the id alone.
    async fn clear_owner(&self, caller: &Caller, id: &TransactionalId) -> Result<(), ServiceError> {
        let mut version = self.owned_version(id).await?;
        if !version.exists() {
            let message = "no source or step endpoint has this name; see `ottla source list`";
            return Err(ServiceError::fixed(Kind::ResourceNotFound, message));
        }
        for _ in 0..OWNED_ATTEMPTS_MAX {
            if self.clear_version(caller, id, version).await? {
                return Ok(());
            }
            version = self.owned_version(id).await?;
            if !version.exists() {
                return Ok(());
            }
        }
        Err(ServiceError::fixed(Kind::PolicyViolation, "it is in use: stop its writer first"))
    }

    /// Checks the right on each held topic, and replaces the id of an alias by that of its topic.
    async fn resolve_holds(
        &self,
        caller: &Caller,
        holds: &mut Vec<OwnedHold>,
    ) -> Result<(), ServiceError> {
        let resolver = self.resolver(caller);
        let is_missing =
            |hold: &OwnedHold| resolver.lacks(AclOperation::Read, TopicKey::Id(hold.topic));
        resolver.catch_up(holds.iter().any(is_missing)).await;
        let mut resolved: Vec<OwnedHold> = Vec::with_capacity(holds.len());
        for OwnedHold { topic, offsets } in holds.drain(..) {
            let key = TopicKey::Id(topic);
            let topic = resolver.topic(AclOperation::Read, key);
            let topic = topic.map_err(|kind| refused_hold(resolver, key, kind))?;
            if is_internal(&topic) {
                let message = format!("the records of {} cannot be held", topic.name);
                return Err(ServiceError::new(Kind::InvalidTopic, message));
            }
            match resolved.iter_mut().find(|earlier| earlier.topic == topic.id) {
                Some(earlier) => earlier.widen(&offsets),
                None => resolved.push(OwnedHold { topic: topic.id, offsets }),
            }
        }
        *holds = resolved;
        Ok(())
    }

    /// Proposes a command until it has an outcome. `None` is a conflict.
    async fn propose_owned(
        &self,
        caller: &Caller,
        command: ChangeOwned,
    ) -> Result<Option<OwnedReceipt>, ServiceError> {
        self.check_owned_level().await?;
        let control = self.control_for(caller);
        let propose = || async {
            match control.apply(commands::change_owned(command.clone())).await {
                // A repetition would be withdrawn too.
                Err(CallError::Withdrawn) => Ok(Err(CallError::Withdrawn.into())),
                applied => applied.map(Ok),
            }
        };
        let applied = repeat_call(self.random(), propose).await.flatten()?;
        // The id's next command of another kind would otherwise be stale once.
        self.context.producers.seen.note(applied.index);
        applied.reply.map(Some).or_else(refused)
    }
}

/// The error for a topic that cannot be held. It has the name only for a caller that may describe the topic.
fn refused_hold(resolver: Resolver<'_>, key: TopicKey<'_>, kind: Kind) -> ServiceError {
    match (kind, resolver.quiet().topic(AclOperation::Describe, key)) {
        (Kind::UnknownTopicId, _) => {
            ServiceError::fixed(kind, "a topic to hold, or its alias, is deleted")
        }
        (Kind::TopicDenied, Ok(topic)) => {
            ServiceError::new(kind, format!("this needs READ on topic {}", topic.name))
        }
        (Kind::TopicDenied, Err(_)) => {
            ServiceError::fixed(kind, "this needs READ on each of its topics; see `ottla acl list`")
        }
        _ => ServiceError::explained(kind),
    }
}

/// The stored form of a transactional id, after a check of a right on it.
fn owner_id(
    access: Access<'_>,
    operation: AclOperation,
    name: &str,
) -> Result<TransactionalId, ServiceError> {
    transactional_id(access, operation, name).map_err(|kind| match kind {
        // An opening begins with a read.
        Kind::TransactionalIdDenied if operation == AclOperation::Describe => ServiceError::fixed(
            kind,
            "this needs WRITE on the transactional id, or DESCRIBE only to look at it",
        ),
        Kind::TransactionalIdDenied => {
            ServiceError::new(kind, format!("this needs {operation} on the transactional id"))
        }
        _ => ServiceError::fixed(
            kind,
            "the name is empty, reserved or too long for a transactional id",
        ),
    })
}

/// A caller with ALTER on its namespace needs no right on an id to find, read and delete its documents.
fn or_administrator(access: Access<'_>) -> Access<'_> {
    match access.quiet().namespace(AclOperation::Alter) {
        Ok(()) => access.granted(),
        Err(_) => access,
    }
}

/// The caller in the shares of users: FNV-1a of its principal, which is stored and so never changes.
///
/// An administrator, who could create further users, is 0 and has only the bound of its namespace.
fn share_holder(access: Access<'_>) -> u64 {
    if access.quiet().namespace(AclOperation::Alter).is_ok() {
        return 0;
    }
    let mix = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
    access.caller().principal.as_str().bytes().fold(0xcbf2_9ce4_8422_2325, mix).max(1)
}

/// A conflict is an outcome, and every other refusal an error.
fn refused(refusal: OwnedRefusal) -> Result<Option<OwnedReceipt>, ServiceError> {
    const REMEDY: &str = "delete unused sources, step endpoints or pipelines";
    let full = |message: String| ServiceError::new(Kind::PolicyViolation, message);
    Err(match refusal {
        OwnedRefusal::Conflict => return Ok(None),
        OwnedRefusal::Transaction(refusal) => {
            ServiceError::new(Kind::Transaction(refusal), refusal.to_string())
        }
        OwnedRefusal::OwnerFull => full(format!(
            "its documents would exceed {} MiB: remove or expire some",
            OWNED_BYTES_PER_ID_MAX >> 20
        )),
        OwnedRefusal::TableFull => full(format!(
            "the namespace has its share of the {} MiB for positions, or the cluster's documents are full: {REMEDY}",
            OWNED_BYTES_MAX >> 20
        )),
        OwnedRefusal::UserFull => {
            full(format!("the user has its share of the namespace's room for positions: {REMEDY}"))
        }
        OwnedRefusal::HoldsFull => full(format!(
            "a topic has {OWNED_HOLDS_PER_TOPIC_MAX} holds, which is the limit: {REMEDY}"
        )),
        OwnedRefusal::ClosedNamespace => ServiceError::fixed(
            Kind::Transaction(TransactionRefusal::Fenced),
            "the namespace does not exist, or is being deleted",
        ),
    })
}

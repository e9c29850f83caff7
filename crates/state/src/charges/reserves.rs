//! The reserves in the documents and in the table of stored jobs.
//!
//! | Of the 512 MiB of documents | May fill them up to |
//! | --- | --- |
//! | schemas, which have 320 MiB in all; new transactional ids with documents, and large additions to them | 464 MiB |
//! | cuts and the ledgers of links | 496 MiB |
//! | the positions and holds of ids that exist, tables, and the status of jobs | all |
//!
//! These checks read the applied state and miss the commands in flight. Each reserve is far larger than those.

use std::collections::BTreeMap;

use ottla_control_api::namespace_limits::{
    CrowdedShare, NamespaceLimit, SchemaCharge, ShareKind, refusal,
};
use ottla_format::command::{ChangeOwned, CommandBody, DocumentChange, JobChange, JobDefinition};
use ottla_format::hold::RecordHold;
use ottla_format::owned::OwnerKeys;
use ottla_model::{NamespaceName, TopicId, human_bytes};

use super::growth::{GrowthClass, Replacement, last_values};
use crate::State;
use crate::limits::{
    CROWDED_PERCENT, DEFAULT_SCHEMAS_BYTES, JOBS_OF_IDS_MAX, JOBS_WITH_OWNER_MAX,
    OPERATOR_DOCUMENTS_BYTES_MAX, SCHEMAS_BYTES_MAX, TENANT_DOCUMENTS_BYTES_MAX,
};
use crate::semantics::OWNED_HOLDS_PER_TOPIC_MAX;
use crate::tables::document_kinds::DocumentKind;

const DEFAULT: NamespaceName = NamespaceName::default_namespace();

/// The memory that a change adds to the documents, by the bounds that apply to it.
#[derive(Default)]
struct DocumentGrowth {
    of_tenants: Replacement,
    of_operators: Replacement,
    schemas: Replacement,
    default_schemas: Replacement,
    /// The user of `default` to whom its schemas are charged.
    user: Option<u64>,
}

impl State {
    /// The text of a refusal, if a command would use room that is kept for others.
    pub fn reserve_refusal(&self, command: &CommandBody, state_bytes_max: u64) -> Option<String> {
        match command {
            CommandBody::ChangeDocuments(change) => {
                let growth = self.document_growth(change);
                self.default_schemas_refusal(&growth, state_bytes_max)
                    .or_else(|| self.schemas_refusal(growth.schemas.growth()))
                    .or_else(|| self.tenants_refusal(growth.of_tenants.growth()))
                    .or_else(|| self.operators_refusal(growth.of_operators.growth()))
            }
            CommandBody::ChangeOwned(change) => {
                let growth = self.owned_growth(change);
                let is_position = self.owned_class(change, growth) == GrowthClass::Essential;
                self.tenants_refusal(growth)
                    .filter(|_| !is_position)
                    .or_else(|| self.holds_refusal(change))
            }
            CommandBody::ChangeJob(JobChange::Create(job)) => self.jobs_refusal(job),
            _ => None,
        }
    }

    /// The shares of schemas and jobs that are nearly used up, or exceeded. All of them belong to `default`.
    pub fn crowded_reserves(&self, state_bytes_max: u64) -> Vec<CrowdedShare> {
        let schemas = self.documents.schema_bytes();
        let of_user = schemas.by_user.values().copied().max().unwrap_or(0) as u64;
        let shares = [
            (ShareKind::Schemas, schemas.of_default as u64, self.default_schemas_max()),
            (ShareKind::UserSchemas, of_user, self.user_schemas_max(of_user, state_bytes_max)),
            (ShareKind::Jobs, self.jobs_with_owner().count() as u64, JOBS_WITH_OWNER_MAX as u64),
        ];
        let crowded = shares
            .into_iter()
            .filter(|(_, used, max)| *used > 0 && used * 100 >= max * CROWDED_PERCENT);
        let share = |(kind, used, max)| CrowdedShare {
            namespace: DEFAULT.as_str().into(),
            kind,
            used,
            max,
            has_refused: false,
            parts: BTreeMap::new(),
        };
        crowded.map(share).collect()
    }

    fn document_growth(&self, change: &DocumentChange) -> DocumentGrowth {
        let mut growth = DocumentGrowth::default();
        for (key, value) in last_values(change) {
            match DocumentKind::of(key) {
                DocumentKind::Schema(name) => {
                    self.note_document(key, value, &mut growth.of_tenants);
                    self.note_document(key, value, &mut growth.schemas);
                    if NamespaceName::prefix_in(name).is_empty() {
                        self.note_document(key, value, &mut growth.default_schemas);
                        let charge = value.and_then(|value| SchemaCharge::find(value));
                        growth.user = growth.user.or(charge.map(|charge| charge.user));
                    }
                }
                DocumentKind::Owned(_) | DocumentKind::Other(_) => {
                    self.note_document(key, value, &mut growth.of_tenants);
                }
                DocumentKind::Operator => self.note_document(key, value, &mut growth.of_operators),
                DocumentKind::OfJob(_)
                | DocumentKind::TableHold(_)
                | DocumentKind::HoldFloor(_)
                | DocumentKind::Cluster => {}
            }
        }
        growth
    }

    /// The limit `schema.bytes` of `default`. The registry enforces that of other namespaces.
    fn default_schemas_max(&self) -> u64 {
        let limits = self.namespace(&DEFAULT).map(|entry| &entry.limits);
        let set = limits.and_then(|limits| NamespaceLimit::SchemaBytes.value_in(limits));
        set.unwrap_or(DEFAULT_SCHEMAS_BYTES)
    }

    /// The share of a user who holds `held` bytes: half of the room that the other users leave.
    fn user_schemas_max(&self, held: u64, state_bytes_max: u64) -> u64 {
        let memory = self.memory_share(&DEFAULT, state_bytes_max).bytes;
        let room = self.default_schemas_max().min(memory).min(SCHEMAS_BYTES_MAX);
        let others = (self.documents.schema_bytes().of_default as u64).saturating_sub(held);
        room.saturating_sub(others) / 2
    }

    fn default_schemas_refusal(
        &self,
        growth: &DocumentGrowth,
        state_bytes_max: u64,
    ) -> Option<String> {
        let added = Some(growth.default_schemas.growth()).filter(|added| *added > 0)?;
        let schemas = self.documents.schema_bytes();
        let max = self.default_schemas_max();
        if schemas.of_default as u64 + added > max {
            let remedy = "delete unused subjects permanently";
            return Some(refusal(&DEFAULT, NamespaceLimit::SchemaBytes, max, remedy));
        }
        let held = schemas.by_user.get(&growth.user?).copied().unwrap_or(0) as u64;
        let share = self.user_schemas_max(held, state_bytes_max);
        (held + added > share).then(|| {
            format!(
                "the schemas of this user would exceed its share of {} in namespace default: delete \
                 unused subjects permanently, or ask the cluster's operator for more room",
                human_bytes(share)
            )
        })
    }

    fn schemas_refusal(&self, added: u64) -> Option<String> {
        let after = self.documents.schema_bytes().all as u64 + added;
        (added > 0 && after > SCHEMAS_BYTES_MAX).then(|| {
            let max = human_bytes(SCHEMAS_BYTES_MAX);
            format!(
                "the schemas of the cluster would exceed {max}: delete unused subjects permanently"
            )
        })
    }

    fn tenants_refusal(&self, added: u64) -> Option<String> {
        self.would_exceed(added, TENANT_DOCUMENTS_BYTES_MAX).then(|| {
            "the rest of the cluster's documents is reserved for operators and running jobs: delete \
             unused subjects permanently, or unused sources, pipelines and cuts"
                .to_owned()
        })
    }

    fn operators_refusal(&self, added: u64) -> Option<String> {
        self.would_exceed(added, OPERATOR_DOCUMENTS_BYTES_MAX).then(|| {
            "the rest of the cluster's documents is reserved for running jobs: delete cuts with \
             `ottla cut delete`, or unused subjects permanently"
                .to_owned()
        })
    }

    fn would_exceed(&self, added: u64, max: u64) -> bool {
        added > 0 && self.documents.memory_bytes() as u64 + added > max
    }

    /// A namespace that reads a shared topic has at most as many holds on it as it leaves free.
    fn holds_refusal(&self, command: &ChangeOwned) -> Option<String> {
        let keys = OwnerKeys(command.id.as_str());
        let prefix = NamespaceName::prefix_in(keys.0);
        let is_beyond_share = |topic: TopicId| {
            let name = self.topics.get(topic).map(|topic| topic.info().name.as_str());
            let is_own = name.is_none_or(|name| NamespaceName::prefix_in(name) == prefix);
            if is_own || self.documents.get(&keys.hold(topic)).is_some() {
                return false;
            }
            let range = RecordHold::all_of(topic);
            let weights =
                self.documents.range(&range, None).map(|hold| match DocumentKind::of(&hold.key) {
                    DocumentKind::Owned(id) if NamespaceName::prefix_in(id) == prefix => 2,
                    _ => 1,
                });
            weights.sum::<usize>() + 2 > OWNED_HOLDS_PER_TOPIC_MAX
        };
        command.change.holds.iter().flatten().any(|hold| is_beyond_share(hold.topic)).then(|| {
            "the namespace has its share of the holds on a topic of another namespace: delete unused \
             step endpoints or pipelines"
                .to_owned()
        })
    }

    fn jobs_with_owner(&self) -> impl Iterator<Item = &JobDefinition> {
        self.jobs.iter().map(|(_, entry)| &*entry.definition).filter(|job| job.owner.is_some())
    }

    /// The cluster's own jobs have no owner, and are never refused here.
    fn jobs_refusal(&self, new: &JobDefinition) -> Option<String> {
        new.owner.as_ref()?;
        if self.jobs_with_owner().any(|job| job.kind == new.kind && job.name == new.name) {
            return None;
        }
        if self.jobs_with_owner().count() >= JOBS_WITH_OWNER_MAX {
            return Some(format!(
                "the cluster has {JOBS_WITH_OWNER_MAX} jobs of users, which is the limit: delete one"
            ));
        }
        let prefix = NamespaceName::prefix_in(&new.name);
        let is_of_id = |job: &JobDefinition| {
            !NamespaceName::prefix_in(&job.name).is_empty() || self.owns_documents(&job.name)
        };
        let of_ids: Vec<_> = self.jobs_with_owner().filter(|job| is_of_id(job)).collect();
        let own = of_ids.iter().filter(|job| NamespaceName::prefix_in(&job.name) == prefix).count();
        (is_of_id(new) && own >= JOBS_OF_IDS_MAX.saturating_sub(of_ids.len())).then(|| {
            format!("the namespace has {own} jobs, which is its share of the cluster's: delete one")
        })
    }
}

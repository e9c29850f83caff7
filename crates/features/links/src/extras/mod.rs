//! ACLs, quotas and schemas, which follow on request.
//!
//! A round reads the source and this cluster, and writes the difference. It can be cancelled at any point, and the next
//! round completes it. A failed read changes nothing.
//!
//! | Module | Task |
//! | --- | --- |
//! | `ledger` | remembers the entries that a link has made, and plans a round |
//! | `acls`, `quotas`, `schemas` | one kind each |

mod acls;
mod ledger;
mod quotas;
mod schemas;

use ottla_service::{MirrorService, Service};
use tokio::time::timeout;

pub use self::ledger::{commit_documents, forget_copies, prefix_of};
use self::schemas::SchemaFollower;
use crate::error::{LinkError, LinkResult};
use crate::limits::LAST_EXTRAS_TIME_MAX;
use crate::settings::{CheckedLink, LinkSettings};
use crate::source::SourceCluster;

/// A kind of thing that follows on request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ExtraKind {
    Acls,
    Quotas,
    Schemas,
}

impl ExtraKind {
    /// The kinds that a link asks for.
    pub fn of(settings: &LinkSettings) -> impl Iterator<Item = Self> + use<> {
        let kinds = [
            settings.acls.then_some(Self::Acls),
            settings.quotas.then_some(Self::Quotas),
            settings.schema_registry.is_some().then_some(Self::Schemas),
        ];
        kinds.into_iter().flatten()
    }

    /// The line about a round that has failed.
    pub fn failure(self, error: &LinkError) -> String {
        let name = match self {
            Self::Acls => "ACLs",
            Self::Quotas => "quotas",
            Self::Schemas => "schemas",
        };
        format!("cannot copy the {name}: {error}")
    }
}

/// This cluster, as the target of one link.
#[derive(Clone, Copy)]
pub struct ExtrasTarget<'a> {
    pub link: &'a str,
    /// The service with its authorizer.
    pub service: &'a Service,
    pub mirrors: &'a MirrorService,
}

impl<'a> ExtrasTarget<'a> {
    /// The service through which a link writes schemas and quotas.
    fn service_of(self, link: &CheckedLink) -> &'a Service {
        if link.uses_owner_rights { self.service } else { self.mirrors.unrestricted().0 }
    }
}

/// How much a round compares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RoundDepth {
    Regular,
    /// Only the schemas that new records may use. That usually costs two requests.
    NewSchemas,
}

/// The rounds of one kind.
pub struct ExtraFollower {
    kind: ExtraKind,
    schemas: SchemaFollower,
}

impl ExtraFollower {
    pub fn new(kind: ExtraKind) -> Self {
        Self { kind, schemas: SchemaFollower::default() }
    }

    /// Returns a line for each thing that cannot be copied.
    pub async fn round(
        &mut self,
        source: &mut SourceCluster,
        target: ExtrasTarget<'_>,
        depth: RoundDepth,
    ) -> LinkResult<Vec<String>> {
        match self.kind {
            ExtraKind::Acls => Box::pin(acls::copy(source, target)).await,
            ExtraKind::Quotas => Box::pin(quotas::copy(source, target)).await,
            ExtraKind::Schemas => Box::pin(self.schemas.round(&source.link, target, depth)).await,
        }
    }
}

/// The last round of all kinds, before a switch. Returns the things that may be missing: no failure prevents a switch.
pub async fn copy_extras(source: &mut SourceCluster, target: ExtrasTarget<'_>) -> Vec<String> {
    let mut missing = Vec::new();
    for kind in ExtraKind::of(&source.link.settings) {
        let mut follower = ExtraFollower::new(kind);
        let rounds = async {
            match follower.round(source, target, RoundDepth::Regular).await {
                // The worker may have made the same change at the same time.
                Err(_) => follower.round(source, target, RoundDepth::Regular).await,
                done => done,
            }
        };
        let late = |_| Err(LinkError::invalid("the last comparison has not ended in time"));
        let result = timeout(LAST_EXTRAS_TIME_MAX, rounds).await.unwrap_or_else(late);
        missing.extend(result.unwrap_or_else(|error| vec![kind.failure(&error)]));
    }
    missing
}

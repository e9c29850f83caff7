//! The loops that copy ACLs, quotas and schemas. Each has its own, so a slow registry delays no ACL.
//!
//! # Schemas come before their records
//!
//! The copier asks for the schemas when it closes an object, and commits the object only after a look at the source's
//! registry that has begun later. A registry that keeps failing is not waited for: a failover without the records would
//! lose more than one without their schemas.

use std::future::pending;

use futures_util::future::join_all;
use ottla_env::delay;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use super::health::ProblemSubject;
use super::{LinkRun, pause_after};
use crate::error::{LinkError, LinkResult};
use crate::extras::{ExtraFollower, ExtraKind, ExtrasTarget, RoundDepth};
use crate::limits::{RETRY_PAUSE, SCHEMA_WAIT_MAX, SETTINGS_INTERVAL};
use crate::source::SourceCluster;

/// The objects that wait for schemas, by their numbers.
#[derive(Default)]
pub struct SchemaBarrier {
    asked: watch::Sender<u64>,
    /// `u64::MAX` while the registry is not waited for.
    served: watch::Sender<u64>,
}

impl SchemaBarrier {
    /// The wait until this cluster has the schemas that the source has now.
    pub fn ask(&self) -> impl Future<Output = ()> + use<> {
        self.asked.send_modify(|asked| *asked += 1);
        let number = *self.asked.borrow();
        let mut served = self.served.subscribe();
        async move { drop(served.wait_for(|served| *served >= number).await) }
    }
}

/// A part of a link copies only the schemas of its records.
pub async fn follow<Never>(shared: &LinkRun) -> Never {
    let is_main = shared.slices.borrow().is_main;
    if shared.link.settings.schema_registry.is_none() {
        shared.schemas.served.send_replace(u64::MAX);
    }
    let mut loops = Vec::new();
    for kind in ExtraKind::of(&shared.link.settings) {
        if is_main || kind == ExtraKind::Schemas {
            loops.push(Box::pin(follow_kind(shared, kind)));
        }
    }
    join_all(loops).await;
    pending().await
}

async fn follow_kind(shared: &LinkRun, kind: ExtraKind) {
    let mut source = SourceCluster::new(&shared.link);
    let mut follower = ExtraFollower::new(kind);
    let mut asked = shared.schemas.asked.subscribe();
    let is_schemas = kind == ExtraKind::Schemas;
    let mut failing_since: Option<Instant> = None;
    let mut due = Instant::now();
    loop {
        let began = Instant::now();
        let number = *asked.borrow_and_update();
        let depth = if began >= due { RoundDepth::Regular } else { RoundDepth::NewSchemas };
        let result = round(shared, &mut follower, &mut source, depth).await;
        let is_first_failure = result.is_err() && failing_since.is_none();
        failing_since = result.is_err().then(|| failing_since.unwrap_or(began));
        let is_awaited =
            is_schemas && failing_since.is_some_and(|since| since.elapsed() < SCHEMA_WAIT_MAX);
        if is_schemas && !is_awaited {
            shared.schemas.served.send_replace(if result.is_ok() { number } else { u64::MAX });
        }
        // A single failure is usually a connection that the source has closed.
        if !is_first_failure {
            let lines = result.unwrap_or_else(|error| vec![kind.failure(&error)]);
            shared.board.set_problems(ProblemSubject::Extras(kind), lines);
        }
        if is_first_failure || is_awaited {
            delay(RETRY_PAUSE).await;
            continue;
        }
        if depth == RoundDepth::Regular || failing_since.is_some() {
            due = Instant::now() + pause_after(began, SETTINGS_INTERVAL);
        }
        match is_schemas && failing_since.is_none() {
            true => drop(timeout_at(due, asked.changed()).await),
            false => delay(due.saturating_duration_since(Instant::now())).await,
        }
    }
}

async fn round(
    shared: &LinkRun,
    follower: &mut ExtraFollower,
    source: &mut SourceCluster,
    depth: RoundDepth,
) -> LinkResult<Vec<String>> {
    let mirrors = shared.mirrors()?;
    let service = shared.service.upgrade().ok_or(LinkError::invalid("the node stops"))?;
    source.know(&shared.plan.borrow().brokers);
    let target = ExtrasTarget { link: &shared.link.name, service: &service, mirrors: &mirrors };
    follower.round(source, target, depth).await
}
